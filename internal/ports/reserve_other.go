//go:build !linux

package ports

import (
	"fmt"
	"net"
)

// reserveTCP only checks that the port is free, because a listener cannot share a bound port here.
func reserveTCP(port int) (release func(), err error) {
	ln, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return nil, err
	}
	return func() {}, ln.Close()
}
