package listen

import (
	"context"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/memory"
)

// room is the memory that requests have together (L2). Most of it is for those that have all that they need. The rest is for the first parts
// of large ones, while their senders show that the bytes do come.
//
//	nothing ──▶ a part ──▶ more of it, if there is some ──▶ the whole
//	   └───────────────────────────────────────────────────────▲
//
// Who has nothing may wait for either. Who has a part waits for nothing but the whole, and who has the whole waits for no memory: so there is
// always one that gets on (L7).
type room struct {
	whole, parts *memory.Budget
}

func newRoom(bytes int64) *room {
	parts := bytes / 8
	return &room{whole: memory.NewBudget(bytes - parts), parts: memory.NewBudget(parts)}
}

// atOnce is how large a frame may be that takes all of its memory before its first bytes are here, on a connection whose largest frame so far
// had usual bytes. It is read into a buffer that has its memory already (memory.Buffers), which is a fifth of the broker's CPU time less.
func (r *room) atOnce(usual int) int {
	if r.whole.Free() > r.whole.Size()/2 {
		return usual
	}
	return min(usual, mostFirst)
}

// firstPart is how much is taken for a large frame before its first bytes are here, on a connection whose largest frame so far had usual bytes.
func (r *room) firstPart(usual int) int {
	return max(firstBytes, min(usual, mostFirst, int(r.parts.Size()/4)))
}

// usage is that of both.
func (r *room) usage() memory.Usage {
	w, p := r.whole.Usage(), r.parts.Usage()
	return memory.Usage{Used: w.Used + p.Used, Size: w.Size + p.Size, Waiting: w.Waiting + p.Waiting}
}

// held is what a frame has of a room, in bytes.
type held struct {
	room        *room
	whole, part int64
	spare       *atomic.Bool // its connection's, if it has that instead
}

// takeSmall takes memory for a frame of the smallest class without waiting. If the room is full, a connection may still have one such frame,
// so that a heartbeat does not queue behind the large requests of others. spare is set while it has.
func (h *held) takeSmall(spare *atomic.Bool) bool {
	if charge := wholeCharge(1); h.room.whole.TryAcquire(charge) {
		h.whole = charge
	} else if spare.CompareAndSwap(false, true) {
		h.spare = spare
	}
	return h.whole > 0 || h.spare != nil
}

// grow takes memory for want of n bytes, or for all where it cannot have that much as a part. It returns for how many.
func (h *held) grow(ctx context.Context, want, n int) (int, error) {
	if want < n {
		if ok, err := h.takePart(ctx, int64(want)); ok || err != nil {
			return want, err
		}
	}
	charge := wholeCharge(n)
	if err := h.room.whole.Acquire(ctx, charge); err != nil {
		return 0, err
	}
	h.whole = charge
	h.dropPart()
	return n, nil
}

// takePart takes a part of so many bytes. It waits for the first one only.
func (h *held) takePart(ctx context.Context, bytes int64) (ok bool, err error) {
	if h.part > 0 {
		ok = h.room.parts.TryAcquire(bytes - h.part)
	} else {
		err = h.room.parts.Acquire(ctx, bytes)
		ok = err == nil
	}
	if ok {
		h.part = bytes
	}
	return ok, err
}

// wholeCharge is what a frame of n bytes counts for. Its buffer counts, where that may have memory from before; a small one counts double.
func wholeCharge(n int) int64 {
	if class := smallClass(n); class < len(smalls) {
		return 2 << (class + minClass)
	}
	if size := memory.SizeFor(n); size <= memory.LargestKept {
		return int64(size)
	}
	return int64(n)
}

func (h *held) dropPart() {
	if h.part > 0 {
		h.room.parts.Release(h.part)
		h.part = 0
	}
}

// free gives all of it back.
func (h *held) free() {
	h.dropPart()
	if h.spare != nil {
		h.spare.Store(false)
		h.spare = nil
	}
	if h.whole > 0 {
		h.room.whole.Release(h.whole)
		h.whole = 0
	}
}
