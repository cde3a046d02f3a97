package listen

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

const careless, careful = "127.0.0.2", "127.0.0.3"

// connectFrom connects from another loopback address.
func connectFrom(t *testing.T, s *Server, ip string) *client {
	t.Helper()
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(hangTimeout))
	return &client{c, t}
}

// served reports whether the server responds to a request.
func (c *client) served() bool {
	c.t.Helper()
	_, _ = c.Write([]byte{0, 0, 0, 1, 'x'})
	_, err := c.Read(make([]byte, 100))
	return err == nil
}

// L9: one address gets all connections, and then loses the idlest ones to another, but never the most of them.
func TestLargestAddressGivesWay(t *testing.T) {
	s, log := serveFake(t, newFake(t), Options{MaxConns: 12})
	var leaked []*client
	for c := connectFrom(t, s, careless); c.served(); c = connectFrom(t, s, careless) {
		leaked = append(leaked, c)
	}
	if len(leaked) != 12 || !leaked[0].served() {
		t.Fatalf("one address got %d connections", len(leaked))
	}
	others := 0
	for connectFrom(t, s, careful).served() {
		others++
	}
	if others != 4 || s.Conns() != 12 {
		t.Fatalf("another address got %d of %d connections", others, s.Conns())
	}
	for _, c := range leaked[1:5] {
		c.wantClosed()
	}
	if !leaked[0].served() || connectFrom(t, s, careless).served() {
		t.Error("the active connection was closed, or the address took a slot back")
	}
	if !strings.Contains(log.String(), " of them from "+careless+", which gives way") {
		t.Errorf("the log does not name the address: %s", log)
	}
}

// L9: delayed connections take no slot, are bounded, and leave the longer delay to other addresses.
func TestDelayedConnectionsHoldNoSlot(t *testing.T) {
	s, _ := serveFake(t, newFake(t), Options{})
	var mu sync.Mutex
	last := map[string]time.Duration{}
	s.SetLimits(Limits{Conns: 4, ConnsPerIP: 4, Throttle: func(ip string, maxDelay time.Duration) (time.Duration, bool) {
		mu.Lock()
		defer mu.Unlock()
		last[ip] = maxDelay
		if ip == careless {
			return time.Hour, maxDelay > 0
		}
		return time.Nanosecond, maxDelay > 0
	}})
	for range 50 {
		connectFrom(t, s, careless)
	}
	testenv.Eventually(t, "the connections beyond the bound are refused", func() bool { return s.Refused.Load() == 50-maxDelayed(4) })
	for i := range 4 {
		if !connectFrom(t, s, careful).served() {
			t.Errorf("connection %d of another address failed", i)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if last[careful] != longMaxDelay {
		t.Errorf("the other address may wait for %v", last[careful])
	}
}

// L9: connections that never authenticate leave a reserve to other addresses.
func TestUnauthenticatedConnectionsLeaveAReserve(t *testing.T) {
	s, _ := serveFake(t, newFake(t), Options{MaxConns: 32})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unauthenticated.Add(careless, 16)
	sasl := &acceptor{Listener: Listener{RequiresAuth: true}}
	if err := s.enforceLimits(&conn{listener: sasl, ip: careless}); err == nil || !strings.Contains(err.Error(), "16 of them from "+careless) {
		t.Errorf("the address that has them all: %v", err)
	}
	if err := s.enforceLimits(&conn{listener: sasl, ip: careful}); err != nil {
		t.Errorf("another address: %v", err)
	}
}
