package sockets

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

func rawPair(t *testing.T) (client, server *rawConn) {
	ln, err := Buffers{Send: 16 << 10}.Listen("127.0.0.1:0") // so that the server's writes are partial
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	wrap := func(c net.Conn, err error) *rawConn {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return WithRawCalls(c).(*rawConn)
	}
	return wrap(net.Dial("tcp", ln.Addr().String())), wrap(ln.Accept())
}

func TestRawCallsCarryAStream(t *testing.T) {
	want := make([]byte, 512<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	for _, size := range []int{100, maxRawBytes, maxRawBytes + 1} {
		client, server := rawPair(t)
		go func() {
			defer server.Close()
			for chunk := range slices.Chunk(want, size) {
				if n, err := server.Write(chunk); n != len(chunk) || err != nil {
					t.Errorf("wrote %d of %d bytes: %v", n, len(chunk), err)
				}
			}
		}()
		if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, want) {
			t.Errorf("writes of %d bytes: the %d bytes that arrived differ: %v", size, len(got), err)
		}
	}
}

func TestRawCallsReportErrors(t *testing.T) {
	for want, cause := range map[error]func(client, server *rawConn) error{
		os.ErrDeadlineExceeded: func(c, _ *rawConn) error { return c.SetReadDeadline(time.Now().Add(time.Millisecond)) },
		net.ErrClosed:          func(c, _ *rawConn) error { return c.Close() },
		syscall.ECONNRESET:     func(_, s *rawConn) error { return errors.Join(s.SetLinger(0), s.Close()) },
	} {
		client, server := rawPair(t)
		if err := cause(client, server); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
