// Package cputime reads the CPU clock of this process.
package cputime

import (
	"syscall"
	"time"
)

// Used returns the user and system time that this process has used.
func Used() time.Duration {
	var use syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &use) // The arguments are valid.
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}
