package memory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Pool bounds the heap that requests use from their decoding until their response is sent. A request holds a Lease in
// one of five tiers:
//
//	allowance   a few KiB of each connection, so that a heartbeat waits for no other connection
//	priority    produce and group traffic, and other small requests
//	polling     fetches, which may wait for records and must not keep their producers waiting
//	bulk        larger requests
//	exclusive   one request at a time, up to the largest size
//
// The size of a response is often known only while it is built, so a lease grows. It waits only for a higher tier than
// the one it holds, and the exclusive lease never waits (M3). Clients that hold memory without reading their responses
// are evicted when others wait for it (M4).
type Pool struct {
	tiers     [tiers]tier // by index; that of the allowance is unused
	largest   int64
	began     time.Time
	evictions atomic.Int64
	refusals  atomic.Int64
}

const (
	allowance = iota
	priority
	polling
	bulk
	exclusive
	tiers
)

const (
	allowanceBytes = 8 << 10
	smallBytes     = 128 << 10 // up to which any request has priority

	// StallTime is how long a response may stay unsent while other requests wait for its memory.
	StallTime = 5 * time.Second
	// MaxWait is how long a request waits for memory. Its client has timed out by then.
	MaxWait = 30 * time.Second

	sweepInterval = 500 * time.Millisecond
)

var (
	// ErrTooLarge means that a request needs more memory than any one request may have.
	ErrTooLarge = errors.New("the request needs too much memory")
	// ErrExhausted means that a request has waited for MaxWait.
	ErrExhausted = errors.New("timed out waiting for response memory")
)

type tier struct {
	*Budget

	mu     sync.Mutex
	leases map[*Lease]int64 // with the bytes that each holds
	swept  time.Time
}

// NewPool makes a pool of so many bytes. Half is for the exclusive tier.
func NewPool(bytes int64) *Pool {
	p := &Pool{largest: bytes / 2, began: time.Now()}
	for i, size := range map[int]int64{priority: bytes / 8, polling: bytes / 4, bulk: bytes / 8, exclusive: p.largest} {
		p.tiers[i].Budget, p.tiers[i].leases = NewBudget(size), map[*Lease]int64{}
	}
	return p
}

// Largest is the most bytes that one lease may have.
func (p *Pool) Largest() int64 { return p.largest }

// Refused counts a request that its caller has refused for lack of memory.
func (p *Pool) Refused() { p.refusals.Add(1) }

// PoolStats are the usage of a pool and its counters.
type PoolStats struct {
	Usage
	Evictions int64 // of stalled leases
	Refusals  int64 // with ErrTooLarge or ErrExhausted
}

// Stats is safe for concurrent use.
func (p *Pool) Stats() PoolStats {
	s := PoolStats{Evictions: p.evictions.Load(), Refusals: p.refusals.Load()}
	for i := priority; i < tiers; i++ {
		u := p.tiers[i].Usage()
		s.Used, s.Size, s.Waiting = s.Used+u.Used, s.Size+u.Size, s.Waiting+u.Waiting
	}
	return s
}

// Account is one connection's access to a Pool.
type Account struct {
	pool  *Pool
	evict func(bytes int64)
	used  atomic.Int64 // of the allowance

	giveWay chan struct{} // see Lease.Park
}

// Account opens an account. evict must make the connection release its leases soon, and must not block.
func (p *Pool) Account(evict func(bytes int64)) *Account {
	return &Account{pool: p, evict: evict, giveWay: make(chan struct{}, 1)}
}

// Lease is the memory of one request. One goroutine at a time may use it.
type Lease struct {
	account *Account
	class   Class
	tier    int
	size    int64
	stalls  atomic.Int64 // when it may be evicted, in nanoseconds since Pool.began; 0: not yet known

	// Guarded by the mutex of its tier.
	state  leaseState
	holder string
}

// Class selects the tiers of a lease.
type Class uint8

// The classes.
const (
	Normal Class = iota // has priority while it is small
	Urgent              // has priority at any size that fits that tier
	Poll                // may be held while it waits for records
)

// Lease makes an empty lease.
func (a *Account) Lease(c Class) *Lease { return &Lease{account: a, class: c} }

// Shared says whether the lease holds more than its connection's allowance.
func (l *Lease) Shared() bool { return l.tier != allowance }

// Resize makes the lease n bytes large. Only growth waits or fails, and a failure leaves the lease as it was.
// Errors: ErrTooLarge, ErrExhausted, ctx's cause.
func (l *Lease) Resize(ctx context.Context, n int64) error {
	p := l.account.pool
	if n > p.largest {
		p.Refused()
		return fmt.Errorf("%w: at least %d bytes, but the memory limit allows %d per request; request less at once, or raise the limit",
			ErrTooLarge, n, p.largest)
	}
	if l.resizeInPlace(n) {
		return nil
	}
	return l.await(ctx, l.above(n), n)
}

// TryResize is Resize without waiting.
func (l *Lease) TryResize(n int64) bool {
	return n <= l.account.pool.largest && (l.resizeInPlace(n) || l.tryMove(l.above(n), n))
}

// Exclusive moves the lease to the exclusive tier, where it stays until it shrinks. Errors: ErrExhausted, ctx's cause.
func (l *Lease) Exclusive(ctx context.Context) error {
	if l.tier == exclusive {
		return nil
	}
	return l.await(ctx, exclusive, l.size)
}

// StallsAfter says that the response should have been sent after d. From then on the lease may be evicted. Any
// goroutine may call it.
func (l *Lease) StallsAfter(d time.Duration) {
	l.stalls.Store(int64(time.Since(l.account.pool.began) + d))
}

// Release gives all memory back. The lease may be used again.
func (l *Lease) Release() { l.move(allowance, 0) }

// admits says whether a tier takes leases of n bytes.
func (l *Lease) admits(tier int, n int64) bool {
	switch {
	case tier == exclusive:
		return true
	case tier == allowance:
		return n <= allowanceBytes
	case tier == priority && (l.class == Poll || l.class == Normal && n > smallBytes), tier == polling && l.class != Poll:
		return false
	}
	return n <= l.account.pool.tiers[tier].Size()/2
}

// above is the lowest tier above the lease's that admits n bytes.
func (l *Lease) above(n int64) int {
	to := l.tier + 1
	for !l.admits(to, n) {
		to++
	}
	return to
}

// charge is what n bytes take of a tier.
func (l *Lease) charge(tier int, n int64) int64 {
	if tier == exclusive {
		return l.account.pool.largest
	}
	return n
}

// resizeInPlace resizes without moving up. A lease that shrinks moves down if there is room.
func (l *Lease) resizeInPlace(n int64) bool {
	for to := allowance; n < l.size && to < l.tier; to++ {
		if l.admits(to, n) && l.tryMove(to, n) {
			return true
		}
	}
	more := l.charge(l.tier, n) - l.charge(l.tier, l.size)
	if more > 0 && !(l.admits(l.tier, n) && l.take(l.tier, more)) {
		return false
	}
	if more < 0 {
		l.give(l.tier, -more)
	}
	l.size = n
	l.register()
	return true
}

func (l *Lease) tryMove(to int, n int64) bool {
	if !l.take(to, l.charge(to, n)) {
		return false
	}
	l.move(to, n)
	return true
}

// move gives back what the lease holds, and notes that it has taken n bytes of another tier.
func (l *Lease) move(to int, n int64) {
	if l.Shared() {
		t := &l.account.pool.tiers[l.tier]
		t.mu.Lock()
		delete(t.leases, l)
		t.mu.Unlock()
	}
	l.give(l.tier, l.charge(l.tier, l.size))
	l.tier, l.size = to, n
	l.register()
}

func (l *Lease) register() {
	if l.Shared() {
		t := &l.account.pool.tiers[l.tier]
		t.mu.Lock()
		t.leases[l] = l.charge(l.tier, l.size)
		t.mu.Unlock()
	}
}

func (l *Lease) take(tier int, n int64) bool {
	if tier != allowance {
		return l.account.pool.tiers[tier].TryAcquire(n)
	}
	if l.account.used.Add(n) > allowanceBytes {
		l.account.used.Add(-n)
		return false
	}
	return true
}

func (l *Lease) give(tier int, n int64) {
	if tier == allowance {
		l.account.used.Add(-n)
	} else {
		l.account.pool.tiers[tier].Release(n)
	}
}

// await moves the lease up, and evicts stalled leases while it waits.
func (l *Lease) await(ctx context.Context, to int, n int64) error {
	if l.tryMove(to, n) {
		return nil
	}
	p := l.account.pool
	ctx, cancel := context.WithTimeoutCause(ctx, MaxWait, ErrExhausted)
	defer cancel()
	ticker := time.NewTicker(sweepInterval)
	defer ticker.Stop()
	t := &p.tiers[to]
	if err := t.acquire(ctx, l.charge(to, n), t.reclaim, ticker.C, func() { p.sweep(t) }); err != nil {
		if errors.Is(err, ErrExhausted) {
			p.Refused()
		}
		return err
	}
	l.move(to, n)
	return nil
}

// sweep evicts the largest stalled leases of a tier, as many as the waiting requests need.
func (p *Pool) sweep(t *tier) {
	type victim struct {
		*Lease
		bytes int64
	}
	var stalled []victim
	now := time.Now()
	t.mu.Lock()
	if now.Sub(t.swept) >= sweepInterval {
		t.swept = now
		for l, bytes := range t.leases {
			if at := l.stalls.Load(); l.state == running && at != 0 && at <= int64(now.Sub(p.began)) {
				stalled = append(stalled, victim{l, bytes})
			}
		}
	}
	t.mu.Unlock()
	if len(stalled) == 0 {
		return
	}
	slices.SortFunc(stalled, func(a, b victim) int { return cmp.Compare(b.bytes, a.bytes) })
	need := t.shortfall()
	for _, v := range stalled {
		if need <= 0 {
			return
		}
		need -= v.bytes
		v.stalls.Store(0)
		p.evictions.Add(1)
		v.account.evict(v.bytes)
	}
}
