package quota

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// maxBuckets bounds the memory of one kind of quota, since clients choose their own client IDs.
const maxBuckets = 10_000

// key identifies a bucket. Overflow buckets (Q2) have a rate instead of names.
type key struct {
	user, client string
	hasUser      bool
	hasClient    bool
	sharedRate   float64
}

// bucket is a token bucket.
type bucket struct {
	rate   float64 // tokens per second
	tokens float64 // negative: in debt
	at     time.Time
}

// refill advances the bucket to now and sets its rate. A clock that goes back adds nothing.
func (b *bucket) refill(now time.Time, rate, windowSeconds float64) {
	if d := now.Sub(b.at); d > 0 {
		b.tokens += b.rate * d.Seconds()
		b.at = now
	}
	b.rate = rate
	b.tokens = min(b.tokens, rate*windowSeconds)
}

func (b *bucket) full(now time.Time, windowSeconds float64) bool {
	return b.tokens+b.rate*max(now.Sub(b.at), 0).Seconds() >= b.rate*windowSeconds
}

// debt returns the time until the balance is zero again.
func (b *bucket) debt() time.Duration {
	switch {
	case b.tokens >= 0:
		return 0
	case b.rate <= 0:
		return maxThrottle
	}
	d := -b.tokens / b.rate * float64(time.Second)
	return time.Duration(math.Ceil(min(d, float64(maxThrottle))))
}

// maxThrottle is the largest throttle_time_ms.
const maxThrottle = math.MaxInt32 * time.Millisecond

// limiter holds all buckets of one kind of quota.
type limiter struct {
	rules atomic.Pointer[rules] // nil: no quota of this kind is set

	mu      sync.Mutex
	buckets map[key]*bucket
	sweepAt int // the bucket count at which full buckets are dropped
	swept   time.Time
}

// use takes n tokens and returns the throttle time. It takes none and returns false if that time would exceed
// longest, or if strict is set and the bucket is in debt.
func (l *limiter) use(now time.Time, user, client string, n, windowSeconds float64, strict bool,
	longest time.Duration) (wait time.Duration, ok bool) {
	r := l.rules.Load()
	if r == nil {
		return 0, true
	}
	rate, k, found := r.find(user, client)
	if !found {
		return 0, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rules.Load() == nil { // removed concurrently
		return 0, true
	}
	b := l.bucket(now, k, rate, windowSeconds)
	b.refill(now, rate, windowSeconds)
	after := *b
	after.tokens -= n
	if strict && b.tokens < 0 || after.debt() > longest {
		return b.debt(), false
	}
	*b = after
	return b.debt(), true
}

// bucket finds or creates a bucket (Q2). Callers hold mu.
func (l *limiter) bucket(now time.Time, k key, rate, windowSeconds float64) *bucket {
	if b := l.buckets[k]; b != nil {
		return b
	}
	// at the cap, sweep once a second
	if len(l.buckets) >= l.sweepAt && (len(l.buckets) < maxBuckets || now.Sub(l.swept) >= time.Second) {
		l.swept = now
		for k, b := range l.buckets {
			if b.full(now, windowSeconds) {
				delete(l.buckets, k)
			}
		}
		l.sweepAt = min(max(2*len(l.buckets), 64), maxBuckets)
	}
	if len(l.buckets) >= maxBuckets {
		k = key{sharedRate: rate}
		if b := l.buckets[k]; b != nil {
			return b
		}
	}
	b := &bucket{rate: rate, tokens: rate * windowSeconds, at: now}
	l.buckets[k] = b
	return b
}

// set replaces the quotas.
func (l *limiter) set(r rules) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := &r
	if r.rates.Len() == 0 {
		next = nil
	}
	if next == nil || l.buckets == nil {
		l.buckets, l.sweepAt = map[key]*bucket{}, 64
	}
	l.rules.Store(next)
}

// level is the shape of an entity, in order of precedence.
type level uint8

const (
	userClient level = iota
	userAnyClient
	userOnly
	anyUserClient
	anyUserAnyClient
	anyUserOnly
	clientOnly
	anyClientOnly
	levels
)

// rules are the quotas of one kind. They do not change once a limiter has them.
type rules struct {
	rates immutable.Map[Entity, float64]
	count [levels + 1]int // of entities, by levelOf
}

// put sets an entity's rate if ok, and otherwise removes it.
func (r *rules) put(e Entity, rate float64, ok bool) {
	before := r.rates.Len()
	if ok {
		r.rates = r.rates.With(e, rate)
	} else {
		r.rates = r.rates.Without(e)
	}
	r.count[levelOf(e)] += r.rates.Len() - before
}

// entity returns the entity to look up at this level.
func (v level) entity(user, client string) Entity {
	switch v {
	case userClient:
		return Entity{User: Named(user), ClientID: Named(client)}
	case userAnyClient:
		return Entity{User: Named(user), ClientID: DefaultPart}
	case userOnly:
		return Entity{User: Named(user)}
	case anyUserClient:
		return Entity{User: DefaultPart, ClientID: Named(client)}
	case anyUserAnyClient:
		return Entity{User: DefaultPart, ClientID: DefaultPart}
	case anyUserOnly:
		return Entity{User: DefaultPart}
	case clientOnly:
		return Entity{ClientID: Named(client)}
	}
	return Entity{ClientID: DefaultPart}
}

// levelOf returns the level of an entity.
func levelOf(e Entity) level {
	for v := range levels {
		like := v.entity(e.User.Name, e.ClientID.Name)
		if like == e {
			return v
		}
	}
	return levels // an IP entity
}

// find returns the quota that applies, and the key of its bucket.
func (r *rules) find(user, client string) (rate float64, k key, ok bool) {
	for v := range levels {
		if r.count[v] == 0 {
			continue
		}
		if rate, ok = r.rates.Lookup(v.entity(user, client)); !ok {
			continue
		}
		if v <= anyUserOnly {
			k.user, k.hasUser = user, true
		}
		if v != userOnly && v != anyUserOnly {
			k.client, k.hasClient = client, true
		}
		return rate, k, true
	}
	return 0, k, false
}
