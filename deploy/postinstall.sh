#!/bin/sh
# Reloads the systemd unit after an install or upgrade. Starting or restarting the broker is left to the operator.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
