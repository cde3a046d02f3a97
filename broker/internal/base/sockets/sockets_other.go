//go:build !linux

package sockets

import "net"

// MemoryOf returns zeros.
func MemoryOf(*net.TCPConn) Memory { return Memory{} }

// InfoOf returns zeros.
func InfoOf(*net.TCPConn) Info { return Info{} }

// LimitUnsent does nothing.
func LimitUnsent(*net.TCPConn, int64) {}

// CanPauseAutotuning returns false.
func CanPauseAutotuning() bool { return false }

// PauseAutotuning does nothing.
func PauseAutotuning(*net.TCPConn, bool) {}

// ReceiveBufferOf returns zeros.
func ReceiveBufferOf(*net.TCPConn) ReceiveBuffer { return ReceiveBuffer{} }

// InheritedBuffer returns zeros.
func InheritedBuffer(net.Listener) ReceiveBuffer { return ReceiveBuffer{} }

// SetBacklog does nothing.
func SetBacklog(net.Listener, int) {}

// SetInheritedBuffer does nothing.
func SetInheritedBuffer(net.Listener, ReceiveBuffer) {}

// Capped returns false.
func (Buffers) Capped() bool { return false }
