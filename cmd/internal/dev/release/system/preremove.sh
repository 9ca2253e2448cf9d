#!/bin/sh
# Runs before the package is removed or replaced by another version. In the latter case, the service
# is left running.
set -e
case "$1" in
remove | purge | 0)
	if [ -d /run/systemd/system ]; then
		"$(command -v deb-systemd-invoke || echo systemctl)" stop coflux-node.service
		systemctl disable coflux-node.service
	fi
	;;
esac
