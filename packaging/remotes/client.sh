#!/bin/sh
# Part of one-clvm. A host with IM_MAD rhcs runs the monitor client of kvm hosts. The arguments are [stop] rhcs ...
cd ../kvm.d || exit
export ONE_CLVM_IM_MAD=rhcs
if [ "$1" = stop ]; then
	shift 2
	exec ./monitord-client_control.sh stop kvm "$@"
fi
shift
exec ./monitord-client_control.sh kvm "$@"
