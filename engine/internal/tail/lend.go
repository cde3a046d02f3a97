package tail

import (
	"slices"
	"sync/atomic"
)

// A reader may lend pinned bytes to the kernel, which then sends them without a copy. Nothing proves that the kernel is
// done with them: even acknowledged bytes may still be queued on a local peer's socket. So a chunk that was lent gives
// up its pages before it is reused, and the kernel frees them when it can. New pages cost about as much as one copy, so
// only chunks with several readers are lent. Four readers gain nothing yet, and twelve save 7 % of the broker's CPU time.
//
// A socket that refers to one byte keeps a whole huge page, which would then take memory beside its replacement. So a
// loan pins its chunk until the reader expects the socket to be done, and at most half of the chunks are on loan (T6).
type loan struct {
	filled  atomic.Int64 // bytes stored in the chunk
	offered atomic.Int64 // bytes that readers wanted to lend
	lent    atomic.Bool
	open    int // loans that have not ended; guarded by Cache.loanMu
}

// AllowLending enables Pinned.Lend. replacePages must unmap the pages of a chunk without changing them. Call it before
// anything else.
func (c *Cache) AllowLending(replacePages func(mem []byte) error) { c.replacePages = replacePages }

// Lend returns nil if the caller must copy the bytes. Otherwise they will never change, even after Release (T5), and the
// caller must call end once.
func (p *Pinned) Lend() (end func()) {
	// Buffers without a chunk are not in a Cache, so nothing keeps them from changing.
	if len(p.chunks) < len(p.Bufs) {
		return nil
	}

	// Lending pays only for a chunk with several readers, which shows when readers have offered more bytes than it
	// holds. A chunk that was lent before needs new pages anyway.
	worthwhile := false
	for i, ch := range p.chunks {
		if ch.cache.replacePages == nil {
			return nil
		}
		repeated := ch.loan.offered.Add(int64(len(p.Bufs[i]))) > ch.loan.filled.Load()
		worthwhile = worthwhile || repeated || ch.loan.lent.Load()
	}
	if !worthwhile {
		return nil
	}

	chunks := slices.Compact(slices.Clone(p.chunks))
	for i, ch := range chunks {
		if !ch.beginLoan() {
			endLoans(chunks[:i])
			return nil
		}
	}

	for _, ch := range chunks {
		ch.loan.lent.Store(true)
	}
	return func() { endLoans(chunks) }
}

// beginLoan pins a pinned chunk once more, unless too many others are on loan.
func (ch *Chunk) beginLoan() bool {
	c := ch.cache
	c.loanMu.Lock()
	defer c.loanMu.Unlock()
	if ch.loan.open == 0 {
		if c.onLoan >= len(c.chunks)/2 {
			return false
		}
		c.onLoan++
	}
	ch.loan.open++
	ch.pins.Add(1)
	return true
}

func endLoans(chunks []*Chunk) {
	for _, ch := range chunks {
		c := ch.cache
		c.loanMu.Lock()
		ch.loan.open--
		if ch.loan.open == 0 {
			c.onLoan--
		}
		c.loanMu.Unlock()
		ch.unpin()
	}
}

// reclaim replaces the lent pages of a chunk that no reader can reach. It returns false if the chunk must not be reused.
func (ch *Chunk) reclaim() bool {
	if ch.loan.lent.Load() && ch.cache.replacePages(ch.mem) != nil {
		return false
	}
	ch.loan.lent.Store(false)
	ch.loan.offered.Store(0)
	return true
}
