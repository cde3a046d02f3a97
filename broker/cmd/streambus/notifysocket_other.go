//go:build !linux

package main

import (
	"fmt"
	"os"
)

// notifySocketName returns an unused path for the socket on which a node reports readiness.
func notifySocketName(node int) string {
	return fmt.Sprintf("%s/streambus-%d-%d", os.TempDir(), os.Getpid(), node)
}
