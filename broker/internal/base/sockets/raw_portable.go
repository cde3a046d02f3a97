//go:build race || !linux || portable

package sockets

import "syscall"

// These calls are portable. Package syscall also tells the race detector which memory a call touches, and that a read
// happens after the write that it sees.

// Recv reads into b.
func Recv(fd int, b []byte) (int, error) {
	n, err := syscall.Read(fd, b)
	return max(n, 0), err
}

// Send ignores flags, which only affect how the kernel packs the bytes.
func Send(fd int, b []byte, _ int) (int, error) {
	n, err := syscall.Write(fd, b)
	return max(n, 0), err
}
