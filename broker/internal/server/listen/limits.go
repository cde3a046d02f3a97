package listen

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/internal/sleep"
)

// Limits are the connection limits. They may change at run time; open connections are unaffected.
type Limits struct {
	Conns      int            // in total
	ConnsPerIP int            // per address
	PerIP      map[string]int // overrides of ConnsPerIP, keyed by net.IP.String
	// Throttle returns how long to delay a new connection, or false to refuse it. The delay for a rate that all addresses
	// share must not exceed maxDelay. If maxDelay is 0, there must be no delay for any rate. Throttle must not block, and
	// may be nil.
	Throttle func(ip string, maxDelay time.Duration) (d time.Duration, ok bool)
}

// SetLimits replaces Options.MaxConns and MaxConnsPerIP. The caller must not modify l.PerIP afterwards.
func (s *Server) SetLimits(l Limits) { s.limits.Store(&l) }

// enforceLimits returns an error if c would exceed a limit. At Limits.Conns, an address that holds more than its fair
// share loses a connection instead. Callers hold mu.
func (s *Server) enforceLimits(c *conn) error {
	l := s.limits.Load()
	per, own := l.PerIP[c.ip]
	if !own {
		per = l.ConnsPerIP
	}

	switch {
	case c.listener.RequiresAuth && !s.unauthenticated.Admits(c.ip, 1, maxUnauthenticated(l.Conns)):
		s.noteFull("half of the connections that the broker allows have yet to authenticate")
		return fmt.Errorf("too many unauthenticated connections: %d, half of max.connections, %s",
			s.unauthenticated.Used(), largestOf(&s.unauthenticated))
	case c.ip != "" && s.perIP.Held(c.ip) >= int64(per):
		return fmt.Errorf("max.connections.per.ip reached: the limit is %d", per)
	case len(s.conns) >= l.Conns-s.reserved(c.listener):
		displaced := s.displaceFor(c)
		if displaced {
			return nil
		}
		s.noteFull("all connections that the broker allows are open")
		return fmt.Errorf("max.connections reached: %d connections are open, %s", len(s.conns), largestOf(&s.perIP))
	}
	return nil
}

func (s *Server) noteFull(cause string) {
	s.o.Refusals.Add("new connections", cause+"; stop the client that the log names, or raise max.connections, "+
		"which the limits on memory and open files cap")
}

func largestOf(l *fair.Ledger) string {
	ip, n := l.Largest()
	return fmt.Sprintf("%d of them from %s", n, cmp.Or(ip, "this process or the Unix socket"))
}

// displaceFor frees a slot for c, if another address holds more than its fair share. It closes that address's longest
// idle connection. Callers hold mu.
func (s *Server) displaceFor(c *conn) bool {
	idlest, found := fair.Victim(&s.perIP, c.ip, maps.Keys(s.conns), func(o *conn) fair.Use {
		return fair.Use{Holder: o.ip, Active: o.active.Load(), Exempt: o.ip == "" || o.listener.Reserve != 0}
	})
	if !found {
		return false
	}

	why := fmt.Sprintf("max.connections reached: %d connections are open, %s, which gives way", len(s.conns), largestOf(&s.perIP))
	s.remove(idlest)
	// Logging and closing run in another goroutine, so that they do not hold mu.
	s.wg.Go(func() {
		s.reportRefusal(idlest, "connection closed", errors.New(why))
		idlest.close()
	})
	return true
}

// These are the longest delays for a rate that all addresses share. The address with the most delayed connections has the
// shorter one, so that it cannot use up that rate.
const (
	shortMaxDelay = time.Second
	longMaxDelay  = 2 * time.Second
)

// maxDelayed caps the delayed connections. They hold no slot of the other limits, but each has a file descriptor.
func maxDelayed(conns int) int64 { return int64(max(conns/16, 16)) }

var errRate = errors.New("the connection rate is exceeded; make the client reuse its connections, or raise " +
	"connection_creation_rate or max.connection.creation.rate")

// throttle returns the delay of a new connection. If there is one, the caller must call delay. Errors: errRate.
func (s *Server) throttle(c *conn) (time.Duration, error) {
	l := s.limits.Load()
	if l.Throttle == nil || c.ip == "" {
		return 0, nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maxDelay := longMaxDelay
	if largest, _ := s.delayed.Largest(); largest == c.ip {
		maxDelay = shortMaxDelay
	}
	if !s.delayed.Admits(c.ip, 1, maxDelayed(l.Conns)) {
		maxDelay = 0
	}

	d, ok := l.Throttle(c.ip, maxDelay)
	if !ok {
		return 0, errRate
	}
	if d > 0 {
		s.delayed.Add(c.ip, 1)
	}
	return d, nil
}

// delay waits for a connection's delay. Draining ends the wait.
func (s *Server) delay(c *conn, d time.Duration) {
	_ = sleep.For(s.accepting, d)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delayed.Add(c.ip, -1)
}
