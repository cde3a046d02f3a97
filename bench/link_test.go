//go:build linux

package bench

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/testsupport/tcpproxy"
)

// slowLink models a broker's incoming link, for the connections that it dials through proxy. They share one first-in,
// first-out queue, which a bulk transfer keeps full, as TCP does with a router's. It drops no packets.
type slowLink struct {
	rate  int           // bytes per second
	queue time.Duration // the delay of a full queue

	mu        sync.Mutex
	busyUntil time.Time
}

// enqueue returns when some bytes that arrive now leave the link.
func (l *slowLink) enqueue(bytes int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.busyUntil.Before(now) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(bytes) * time.Second / time.Duration(l.rate))
	return l.busyUntil
}

// proxy returns an address that leads to target until the benchmark ends. What target sends crosses the link.
func (l *slowLink) proxy(b testing.TB, target string) string {
	return tcpproxy.Start(b, tcpproxy.Options{Dial: tcpproxy.To(target), Responses: l.relay}).Addr()
}

// relay copies from far to near, across the link.
func (l *slowLink) relay(near, far net.Conn) {
	type packet struct {
		data    []byte
		departs time.Time
	}
	queued := make(chan packet, 1024)
	go func() {
		defer close(queued)
		for {
			data := make([]byte, 16<<10)
			n, err := far.Read(data)
			if err != nil {
				return
			}
			departs := l.enqueue(n)
			queued <- packet{data[:n], departs}
			time.Sleep(time.Until(departs) - l.queue)
		}
	}()
	for p := range queued {
		time.Sleep(time.Until(p.departs))
		_, _ = near.Write(p.data) // after an error, far is closed and the queue drains
	}
}
