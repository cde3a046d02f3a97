package main

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// childAttr starts a node in its own process group, and has it killed when the parent thread exits.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// notifySocketName returns an unused name, in the abstract namespace, for the socket on which a node reports readiness.
func notifySocketName(node int) string {
	return fmt.Sprintf("@streambus-%d-%d-%d", os.Getpid(), node, time.Now().UnixNano())
}
