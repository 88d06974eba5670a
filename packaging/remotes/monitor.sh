#!/bin/sh
# Part of one-clvm. On a node, this probe reports DISK_SIZE. OpenNebula's poll.rb reports all other values.
route=/usr/libexec/one-clvm/route
if [ -x $route ]; then
	exec $route "$0" "$@"
fi
