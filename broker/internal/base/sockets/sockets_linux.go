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

// CanPauseAutotuning reports whether the kernel supports PauseAutotuning, as it does from Linux 5.15.
func CanPauseAutotuning() bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return receiveBuffer(fd).Autotuned
}

// PauseAutotuning keeps the receive buffer at its current size, or lets it grow again.
func PauseAutotuning(c *net.TCPConn, paused bool) {
	control(c, func(fd int) { lockReceiveBuffer(fd, paused) })
}

func lockReceiveBuffer(fd int, locked bool) {
	locks, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK) // If this fails, so does the next call.
	locks &^= unix.SOCK_RCVBUF_LOCK
	if locked {
		locks |= unix.SOCK_RCVBUF_LOCK
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks)
}

func receiveBuffer(fd int) ReceiveBuffer {
	size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF) // Every socket has this option.
	locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	return ReceiveBuffer{Size: int64(size), Autotuned: err == nil && locks&unix.SOCK_RCVBUF_LOCK == 0}
}

// ReceiveBufferOf describes a connection's receive buffer.
func ReceiveBufferOf(c *net.TCPConn) (b ReceiveBuffer) {
	control(c, func(fd int) { b = receiveBuffer(fd) })
	return b
}

// controlListener calls f for each TCP socket of a listener.
func controlListener(ln net.Listener, f func(fd int)) {
	switch ln := ln.(type) {
	case *net.TCPListener:
		if raw, err := ln.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	case *dualListener:
		controlListener(ln.Listener, f)
		controlListener(ln.v6, f)
	}
}

// InheritedBuffer returns the receive buffer of a listener's next connection, or zeros unless it is a TCP listener.
func InheritedBuffer(ln net.Listener) (b ReceiveBuffer) {
	controlListener(ln, func(fd int) { b = receiveBuffer(fd) })
	return b
}

// SetBacklog changes how many connections may wait to be accepted, up to net.core.somaxconn.
func SetBacklog(ln net.Listener, connections int) {
	controlListener(ln, func(fd int) { _ = unix.Listen(fd, connections) }) // This cannot fail on a listening socket.
}

// maxWindow is the largest window that TCP can advertise (RFC 7323).
const maxWindow = 65535 << 14

// SetInheritedBuffer sets the receive buffer of a listener's later connections. The size is fixed regardless without
// CanPauseAutotuning, and for a connection whose handshake falls between the system calls.
func SetInheritedBuffer(ln net.Listener, b ReceiveBuffer) {
	controlListener(ln, func(fd int) {
		Buffers{Receive: int(b.Size / 2)}.set(fd)
		lockReceiveBuffer(fd, !b.Autotuned)
		// The window scale must allow for growth, even if the kernel derives a clamp from SO_RCVBUF.
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, maxWindow)
	})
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
