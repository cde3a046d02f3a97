package sockets

import (
	"net"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// control calls f with the descriptor. The concrete type keeps f and its variables off the heap, which matters because the
// broker samples every connection several times a second.
func control(c *net.TCPConn, f func(fd int)) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}

// getOption reads a socket option into a variable that can stay on the stack. After an error, it is unchanged.
func getOption[T any](fd, level, name int, into *T) {
	size := uint32(unsafe.Sizeof(*into))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name),
		uintptr(unsafe.Pointer(into)), uintptr(unsafe.Pointer(&size)), 0)
}

// MemoryOf measures a socket's buffers.
func MemoryOf(c *net.TCPConn) Memory {
	var m [unix.SK_MEMINFO_VARS]uint32
	control(c, func(fd int) { getOption(fd, unix.SOL_SOCKET, unix.SO_MEMINFO, &m) })
	return Memory{Received: int64(m[unix.SK_MEMINFO_RMEM_ALLOC]), ReceiveBuffer: int64(m[unix.SK_MEMINFO_RCVBUF]),
		Sent: int64(m[unix.SK_MEMINFO_WMEM_QUEUED]), SendBuffer: int64(m[unix.SK_MEMINFO_SNDBUF])}
}

// InfoOf describes a connection.
func InfoOf(c *net.TCPConn) Info {
	var i unix.TCPInfo
	control(c, func(fd int) { getOption(fd, unix.IPPROTO_TCP, unix.TCP_INFO, &i) })
	return Info{time.Duration(i.Min_rtt) * time.Microsecond, int64(i.Notsent_bytes)}
}

// LimitUnsent makes writes wait while so many bytes are unsent; 0 restores the system's default. Unlike a small send buffer,
// that does not limit the bytes in flight to a distant peer.
func LimitUnsent(c *net.TCPConn, bytes int64) {
	control(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, int(bytes)) })
}

// Capped reports whether net.core.wmem_max or net.core.rmem_max allows less than b. It asks a new socket, because a
// container may not see those settings.
func (b Buffers) Capped() bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	b.set(fd)
	send, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
	receive, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	return send/2 < b.Send || receive/2 < b.Receive
}
