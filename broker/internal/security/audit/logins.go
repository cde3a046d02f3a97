package audit

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// logins counts authentications, and tracks which were logged in the current hour.
type logins struct {
	mu    sync.Mutex
	since time.Time
	seen  map[[2]string]struct{} // by principal and address
	count map[Login]uint64
}

// Login is the key of an authentication counter. The configured listeners and mechanisms bound the number of keys.
type Login struct {
	Listener, Mechanism string
	Failed              bool
}

// AuthFailed counts a failed authentication.
func (l *Log) AuthFailed(listener, mechanism string) { l.logins.add(Login{listener, mechanism, true}) }

// Logins returns a copy of the counters.
func (l *Log) Logins() map[Login]uint64 {
	l.logins.mu.Lock()
	defer l.logins.mu.Unlock()
	return maps.Clone(l.logins.count)
}

func (e *logins) add(x Login) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.count == nil {
		e.count = map[Login]uint64{}
	}
	e.count[x]++
}

// Authenticated counts a successful authentication, and logs it once an hour per principal and address, with the
// user's groups if it has any.
func (l *Log) Authenticated(who Actor, groups ...string) {
	l.logins.add(Login{Listener: who.Listener, Mechanism: who.Mechanism})
	if l.logins.first(truncate(who.Principal), who.Address, time.Now()) {
		fields := who.fields()
		if len(groups) > 0 {
			fields = append(fields, "groups", strings.Join(groups, ","))
		}
		l.log.Info("authenticated", fields...)
	}
}

// first reports whether this is the pair's first authentication in the hour. At maxTracked pairs it starts over.
func (e *logins) first(principal, address string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.seen == nil || now.Sub(e.since) >= time.Hour || len(e.seen) >= maxTracked {
		e.since, e.seen = now, map[[2]string]struct{}{}
	}
	key := [2]string{principal, address}
	_, known := e.seen[key]
	e.seen[key] = struct{}{}
	return !known
}
