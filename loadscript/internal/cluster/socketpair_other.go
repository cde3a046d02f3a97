//go:build !linux

package cluster

import "syscall"

// socketpair returns a close-on-exec socket pair. A child started concurrently may still inherit it.
func socketpair() ([2]int, error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	return fds, err
}
