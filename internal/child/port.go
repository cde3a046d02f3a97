package child

import (
	"fmt"
	"net"
	"time"
)

// FreeAddr returns an address on host with a free port, for a child process to listen on. For a minute, the kernel
// assigns the port to no other socket.
func FreeAddr(host string) (string, error) {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	reserve(l)
	return net.JoinHostPort(host, fmt.Sprint(l.Addr().(*net.TCPAddr).Port)), l.Close()
}

// reserve leaves a connection in TIME_WAIT on l's port, which a listener with SO_REUSEADDR can still bind. The port is
// usable without the reservation too, so errors are ignored.
func reserve(l net.Listener) {
	client, err := net.DialTimeout("tcp", l.Addr().String(), time.Second)
	if err != nil {
		return
	}
	if server, err := l.Accept(); err == nil {
		_ = server.Close() // the side that closes first enters TIME_WAIT
	}
	_ = client.Close()
}
