package listen

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// lockstepReader delays each read, so that concurrent readers are at the same point of their requests.
type lockstepReader struct{ io.Reader }

func (r lockstepReader) Read(b []byte) (int, error) {
	time.Sleep(time.Millisecond) // on synctest's fake clock
	return r.Reader.Read(b)
}

// Concurrent requests that together need many times the budget are all read (L7).
func TestRequestsNeverDeadlock(t *testing.T) {
	for what, size := range map[string]int{"a few fit": 300 << 10, "one fits": 700 << 10, "none fits": 1200 << 10} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const senders, requests = 40, 2
				one := append(binary.BigEndian.AppendUint32(nil, uint32(size)), make([]byte, size)...)
				budget, begin := newRequestBudget(1<<20), time.Now()
				var wg sync.WaitGroup
				for range senders {
					wg.Go(func() {
						rr := &requestReader{r: lockstepReader{bytes.NewReader(bytes.Repeat(one, requests))}, limit: size,
							budget: budget, timer: noTimer{}}
						for range requests {
							f, err := rr.next(context.Background())
							if err != nil {
								t.Error(err)
								return
							}
							f.Release()
						}
					})
				}
				wg.Wait()
				if u := budget.usage(); u.Used != 0 || u.Waiting != 0 {
					t.Errorf("%+v at the end", u)
				}
				// Each request takes a few reads of a millisecond, and there must be no other waiting.
				if took := time.Since(begin); took > senders*requests*10*time.Millisecond {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// usageRecorder records the budget's usage at every read.
type usageRecorder struct {
	io.Reader
	budget *requestBudget
	used   []int64
}

func (r *usageRecorder) Read(b []byte) (int, error) {
	r.used = append(r.used, r.budget.usage().Used)
	return r.Reader.Read(b)
}

// A connection's earlier request size is trusted for its next request, but only up to 4 MiB once half the budget is in use.
// Otherwise clients that send only a prefix could take all of it (L2).
func TestUpFrontReservationDependsOnFreeMemory(t *testing.T) {
	const size, buffer = 10 << 20, 16 << 20
	one := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
	for _, c := range []struct{ others, want int64 }{{0, buffer}, {40 << 20, buffer}, {60 << 20, maxFirstBytes}} {
		budget := newRequestBudget(128 << 20)
		r := &usageRecorder{Reader: io.MultiReader(bytes.NewReader(one), bytes.NewReader(one)), budget: budget}
		rr := &requestReader{r: r, limit: size, budget: budget, timer: noTimer{}}
		for i := range 2 {
			if i == 1 {
				r.used = nil
				if !budget.whole.TryAcquire(c.others) {
					t.Fatal("cannot reserve the other connections' share")
				}
			}
			f, err := rr.next(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			f.Release()
		}
		if got := r.used[1] - c.others; got != c.want { // after the prefix
			t.Errorf("with %d MiB in use, %d bytes were reserved up front, want %d", c.others>>20, got, c.want)
		}
	}
}

func TestSmallRequestsDoNotQueueBehindLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if the read blocks
		budget := newRequestBudget(1 << 20)
		budget.whole.TryAcquire(budget.whole.Size())
		rr := &requestReader{r: bytes.NewReader(bytes.Repeat([]byte{0, 0, 0, 1, 7}, 3)), limit: 1, budget: budget, timer: noTimer{}}
		first, err := rr.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		first.Release()
		if _, err := rr.next(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := rr.next(ctx); err == nil {
			t.Error("a connection holds two requests beyond the budget")
		}
	})
}

// noTimer is the bodyTimer of a reader without deadlines.
type noTimer struct{}

func (noTimer) armBody()          {}
func (noTimer) mayStall(int) bool { return false }
