#!/bin/sh
# Part of one-clvm. On a node, this probe runs state.rb itself and corrects the states of cluster resources. The
# monitor client runs each executable file in alphabetical order, so the node's copy of state.rb is made
# non-executable. On any other host, this probe prints nothing and state.rb runs as usual.
programs=/usr/libexec/one-clvm
stock=${0%/*}/state.rb
if [ -x $programs/route ]; then
	exec $programs/route "$0" "$@"
fi
if [ "$ONE_CLVM_IM_MAD" = rhcs ]; then # The node has an earlier release of one-clvm.
	chmod a-x "$stock" && exec $programs/vmm-rhcs "$0" "$@"
	exit 1
fi
[ -x "$stock" ] || [ ! -e "$stock" ] || chmod a+x "$stock"
