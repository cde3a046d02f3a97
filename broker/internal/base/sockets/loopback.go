package sockets

import (
	"errors"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// WithIPv6Loopback extends a listener on 127.0.0.1 to the same port of ::1, because clients resolve localhost to either
// address. It returns ln itself if that has another address, the machine has no IPv6, or the port is in use.
func (b Buffers) WithIPv6Loopback(ln net.Listener, log *slog.Logger) net.Listener {
	bound := ln.Addr().(*net.TCPAddr)
	if !bound.IP.Equal(net.IPv4(127, 0, 0, 1)) {
		return ln
	}
	address := net.JoinHostPort("::1", strconv.Itoa(bound.Port))
	v6, err := b.Listen(address)
	if errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("the port is in use on ::1, so clients of localhost may reach another listener; connect to 127.0.0.1", "address", address)
	}
	if err != nil {
		return ln
	}
	d := &dualListener{Listener: ln, v6: v6, accepted: make(chan accepted), closed: make(chan struct{})}
	d.wg.Go(func() { d.acceptFrom(ln) })
	d.wg.Go(func() { d.acceptFrom(v6) })
	return d
}

// ClientAddr returns the address by which ACLs, quotas and limits know a client of ln. A client of the ::1 that
// WithIPv6Loopback has added counts as 127.0.0.1, so it cannot evade the rules for the configured address.
func ClientAddr(ln net.Listener, c net.Conn) net.Addr {
	_, dual := ln.(*dualListener)
	if tcp, ok := c.RemoteAddr().(*net.TCPAddr); ok && dual && tcp.IP.Equal(net.IPv6loopback) {
		return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: tcp.Port}
	}
	return c.RemoteAddr()
}

// dualListener accepts connections from two sockets. Its address is that of the first.
type dualListener struct {
	net.Listener
	v6        net.Listener
	accepted  chan accepted // unbuffered, so that the caller's backoff after an error paces both sockets
	closed    chan struct{}
	closeOnce sync.Once
	wg        sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (d *dualListener) acceptFrom(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		select {
		case d.accepted <- accepted{conn, err}:
		case <-d.closed:
			if err == nil {
				// The kernel also resets the connections in the backlog of a closed listener.
				_ = conn.(*net.TCPConn).SetLinger(0)
				_ = conn.Close()
			}
			return
		}
	}
}

// Accept implements net.Listener.
func (d *dualListener) Accept() (net.Conn, error) {
	select {
	case a := <-d.accepted:
		return a.conn, a.err
	case <-d.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (d *dualListener) Close() error {
	defer d.wg.Wait()
	d.closeOnce.Do(func() { close(d.closed) })
	return errors.Join(d.Listener.Close(), d.v6.Close())
}
