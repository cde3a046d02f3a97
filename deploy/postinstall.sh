#!/bin/sh
# Creates the broker's user and reloads the unit. Starting or restarting the broker is left to the operator.
set -e
# While an earlier version of the unit runs, its dynamic user has this name, and must not count as existing.
export SYSTEMD_NSS_DYNAMIC_BYPASS=1
if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers streambus.conf
elif command -v useradd >/dev/null && ! getent passwd streambus >/dev/null; then
	getent group streambus >/dev/null || groupadd --system streambus
	useradd --system --gid streambus --no-create-home --home-dir /var/lib/streambus --shell /usr/sbin/nologin streambus
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
# The package does not own the name governor, so that it cannot conflict with another package that has it.
if [ ! -e /usr/bin/governor ] && [ ! -L /usr/bin/governor ]; then
	ln -s streambus-governor /usr/bin/governor || true
fi
