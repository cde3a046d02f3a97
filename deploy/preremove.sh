#!/bin/sh
# Stops and disables the broker before the package is removed; the data is kept. Does nothing on an upgrade.
# dpkg passes "remove"; rpm passes the number of versions that remain.
case "$1" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl disable --now streambus.service || true
	fi
	if [ "$(readlink /usr/bin/governor)" = streambus-governor ]; then # linked by postinstall.sh
		rm -f /usr/bin/governor
	fi
	;;
esac
