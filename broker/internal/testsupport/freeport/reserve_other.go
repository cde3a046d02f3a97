//go:build !linux

package freeport

import (
	"fmt"
	"net"
)

// reserve checks that the TCP port is free. A listener cannot share a bound port here, so the UDP port of the same
// number serves as the lock against other callers.
func reserve(port int) (release func(), err error) {
	address := fmt.Sprint("127.0.0.1:", port)
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return nil, err
	}
	ln, err := net.Listen("tcp", address)
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return func() { _ = lock.Close() }, ln.Close()
}
