// Package standins provides servers that are not brokers, to test how the programs report a wrong address.
package standins

import (
	"io"
	"net"
	"net/netip"
	"testing"
)

// HTTP starts a server that responds to anything with HTTP status 400, and returns its address.
func HTTP(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() {
		l.Close()
		<-done
	})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 512))
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
			c.Close()
		}
	}()
	return l.Addr().String()
}

// Misadvertised opens a listener that claims to have another address, which a broker on it then advertises. It returns the
// real address, and a function for kfake.ListenFn.
func Misadvertised(t *testing.T, advertised string) (bootstrap string, listen func(network, address string) (net.Listener, error)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	claimed := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(advertised))
	return l.Addr().String(), func(string, string) (net.Listener, error) { return misadvertised{l, claimed}, nil }
}

// SecondAt returns a function for kfake.ListenFn that makes the second broker advertise another address.
func SecondAt(t *testing.T, advertised string) func(network, address string) (net.Listener, error) {
	t.Helper()
	_, second := Misadvertised(t, advertised)
	calls := 0
	return func(network, address string) (net.Listener, error) {
		calls++
		if calls == 2 {
			return second(network, address)
		}
		return net.Listen(network, address)
	}
}

type misadvertised struct {
	net.Listener
	claimed net.Addr
}

func (m misadvertised) Addr() net.Addr { return m.claimed }
