package listen

import (
	"context"
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// requestBudget is the memory shared by all requests (L2). Most of it is for whole requests. The rest is for the
// first parts of large requests, until their senders have shown that the bytes are coming.
//
//	nothing ──▶ a part ──▶ a larger part, if free ──▶ the whole request
//	   └───────────────────────────────────────────────────▲
//
// A request that holds nothing may wait for either budget. One that holds a part waits only for the whole, and one that
// holds the whole never waits for memory, so some request always makes progress (L7).
type requestBudget struct {
	whole, parts *requestPool
	largest      atomic.Int64 // limits the size of a request while the budget is reduced
}

// requestPool is one of the two budgets of a requestBudget.
type requestPool struct {
	*memory.Budget
	stalled atomic.Int64 // bytes held by requests whose senders have missed a deadline
}

// blockedByStalls reports whether a request waits because of stalled ones: they hold over half of the pool, or too much
// for it to fit. Otherwise it waits for complete requests, as in a disk stall, and closing a connection would not help it.
func (p *requestPool) blockedByStalls() bool {
	next, size := p.NextClaim(), p.Size()
	return next > 0 && p.stalled.Load()+max(next, size/2) > size
}

func newRequestBudget(bytes int64) *requestBudget {
	r := &requestBudget{whole: &requestPool{Budget: memory.NewBudget(0)}, parts: &requestPool{Budget: memory.NewBudget(0)}}
	r.resize(bytes, math.MaxInt32)
	return r
}

func (r *requestBudget) resize(bytes int64, largest int) {
	r.whole.Resize(bytes - bytes/8)
	r.parts.Resize(bytes / 8)
	r.largest.Store(int64(largest))
}

// SetBudget replaces Options.BudgetBytes, and may lower Options.MaxRequestBytes.
func (s *Server) SetBudget(bytes int64, maxRequestBytes int) { s.budget.resize(bytes, maxRequestBytes) }

// atOnce returns the largest request that may be reserved in full before its bytes arrive, given the connection's largest
// request so far. Such a request is read into a resident buffer (memory.Buffers), which saves a fifth of the broker's CPU
// time.
func (r *requestBudget) atOnce(largest int) int {
	if r.whole.Free() > r.whole.Size()/2 {
		return largest
	}
	return min(largest, maxFirstBytes)
}

// firstPart returns the first reservation for a large request, given the connection's largest request so far.
func (r *requestBudget) firstPart(largest int) int {
	return max(firstBytes, min(largest, maxFirstBytes, int(r.parts.Size()/4)))
}

// usage sums both budgets.
func (r *requestBudget) usage() memory.Usage {
	w, p := r.whole.Usage(), r.parts.Usage()
	return memory.Usage{Used: w.Used + p.Used, Size: w.Size + p.Size, Waiting: w.Waiting + p.Waiting}
}

// reservation is a request's share of a requestBudget, in bytes.
type reservation struct {
	budget      *requestBudget
	whole, part int64
	spare       *atomic.Bool // set if the request uses its connection's spare slot instead
	stalled     bool         // it counts in requestPool.stalled
}

// setStalled records whether the request's sender has missed its latest deadline. A stalled reservation must not change.
func (h *reservation) setStalled(stalled bool) {
	if stalled == h.stalled {
		return
	}
	h.stalled = stalled
	sign := int64(-1)
	if stalled {
		sign = 1
	}
	h.budget.whole.stalled.Add(sign * h.whole)
	h.budget.parts.stalled.Add(sign * h.part)
}

// blocksOthers reports whether a stalled request holds memory that others cannot do without.
func (h *reservation) blocksOthers() bool {
	return (h.whole > 0 && h.budget.whole.blockedByStalls()) || (h.part > 0 && h.budget.parts.blockedByStalls())
}

// takeSmall reserves a request of the smallest class without waiting. If the budget is exhausted, each connection may
// still hold one such request, marked by spare, so that a heartbeat does not queue behind other clients' large requests.
func (h *reservation) takeSmall(spare *atomic.Bool) bool {
	if charge := wholeCharge(1); h.budget.whole.TryAcquire(charge) {
		h.whole = charge
	} else if spare.CompareAndSwap(false, true) {
		h.spare = spare
	}
	return h.whole > 0 || h.spare != nil
}

// grow reserves want of the request's n bytes, or all n if no part of that size is free. It returns the number reserved.
func (h *reservation) grow(ctx context.Context, want, n int) (int, error) {
	if want < n {
		if ok, err := h.takePart(ctx, int64(want)); ok || err != nil {
			return want, err
		}
	}
	charge := wholeCharge(n)
	if err := h.budget.whole.Acquire(ctx, charge); err != nil {
		return 0, err
	}
	h.whole = charge
	h.dropPart()
	return n, nil
}

// takePart grows the partial reservation to bytes. Only the first call waits.
func (h *reservation) takePart(ctx context.Context, bytes int64) (ok bool, err error) {
	if h.part > 0 {
		ok = h.budget.parts.TryAcquire(bytes - h.part)
	} else {
		err = h.budget.parts.Acquire(ctx, bytes)
		ok = err == nil
	}
	if ok {
		h.part = bytes
	}
	return ok, err
}

// wholeCharge returns the charge for a request of n bytes: the buffer's size if that may be resident already, and double
// for a small request.
func wholeCharge(n int) int64 {
	if class := smallClass(n); class < len(smallPools) {
		return 2 << (class + minClass)
	}
	if size := memory.SizeFor(n); size <= memory.LargestResident {
		return int64(size)
	}
	return int64(n)
}

func (h *reservation) dropPart() {
	if h.part > 0 {
		h.budget.parts.Release(h.part)
		h.part = 0
	}
}

// free releases the reservation.
func (h *reservation) free() {
	h.dropPart()
	if h.spare != nil {
		h.spare.Store(false)
		h.spare = nil
	}
	if h.whole > 0 {
		h.budget.whole.Release(h.whole)
		h.whole = 0
	}
}
