// Package sockets opens TCP sockets and measures their buffers, which cgroup v2 charges to the process.
//
// Except in Buffers, sizes are as the kernel counts them, with its overhead: twice the value of SO_RCVBUF. On a closed
// connection, and on systems other than Linux, the functions that take a connection do nothing and return zeros.
package sockets

import (
	"context"
	"net"
	"syscall"
	"time"
)

// Memory describes a socket's buffers, in bytes.
type Memory struct {
	Received, ReceiveBuffer int64 // what the process has yet to read, and its limit
	Sent, SendBuffer        int64 // what the peer has yet to acknowledge, and its limit
}

// Info describes a connection.
type Info struct {
	RTT         time.Duration // the lowest so far
	UnsentBytes int64
}

// Buffers holds Kafka's settings for a socket's buffers. A size of 0 or less leaves that buffer to the kernel's autotuning.
//
// The sizes must be set before listen or connect (tcp(7)). The handshake fixes the window scale, and on Linux 6.1 a later
// SO_RCVBUF also keeps the window at its initial 64 KiB.
type Buffers struct{ Send, Receive int }

// Listen opens a listener whose connections inherit the sizes.
func (b Buffers) Listen(address string) (net.Listener, error) {
	config := net.ListenConfig{Control: b.control}
	config.SetMultipathTCP(false) // The socket options that MPTCP supports depend on the kernel's version.
	return config.Listen(context.Background(), "tcp", address)
}

// CloseProbe closes a listener from Listen that never accepted, and frees its port at once. Close alone does not: a child
// that another goroutine is starting shares the socket until it executes its program.
func CloseProbe(ln net.Listener) {
	if raw, err := ln.(*net.TCPListener).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) }) // Only Linux supports this.
	}
	_ = ln.Close() // It holds no data.
}

// Dial opens a connection with the sizes.
func (b Buffers) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Control: b.control}).DialContext(ctx, "tcp", address)
}

func (b Buffers) control(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) { b.set(int(fd)) })
}

// set ignores errors, because Linux caps a size without returning one. Capped detects that.
func (b Buffers) set(fd int) {
	if b.Send > 0 {
		_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF, b.Send)
	}
	if b.Receive > 0 {
		_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF, b.Receive)
	}
}
