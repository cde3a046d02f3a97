package quota

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// Kind is a kind of quota.
type Kind uint8

// The kinds.
const (
	Produce  Kind = iota // bytes of produce requests
	Fetch                // bytes of fetch responses
	Request              // processor time, in percent of one processor
	Mutation             // partitions created and deleted
	connection
	kinds
)

var quotaKeys = [kinds]string{ProducerByteRate, ConsumerByteRate, RequestPercentage, ControllerMutationRate, ConnectionRate}

// Windows holds quota.window.num, quota.window.size.seconds and their controller.quota equivalents. Zero values select
// Kafka's defaults: 11 windows of one second.
type Windows struct {
	Num, ControllerNum   int
	Size, ControllerSize time.Duration
}

// Manager tracks the usage of all clients. It is safe for concurrent use.
type Manager struct {
	seconds     [kinds]float64 // burst, in seconds of the rate
	window      time.Duration
	limiters    [kinds]limiter
	brokerConns limiter // the broker-wide connection rate

	mu    sync.Mutex // held by Set
	table Table
}

// New returns a Manager without quotas.
func New(w Windows) *Manager {
	span := func(num int, size time.Duration) float64 {
		if num == 0 {
			num = 11
		}
		if size == 0 {
			size = time.Second
		}
		return (time.Duration(num) * size).Seconds()
	}
	m := &Manager{window: w.Size}
	if m.window == 0 {
		m.window = time.Second
	}
	for k := range kinds {
		m.seconds[k] = span(w.Num, w.Size)
	}
	m.seconds[Mutation] = span(w.ControllerNum, w.ControllerSize)
	return m
}

// Table holds the quotas of all entities, by key.
type Table = immutable.Map[Entity, map[string]float64]

// Set replaces all quotas, and visits only those that have changed. Clients that still have a quota keep their balance (Q3).
func (m *Manager) Set(all Table) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := slices.Collect(immutable.ChangedFunc(m.table, all, maps.Equal))
	m.table = all
	if len(changed) == 0 {
		return
	}
	for k := range kinds {
		var r rules
		if old := m.limiters[k].rules.Load(); old != nil {
			r = *old
		}
		for _, e := range changed {
			rate, ok := all.Get(e)[quotaKeys[k]]
			if (k == connection) != e.IP.Given {
				continue
			}
			if k == connection { // treat an address as a client ID without a user
				e = Entity{ClientID: e.IP}
			}
			r.put(e, rate, ok)
		}
		m.limiters[k].set(r)
	}
}

// SetConnections sets max.connection.creation.rate, per second. 2^31-1 or more is unlimited.
func (m *Manager) SetConnections(rate float64) {
	var r rules
	r.put(Entity{ClientID: DefaultPart}, rate, rate < 1<<31-1)
	m.brokerConns.set(r)
}

// Record charges n to a client and returns its throttle time. For the Request kind, use RecordTime.
func (m *Manager) Record(now time.Time, k Kind, user, clientID string, n float64) time.Duration {
	wait, _ := m.limiters[k].use(now, user, clientID, n, m.seconds[k], false, maxThrottle)
	return wait
}

// RecordTime charges request time to a client. The throttle time is capped at one window (KIP-124).
func (m *Manager) RecordTime(now time.Time, user, clientID string, d time.Duration) time.Duration {
	return min(m.Record(now, Request, user, clientID, 100*d.Seconds()), m.window)
}

// Debt returns a client's remaining throttle time. Its fetches get empty responses meanwhile.
func (m *Manager) Debt(now time.Time, k Kind, user, clientID string) time.Duration {
	return m.Record(now, k, user, clientID, 0)
}

// MaxFetchBytes is the largest fetch response that a client's quota allows: what it may consume in all quota windows
// but the current one, as in Kafka. Without a quota it is math.MaxInt32.
func (m *Manager) MaxFetchBytes(user, clientID string) int {
	if r := m.limiters[Fetch].rules.Load(); r != nil {
		if rate, _, ok := r.find(user, clientID); ok {
			window := m.window.Seconds()
			return int(max(min(rate*max(m.seconds[Fetch]-window, window), math.MaxInt32), 1))
		}
	}
	return math.MaxInt32
}

// Mutate charges the creation or deletion of n partitions (KIP-599). A client without debt is admitted for any n. If
// strict is set, a client in debt is refused (THROTTLING_QUOTA_EXCEEDED) until wait has passed; request versions that
// predate this error are only throttled.
func (m *Manager) Mutate(now time.Time, user, clientID string, n int, strict bool) (wait time.Duration, ok bool) {
	return m.limiters[Mutation].use(now, user, clientID, float64(n), m.seconds[Mutation], strict, maxThrottle)
}

// maxConnectDelay is the longest that an address's own quota delays a connection. That is how long clients wait
// for a handshake. With KIP-612's one second, few of a group of starting clients get both of the connections that each
// needs, and the others use up the rate with their retries.
const maxConnectDelay = 10 * time.Second

// Connect charges a connection from ip (as net.IP.String formats it), and returns how long to delay it. It refuses one
// that would wait for longer than patience for the broker's rate, or than maxConnectDelay for its own quota. That one is
// not charged, so a storm leaves no more debt than that. With no patience, it does not wait for either.
func (m *Manager) Connect(now time.Time, ip string, patience time.Duration) (wait time.Duration, ok bool) {
	ownPatience := maxConnectDelay
	if patience == 0 {
		ownPatience = 0
	}
	own, ok := m.limiters[connection].use(now, "", ip, 1, m.seconds[connection], false, ownPatience)
	if !ok {
		return 0, false
	}
	all, ok := m.brokerConns.use(now, "", "", 1, m.seconds[connection], false, patience)
	return max(own, all), ok
}
