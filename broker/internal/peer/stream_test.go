package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/wire"
)

// TestLineNoticesTheEnd: a process that is killed may take one more connection before its listener is gone. That it has ended is noticed all the same, with
// nothing to say to it.
func TestLineNoticesTheEnd(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gone := make(chan struct{}, 1)
	l := NewStream(&Dialer{Timeout: time.Second}, func() Target { return Target{Address: ln.Addr().String()} }, func() {
		select {
		case gone <- struct{}{}:
		default:
		}
	})
	defer l.Close()
	l.Send(&wire.PeerRequest{Call: 1})
	first, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * reconnectBackoff) // it stands
	_ = first.Close()
	last, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = last.Close()
	_ = ln.Close()
	select {
	case <-gone:
	case <-time.After(time.Minute):
		t.Error("nobody has noticed that the process is gone")
	}
}

// TestLineEndsAtOnce: a broker that stops does not wait for a message to be taken by one that reads nothing.
func TestLineEndsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		l := &Stream{out: make(chan *wire.PeerRequest)}
		l.ctx, l.cancel = context.WithCancel(t.Context())
		began := time.Now()
		l.wg.Go(func() { l.serve(newConn(here, "broker-1"), &wire.PeerRequest{Call: 1}) })
		synctest.Wait()
		if l.Close(); time.Since(began) > 0 {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}
