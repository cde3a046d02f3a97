package listen

import (
	"fmt"
	"time"
)

// Limits are the connection limits. They may change at run time; open connections are unaffected.
type Limits struct {
	Conns      int                               // in total
	ConnsPerIP int                               // per address
	PerIP      map[string]int                    // overrides of ConnsPerIP, keyed by net.IP.String
	Delay      func(ip string) (d time.Duration) // how long to throttle a new connection; may be nil
}

// SetLimits replaces Options.MaxConns and MaxConnsPerIP. The caller must not modify l.PerIP afterwards.
func (s *Server) SetLimits(l Limits) { s.limits.Store(&l) }

// checkLimits returns an error if c would exceed a limit. Callers hold mu.
func (s *Server) checkLimits(c *conn) error {
	l := s.limits.Load()
	per, own := l.PerIP[c.ip]
	if !own {
		per = l.ConnsPerIP
	}
	switch {
	case len(s.conns) >= l.Conns-s.reserved(c.listener):
		return fmt.Errorf("max.connections reached: %d connections are open", len(s.conns))
	case c.listener.RequiresAuth && s.unauthenticated >= maxUnauthenticated(l.Conns):
		return fmt.Errorf("too many unauthenticated connections: %d, a quarter of max.connections", s.unauthenticated)
	case c.ip != "" && s.perIP[c.ip] >= per:
		return fmt.Errorf("max.connections.per.ip reached: the limit is %d", per)
	}
	return nil
}

// delay throttles a new connection. Draining ends the wait.
func (s *Server) delay(c *conn) {
	if f := s.limits.Load().Delay; f != nil && c.ip != "" {
		if d := f(c.ip); d > 0 {
			sleep(s.accepting, d)
		}
	}
}
