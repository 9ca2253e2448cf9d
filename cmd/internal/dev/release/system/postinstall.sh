#!/bin/sh
# Runs after the package was installed or upgraded.
set -e
if ! getent passwd coflux >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/coflux --no-create-home --shell /usr/sbin/nologin coflux
fi
# A node finds the second user by its name, and uses it only for the workspaces after its first.
for user in coflux-run coflux-run-secondary; do
	if ! getent passwd $user >/dev/null; then
		useradd --system --user-group --home-dir /var/lib/$user --create-home --shell /usr/sbin/nologin $user
		chmod 0700 /var/lib/$user
	fi
done
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	# deb-systemd-invoke honors the local policy (policy-rc.d). Only Debian-based systems have it.
	"$(command -v deb-systemd-invoke || echo systemctl)" try-restart coflux-node.service
fi
if ! [ -e /var/lib/coflux/data ]; then
	echo "coflux-node: configure this machine's modules in /etc/coflux/node.toml, then run: systemctl enable --now coflux-node"
fi
