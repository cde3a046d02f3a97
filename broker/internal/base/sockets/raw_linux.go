//go:build !race && !portable

package sockets

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// The sockets are non-blocking, so these system calls bypass the Go scheduler. An ordinary call wakes the runtime's
// monitor thread whenever the process was idle, which at moderate rates is once per request. The garbage collector has
// to wait for a raw call to return, so callers bound the bytes of one call.

// Recv reads into b, which must not be empty.
func Recv(fd int, b []byte) (int, error) { return socketCall(unix.SYS_RECVFROM, fd, b, 0) }

// Send writes from b, which must not be empty.
func Send(fd int, b []byte, flags int) (int, error) {
	return socketCall(unix.SYS_SENDTO, fd, b, flags|unix.MSG_NOSIGNAL)
}

func socketCall(trap uintptr, fd int, b []byte, flags int) (int, error) {
	n, _, errno := unix.RawSyscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), uintptr(flags), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
