package sockets

import (
	"net"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func control(c *net.TCPConn, f func(fd int)) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}

// MemoryOf measures a socket's buffers.
func MemoryOf(c *net.TCPConn) Memory {
	var m [unix.SK_MEMINFO_VARS]uint32
	control(c, func(fd int) {
		size := uint32(unsafe.Sizeof(m))
		_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
			uintptr(unsafe.Pointer(&m)), uintptr(unsafe.Pointer(&size)), 0)
	})
	return Memory{Received: int64(m[unix.SK_MEMINFO_RMEM_ALLOC]), ReceiveBuffer: int64(m[unix.SK_MEMINFO_RCVBUF]),
		Sent: int64(m[unix.SK_MEMINFO_WMEM_QUEUED]), SendBuffer: int64(m[unix.SK_MEMINFO_SNDBUF])}
}

// InfoOf describes a connection.
func InfoOf(c *net.TCPConn) (info Info) {
	control(c, func(fd int) {
		if i, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = Info{time.Duration(i.Min_rtt) * time.Microsecond, int64(i.Notsent_bytes)}
		}
	})
	return info
}

// LimitUnsent makes writes wait while so many bytes are unsent; 0 restores the system's default. Unlike a small send buffer,
// that does not limit the bytes in flight to a distant peer.
func LimitUnsent(c *net.TCPConn, bytes int64) {
	control(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, int(bytes)) })
}

// CanPauseAutotuning reports whether the kernel is sizing the receive buffer, and supports PauseAutotuning (Linux 5.15).
func CanPauseAutotuning(c *net.TCPConn) (can bool) {
	control(c, func(fd int) {
		locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		can = err == nil && locks&unix.SOCK_RCVBUF_LOCK == 0
	})
	return can
}

// PauseAutotuning keeps the receive buffer at its current size, or lets it grow again.
func PauseAutotuning(c *net.TCPConn, paused bool) {
	control(c, func(fd int) {
		locks, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK) // If this fails, so does the next call.
		locks &^= unix.SOCK_RCVBUF_LOCK
		if paused {
			locks |= unix.SOCK_RCVBUF_LOCK
		}
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks)
	})
}

// DiscardReceived empties the receive buffer without copying it. It does not wait, and ignores the read deadline.
func DiscardReceived(c *net.TCPConn) {
	control(c, func(fd int) {
		_, _, _ = unix.Syscall6(unix.SYS_RECVFROM, uintptr(fd), 0, 1<<30, unix.MSG_TRUNC|unix.MSG_DONTWAIT, 0, 0)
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
