package tail

import "sync/atomic"

// A reader may lend pinned bytes to the kernel, which then sends them without a copy. Nothing says when the kernel is
// done with them: even acknowledged bytes may still be queued on a local peer's socket. So a chunk that was lent gives
// up its pages before it is reused, and the kernel frees them when it can. New pages cost about as much as one copy, so
// only chunks with several readers are lent.
type loan struct {
	filled  atomic.Int64 // bytes of the chunk
	offered atomic.Int64 // bytes that readers wanted to lend
	lent    atomic.Bool
}

// AllowLending enables Pinned.Lend. replacePages must unmap the pages of a chunk without changing them. Call it before
// anything else.
func (c *Cache) AllowLending(replacePages func(mem []byte) error) { c.replacePages = replacePages }

// Lend reports whether the bytes will never change, even after Release (T5). If not, the caller must copy them.
func (p *Pinned) Lend() bool {
	if len(p.chunks) < len(p.Bufs) { // they are not in a Cache
		return false
	}
	worthwhile := false
	for i, ch := range p.chunks {
		if ch.cache.replacePages == nil {
			return false
		}
		repeated := ch.loan.offered.Add(int64(len(p.Bufs[i]))) > ch.loan.filled.Load()
		worthwhile = worthwhile || repeated || ch.loan.lent.Load()
	}
	for _, ch := range p.chunks {
		if worthwhile {
			ch.loan.lent.Store(true)
		}
	}
	return worthwhile
}

// reclaim ends the loan of a chunk that no reader can reach. It returns false if the chunk must not be reused.
func (ch *Chunk) reclaim() bool {
	if ch.loan.lent.Load() && ch.cache.replacePages(ch.mem) != nil {
		return false
	}
	ch.loan.lent.Store(false)
	ch.loan.offered.Store(0)
	return true
}
