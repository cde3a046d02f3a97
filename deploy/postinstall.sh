#!/bin/sh
# Reloads the systemd unit after an install or upgrade. Starting or restarting the broker is left to the operator.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
# The package does not own the name governor, so that it cannot conflict with another package that has it.
if [ ! -e /usr/bin/governor ] && [ ! -L /usr/bin/governor ]; then
	ln -s streambus-governor /usr/bin/governor || true
fi
