package transport

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/wire"
)

// TestStreamDetectsExit: a killed process may accept one more connection before its listener closes. An idle stream
// must still detect the exit.
func TestStreamDetectsExit(t *testing.T) {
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
	time.Sleep(2 * reconnectBackoff) // the connection counts as established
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
		t.Error("the exit was not detected")
	}
}

// TestStreamClosesAtOnce: Close does not wait for a peer that reads nothing.
func TestStreamClosesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		l := &Stream{out: make(chan *wire.PeerRequest)}
		l.ctx, l.cancel = context.WithCancel(t.Context())
		began := time.Now()
		l.wg.Go(func() { l.serve(newConn(here, "broker-1"), &wire.PeerRequest{Call: 1}) })
		synctest.Wait()
		l.Close()
		if time.Since(began) > 0 {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}
