// Package sockets measures and bounds the kernel's buffers of TCP connections, which cgroup v2 charges to the process.
//
// Sizes are as the kernel counts them, with its overhead: twice the value of SO_RCVBUF. On a closed connection the
// functions do nothing and return zeros. Only SetBuffers works on systems other than Linux.
package sockets

import (
	"net"
	"time"
)

// Memory describes a socket's buffers, in bytes.
type Memory struct {
	Received, ReceiveBuffer int64 // what the process has yet to read, and its limit
	Sent, SendBuffer        int64 // what the peer has yet to acknowledge, and its limit
}

// Info describes a connection.
type Info struct {
	RTT          time.Duration // the lowest so far
	SegmentBytes int64         // the most that the peer may send in one packet
	UnsentBytes  int64
}

// SetBuffers applies Kafka's settings for the two buffers. A size of 0 or less leaves that buffer to the kernel's
// autotuning. capped says that net.core.wmem_max or net.core.rmem_max allows less.
func SetBuffers(c *net.TCPConn, send, receive int) (capped bool) {
	if send > 0 {
		_ = c.SetWriteBuffer(send)
	}
	if receive > 0 {
		_ = c.SetReadBuffer(receive)
	}
	m := MemoryOf(c)
	return m != Memory{} && (m.SendBuffer/2 < int64(send) || m.ReceiveBuffer/2 < int64(receive))
}
