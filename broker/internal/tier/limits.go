package tier

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/internal/sleep"
)

// attempts is how often a request is made before its round or its readers get the error.
const attempts = 3

// retry calls f until it succeeds or cannot.
func (r *Reader) retry(ctx context.Context, f func() error) error {
	for n := 1; ; n++ {
		err := f()
		if err == nil || n == attempts || errors.Is(err, bucket.ErrNotFound) || r.sleep(ctx, r.backoff(n)) != nil {
			return err
		}
	}
}

// backoff returns the pause after consecutive failures, with jitter.
func (r *Reader) backoff(failures int) time.Duration {
	d := backoff.After(failures, 20*time.Millisecond, 10*time.Second)
	return d/2 + time.Duration(r.random()%uint64(d/2))
}

// throttle limits the bytes per second over time (KIP-956). A request starts once the earlier ones are paid for.
type throttle struct {
	rate func() int64 // may change

	mu   sync.Mutex
	debt float64 // bytes
	at   time.Time
}

func (t *throttle) wait(ctx context.Context, bytes int64) error {
	for {
		rate, now := t.rate(), time.Now()
		if rate == math.MaxInt64 {
			return nil
		}
		t.mu.Lock()
		t.debt, t.at = max(t.debt-now.Sub(t.at).Seconds()*float64(rate), 0), now
		seconds := t.debt / float64(rate)
		if seconds == 0 {
			t.debt = float64(bytes)
		}
		t.mu.Unlock()
		if seconds == 0 {
			return nil
		}
		if err := sleep.For(ctx, time.Duration(min(seconds, 1)*float64(time.Second))+time.Microsecond); err != nil {
			return err
		}
	}
}

// congestion lowers the number of concurrent uploads after stalls, so that some finish on a slow link. Each stall halves
// it, and each success adds one back.
type congestion struct {
	configured func() int
	penalty    atomic.Int64
}

func (c *congestion) limit() int { return max(c.configured()-int(c.penalty.Load()), 1) }

func (c *congestion) note(err error) {
	if errors.Is(err, bucket.ErrStalled) {
		c.penalty.Store(int64(c.configured() - max(c.limit()/2, 1)))
	} else if n := c.penalty.Load(); err == nil && n > 0 {
		c.penalty.CompareAndSwap(n, n-1)
	}
}

// outage tells a store that is down from one that has failed a few requests. Only in the former case does local retention
// rely on objects that it cannot confirm again (R10).
type outage struct {
	after     time.Duration // for how long all requests must fail
	confirmed atomic.Bool

	mu    sync.Mutex
	since time.Time // of the first of the consecutive failures, or zero
}

// note takes the result of a request. A store that denies an object or the bucket is not down.
func (o *outage) note(err error, now time.Time) {
	down := err != nil && !defective(err) && !errors.Is(err, bucket.ErrRejected) && !errors.Is(err, format.ErrVersion)
	o.mu.Lock()
	defer o.mu.Unlock()
	if !down {
		o.since = time.Time{}
	} else if o.since.IsZero() {
		o.since = now
	}
	o.confirmed.Store(down && now.Sub(o.since) >= o.after)
}

// semaphore admits callers in arrival order, up to a limit that may change.
type semaphore struct {
	limit func() int

	mu      sync.Mutex
	held    int
	waiting []chan struct{}
}

func (s *semaphore) acquire(ctx context.Context) error {
	admitted := make(chan struct{})
	s.mu.Lock()
	s.waiting = append(s.waiting, admitted)
	s.admit()
	s.mu.Unlock()
	select {
	case <-admitted:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := slices.Index(s.waiting, admitted); n >= 0 {
		s.waiting = slices.Delete(s.waiting, n, n+1)
	} else {
		s.held--
		s.admit()
	}
	return context.Cause(ctx)
}

func (s *semaphore) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held--
	s.admit()
}

func (s *semaphore) admit() {
	for ; len(s.waiting) > 0 && s.held < s.limit(); s.waiting = s.waiting[1:] {
		s.held++
		close(s.waiting[0])
	}
}
