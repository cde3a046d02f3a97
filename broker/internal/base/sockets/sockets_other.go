//go:build !linux

package sockets

import "net"

// MemoryOf returns zeros.
func MemoryOf(*net.TCPConn) Memory { return Memory{} }

// InfoOf returns zeros.
func InfoOf(*net.TCPConn) Info { return Info{} }

// LimitUnsent does nothing.
func LimitUnsent(*net.TCPConn, int64) {}

// Capped returns false.
func (Buffers) Capped() bool { return false }
