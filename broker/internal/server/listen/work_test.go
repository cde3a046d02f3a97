package listen

import (
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// slowSocket waits for a second between the calls.
type slowSocket struct{ syscall.RawConn }

func (slowSocket) Read(f func(uintptr) bool) error {
	for !f(0) {
		time.Sleep(time.Second)
	}
	return nil
}

func (s slowSocket) Write(f func(uintptr) bool) error { return s.Read(f) }

// In a bubble, only sleeping takes time.
func TestWaitingForTheClientIsNotWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Work
		calls := 0
		call := func(uintptr) bool {
			time.Sleep(time.Millisecond)
			calls++
			return calls%2 == 0
		}
		s := newTimedSocket(slowSocket{}, &w)
		_, _ = s.Read(call), s.Write(call)
		if w.Take() != 4*time.Millisecond {
			t.Error("a bare socket is not charged for exactly its four calls")
		}

		client, server := net.Pipe()
		go func() {
			time.Sleep(time.Second)
			_, _ = client.Write([]byte{1})
			time.Sleep(time.Second)
			_, _ = client.Read([]byte{0})
		}()
		g := &tlsSocket{Conn: server}
		reading := g.reading.now()
		_, _ = g.Read([]byte{0})
		if g.reading.now() != reading {
			t.Errorf("a read beneath TLS counts for %v", g.reading.now()-reading)
		}
		writing := g.writing.now()
		_, _ = g.Write([]byte{1})
		if g.writing.now()-writing != unblockedWrite {
			t.Errorf("a write beneath TLS counts for %v", g.writing.now()-writing)
		}

		w.Add(time.Hour)
		if w.Take() != maxMeasurement {
			t.Error("a stall counts in full")
		}
	})
}
