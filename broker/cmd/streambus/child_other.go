//go:build !linux

package main

import (
	"fmt"
	"os"
	"syscall"
)

// childAttr starts a node in its own process group. If the supervisor is killed, the node keeps running.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// notifySocketName returns an unused path for the socket on which a node reports readiness.
func notifySocketName(node int) string {
	return fmt.Sprintf("%s/streambus-%d-%d", os.TempDir(), os.Getpid(), node)
}
