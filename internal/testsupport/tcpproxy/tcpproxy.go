// Package tcpproxy is the TCP proxy of the tests. Its hooks delay, drop or inspect the traffic.
package tcpproxy

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// Options are the hooks of a Proxy. Only Dial is required.
type Options struct {
	// Dial connects to the server, once for each client.
	Dial func() (net.Conn, error)
	// Listener replaces the default, which has a free port. Closing it ends the proxy.
	Listener net.Listener
	// Requests and Responses copy one direction each. When either returns, the proxy closes both connections. The
	// default is io.Copy.
	Requests, Responses func(to, from net.Conn)
	// BeforeClose runs before the proxy closes a client's connection, also if Dial has failed.
	BeforeClose func(client net.Conn)
}

// To returns the Dial function for an address.
func To(address string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.Dial("tcp", address) }
}

// Proxy listens on loopback, and forwards each connection to a server.
type Proxy struct {
	o        Options
	listener net.Listener
	running  sync.WaitGroup

	mu         sync.Mutex
	connected  context.Context // ends the current connections
	disconnect context.CancelFunc
}

// Start starts a proxy, which ends with the test. Its hooks must return once the test's context has ended and their
// connections are closed.
func Start(t testing.TB, o Options) *Proxy {
	t.Helper()
	listener := o.Listener
	if listener == nil {
		var err error
		listener, err = net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
	}
	p := &Proxy{o: o, listener: listener}
	p.connected, p.disconnect = context.WithCancel(context.Background())
	p.running.Go(p.accept)
	t.Cleanup(func() {
		listener.Close()
		p.running.Wait()
	})
	return p
}

// Addr returns the host and port that clients connect to.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Disconnect closes the current connections. The proxy still accepts new ones.
func (p *Proxy) Disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disconnect()
	p.connected, p.disconnect = context.WithCancel(context.Background())
}

func (p *Proxy) accept() {
	defer p.Disconnect()
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		connected := p.connected
		p.mu.Unlock()
		p.running.Go(func() { p.serve(connected, client) })
	}
}

func (p *Proxy) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	if p.o.BeforeClose != nil {
		defer p.o.BeforeClose(client)
	}
	server, err := p.o.Dial()
	if err != nil {
		return
	}
	defer server.Close()
	ctx, cancel := context.WithCancel(ctx)
	forward := func(hook func(to, from net.Conn), to, from net.Conn) {
		defer cancel()
		if hook != nil {
			hook(to, from)
			return
		}
		_, _ = io.Copy(to, from)
	}
	p.running.Go(func() { forward(p.o.Requests, server, client) })
	p.running.Go(func() { forward(p.o.Responses, client, server) })
	<-ctx.Done()
}

// Gate returns a hook for either direction that calls pass before it forwards some bytes. pass may block to delay them,
// or return false to drop them and end the connection.
func Gate(pass func() bool) func(to, from net.Conn) {
	return func(to, from net.Conn) {
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			if err != nil || !pass() {
				return
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
	}
}
