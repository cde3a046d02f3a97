package fair

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
)

// fill takes units for a holder until it is refused, and returns how many it got.
func fill(l *Ledger, holder string, limit int64) (n int64) {
	for ; l.Admits(holder, 1, limit); n++ {
		l.Add(holder, 1)
	}
	return n
}

func TestReserveAdmitsTheNextHolders(t *testing.T) {
	for limit, want := range map[int64][3]int64{2: {2, 1, 0}, 16: {16, 3, 1}, 1000: {1000, 200, 40}} {
		var l Ledger
		if got := [3]int64{fill(&l, "a", limit), fill(&l, "b", limit), fill(&l, "c", limit)}; got != want {
			t.Errorf("limit %d: the holders got %v, want %v", limit, got, want)
		}
		if holder, held := l.Largest(); holder != "a" || held != limit {
			t.Errorf("limit %d: the largest is %s with %d", limit, holder, held)
		}
	}
	if !new(Ledger).Admits("a", 1, math.MaxInt64) {
		t.Error("an unlimited pool refuses")
	}
}

func TestInvariants(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var l Ledger
		limit := 1 + r.Int64N(200)
		for range 500 {
			holder, n := fmt.Sprint(r.IntN(1+int(seed%6))), 1+r.Int64N(8)
			switch {
			case r.IntN(5) == 0:
				l.Add(holder, -min(n, l.Held(holder)))
			case l.Admits(holder, n, limit):
				l.Add(holder, n)
				if l.Held(holder) > limit || l.Used() > limit+(limit+3)/4 {
					t.Fatalf("F2, seed %d: %d of %d in use, limit %d", seed, l.Held(holder), l.Used(), limit)
				}
			case l.Used()+n <= limit:
				t.Fatalf("F1, seed %d: %d more refused at %d of %d", seed, n, l.Used(), limit)
			default:
				if largest, ok := l.Displaces(holder, n); ok {
					l.Add(largest, -n)
					l.Add(holder, n)
					if next, ok := l.Displaces(largest, n); ok && next == holder {
						t.Fatalf("F3, seed %d: %v", seed, l.held)
					}
				}
			}
		}
	}
}

func TestOnlyADominantHolderIsDisplaced(t *testing.T) {
	for _, c := range []struct {
		held map[string]int64
		want string
	}{
		{map[string]int64{"new": 100}, ""},
		{map[string]int64{"a": 100}, "a"},
		{map[string]int64{"a": 60, "new": 40}, ""},
		{map[string]int64{"a": 40, "b": 30, "c": 30}, "a"},
		{map[string]int64{"a": 25, "b": 25, "c": 25, "d": 25}, ""},
	} {
		var l Ledger
		for holder, n := range c.held {
			l.Add(holder, n)
		}
		if got, ok := l.Displaces("new", 1); ok != (c.want != "") || ok && got != c.want {
			t.Errorf("%v: %q, %t", c.held, got, ok)
		}
	}
}

func TestHoldersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSlots(1)
		if !s.TryAcquire("busy") || s.TryAcquire("busy") || s.Largest() != "busy" {
			t.Fatal("one holder gets exactly the limit")
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if s.Acquire(gone, "gone") == nil {
			t.Error("a canceled waiter got a slot")
		}
		var order []string
		for _, holder := range []string{"busy", "busy", "busy", "other", "other"} {
			go func() {
				if s.Acquire(t.Context(), holder) == nil {
					order = append(order, holder)
					s.Release(holder)
				}
			}()
			synctest.Wait()
		}
		s.Release("busy")
		synctest.Wait()
		if want := []string{"other", "busy", "other", "busy", "busy"}; !slices.Equal(order, want) {
			t.Errorf("served %v, want %v", order, want)
		}
	})
}
