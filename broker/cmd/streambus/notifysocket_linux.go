package main

import (
	"fmt"
	"os"
	"time"
)

// notifySocketName returns an unused name, in the abstract namespace, for the socket on which a node reports readiness.
func notifySocketName(node int) string {
	return fmt.Sprintf("@streambus-%d-%d-%d", os.Getpid(), node, time.Now().UnixNano())
}
