package listen

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/tools/testenv"
)

// pair returns the server's input and the client's end of a connection.
func pair(t testing.TB) (*input, net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	there, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	here, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { here.Close(); there.Close() })
	raw, err := here.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	return newInput(here, raw, &sockets.ReadDeadline{Conn: here}), there
}

// Reads of any size return the bytes sent, with or without wait, from a socket or a pipe.
func TestInputReturnsSentBytes(t *testing.T) {
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	sent := make([]byte, 1<<20)
	for i := range sent {
		sent[i] = byte(r.Uint32())
	}
	socket, there := pair(t)
	here, other := net.Pipe()
	t.Cleanup(func() { here.Close() })
	for what, c := range map[string]struct {
		in *input
		to net.Conn
	}{"socket": {socket, there}, "pipe": {newInput(here, nil, &sockets.ReadDeadline{Conn: here}), other}} {
		cuts := rand.New(rand.NewPCG(seed, 1))
		go func() {
			defer c.to.Close()
			for b := sent; len(b) > 0; {
				n := min(1+cuts.IntN(3*readAhead), len(b))
				if _, err := c.to.Write(b[:n]); err != nil {
					t.Error(err)
				}
				b = b[n:]
			}
		}()
		var got []byte
		for {
			if r.IntN(2) == 0 {
				if err := c.in.wait(); err != nil && err != io.EOF {
					t.Fatal(what, err)
				}
			}
			b := make([]byte, 1+r.IntN(2*readAhead))
			n, err := c.in.Read(b)
			got = append(got, b[:n]...)
			if err == io.EOF {
				break
			}
			if err != nil || n == 0 {
				t.Fatal(what, n, err)
			}
		}
		if !bytes.Equal(got, sent) {
			t.Errorf("%s: the %d bytes received differ from the %d sent", what, len(got), len(sent))
		}
	}
}

// A waiting input holds no buffer, and a wait can be retried after a timeout.
func TestInputWaitsWithoutABuffer(t *testing.T) {
	in, there := pair(t)
	b := make([]byte, 10)
	for range 3 {
		if _, err := there.Write([]byte("ab")); err != nil {
			t.Fatal(err)
		}
		_ = in.conn.SetReadDeadline(time.Time{})
		if err := in.wait(); err != nil || in.buf == nil {
			t.Fatal("received bytes were not buffered:", err)
		}
		if n, err := in.Read(b); n != 2 || err != nil {
			t.Fatal(n, err)
		}
		_ = in.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		if err := in.wait(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		if in.buf != nil {
			t.Error("an input that waits has a buffer")
		}
	}
	there.Close()
	_ = in.conn.SetReadDeadline(time.Time{})
	if err := in.wait(); err != io.EOF {
		t.Error(err)
	}
}
