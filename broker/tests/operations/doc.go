// Package operations tests the broker as a program that operators run: exit codes, health and metrics, systemd, the
// Unix socket, capacity limits, and upgrades from earlier releases.
package operations
