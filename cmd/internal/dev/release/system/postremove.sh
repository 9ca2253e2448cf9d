#!/bin/sh
# Runs after the package was removed. The state of the node stays in /var/lib/coflux.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
