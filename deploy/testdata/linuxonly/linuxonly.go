// Package linuxonly does not compile for macOS.
package linuxonly

import "syscall"

func reserve(fd int) error { return syscall.Fallocate(fd, 0, 0, 1) }
