package memory

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const testPool = 64 << 20

func leaseOf(t *testing.T, p *Pool, c Class, n int64) *Lease {
	t.Helper()
	var l *Lease
	l = p.Account(func(int64) { l.Release() }).Lease(c)
	if err := l.Resize(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return l
}

// Leases that grow in steps and together need many times the pool all finish, and never hold more than the pool (M1, M3).
func TestGrowingLeasesNeverDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(testPool)
		var held atomic.Int64
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(i)))
				l := p.Account(func(int64) { t.Error("evicted") }).Lease(Class(i % 3))
				size := int64(0)
				for range 8 {
					n := rng.Int64N(p.Largest() >> rng.IntN(14))
					held.Add(min(n-size, 0))
					if err := l.Resize(t.Context(), n); err != nil {
						t.Error(err)
					}
					if all := held.Add(max(n-size, 0)); all > testPool+200*allowanceBytes {
						t.Errorf("%d bytes are held", all)
					}
					size = n
					time.Sleep(time.Millisecond)
				}
				held.Add(-size)
				l.Release()
				if used := l.account.used.Load(); used != 0 {
					t.Errorf("%d bytes of the allowance are left", used)
				}
			})
		}
		wg.Wait()
		if s := p.Stats(); s.Used != 0 || s.Waiting != 0 {
			t.Errorf("%+v at the end", s)
		}
	})
}

func TestTiersIsolateTraffic(t *testing.T) {
	p := NewPool(testPool)
	for _, c := range []Class{Poll, Normal} {
		for p.Account(nil).Lease(c).TryResize(1 << 20) {
		}
	}
	if !p.Account(nil).Lease(Urgent).TryResize(1<<20) || !p.Account(nil).Lease(Normal).TryResize(smallBytes) {
		t.Error("fetches and large requests have taken the memory of producers and small requests")
	}
	for p.Account(nil).Lease(Urgent).TryResize(allowanceBytes + 1) {
	}
	if !p.Account(nil).Lease(Urgent).TryResize(allowanceBytes) {
		t.Error("a heartbeat needs shared memory")
	}
}

func TestStalledLeasesAreEvictedOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(testPool) // whose bulk tier has 8 MiB
		working, small, large := leaseOf(t, p, Normal, 4<<20), leaseOf(t, p, Normal, 1<<20), leaseOf(t, p, Normal, 3<<20)
		small.StallsAfter(StallTime)
		large.StallsAfter(StallTime)
		time.Sleep(time.Hour)
		if n := p.Stats().Evictions; n != 0 {
			t.Fatalf("%d evictions while no request waits", n)
		}
		leaseOf(t, p, Normal, 2<<20)
		if !working.Shared() || !small.Shared() || large.Shared() || p.Stats().Evictions != 1 {
			t.Errorf("want only the largest stalled lease evicted: %+v", p.Stats())
		}
	})
}

func TestLeasesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(testPool)
		l := leaseOf(t, p, Normal, 1<<20)
		if err := l.Resize(t.Context(), p.Largest()+1); !errors.Is(err, ErrTooLarge) {
			t.Errorf("too large: %v", err)
		}
		other := leaseOf(t, p, Normal, p.Largest())
		if err := l.Exclusive(t.Context()); !errors.Is(err, ErrExhausted) {
			t.Errorf("exhausted: %v", err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := l.Exclusive(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled: %v", err)
		}
		other.TryResize(1 << 20)
		if s := p.Stats(); s.Used != 2<<20 || s.Waiting != 0 || s.Refusals != 2 {
			t.Errorf("after shrinking: %+v", s)
		}
	})
}

func TestPlanBoundsResponsesAndConnections(t *testing.T) {
	wanted := Sizes{Responses: 4 << 30}
	if p := Divide(1<<30, wanted); p.Responses != 256<<20 || p.Connections < 10_000 {
		t.Errorf("1 GiB must allow the default max.connections: %+v", p)
	}
	if p := Divide(256<<20, wanted); p.Responses != 64<<20 || p.Connections != 2730 {
		t.Errorf("256 MiB: %+v", p)
	}
}
