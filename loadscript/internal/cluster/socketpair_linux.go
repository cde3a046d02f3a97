package cluster

import "syscall"

// socketpair returns a close-on-exec socket pair, so no other child inherits it.
func socketpair() ([2]int, error) {
	return syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
}
