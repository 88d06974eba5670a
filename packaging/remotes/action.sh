#!/bin/sh
# Part of one-clvm. A node chooses the driver for each VM. Any other host runs OpenNebula's own script.
route=/usr/libexec/one-clvm/route
if [ -x $route ]; then
	exec $route "$0" "$@"
fi
exec "${0%/*}/../kvm/${0##*/}" "$@"
