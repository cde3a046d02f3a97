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
			info = Info{time.Duration(i.Min_rtt) * time.Microsecond, int64(i.Advmss), int64(i.Notsent_bytes)}
		}
	})
	return info
}

// LimitUnsent makes writes wait while so many bytes are unsent; 0 restores the system's default. Unlike a small send buffer,
// that does not limit the bytes in flight to a distant peer.
func LimitUnsent(c *net.TCPConn, bytes int64) {
	control(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, int(bytes)) })
}

// LimitReceived sets the size of the receive buffer, and ends its autotuning.
func LimitReceived(c *net.TCPConn, bytes int64) { _ = c.SetReadBuffer(int(bytes / 2)) }

// Autotune lets the kernel grow the receive buffer again. That needs Linux 5.15.
func Autotune(c *net.TCPConn) {
	control(c, func(fd int) {
		if locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err == nil {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks&^unix.SOCK_RCVBUF_LOCK)
		}
	})
}
