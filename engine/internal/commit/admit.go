package commit

// Smaller batches may fill the queue further than larger ones (queueLimit), and a flush may free less than a large batch
// needs. A steady load could thus keep a large batch out forever. So the batch that has waited longest is admitted,
// even beyond QueueBytes, once flushes have freed twice its size. The other half keeps the smaller batches moving.

// waiters are the calls of Admit that wait for space. Committer.mu guards it.
type waiters struct {
	// tickets numbers the waiters in the order of their arrival.
	tickets uint64
	// oldest is the waiter with the lowest ticket. It may be nil, because a waiter claims it only before each wait.
	oldest *waiter
	// freed counts the bytes that flushes have freed since the last reservation, while oldest was set.
	freed int64
}

type waiter struct {
	ticket   uint64
	bytes    int64
	reserved bool // Committer.queued already includes bytes
}

// fits reports whether the queue has space for a batch of n bytes. The caller holds mu.
func (c *Committer) fits(n int) bool {
	if !c.logged() && n >= LargeBatch && c.large >= unloggedLargeBytes {
		return false
	}
	return c.queued == 0 || c.queued+int64(n) <= queueLimit(c.o.QueueBytes, n)
}

// largeBytes returns what a batch of n bytes adds to Committer.large.
func largeBytes(n int) int64 {
	if n < LargeBatch {
		return 0
	}
	return int64(n)
}

// awaitSpace returns when the caller may add n bytes to the queue, or the Committer has stopped. The caller holds mu.
// It returns an error only if canceled does.
func (c *Committer) awaitSpace(n int, canceled func() error) (err error) {
	c.waiting.tickets++
	w := &waiter{ticket: c.waiting.tickets, bytes: int64(n)}
	for !w.reserved && !c.fits(n) && c.stopErr() == nil {
		if err = canceled(); err != nil {
			break
		}
		if c.waiting.oldest == nil || w.ticket < c.waiting.oldest.ticket {
			c.waiting.oldest = w
		}
		c.space.Wait()
	}

	if c.waiting.oldest == w {
		c.waiting.oldest = nil
	}

	// The caller adds the bytes to the queue before it unlocks, so a reservation must not count as well.
	if w.reserved {
		c.queued -= w.bytes
	}
	return err
}

// reserveForOldest reserves space for the oldest waiter once flushes have freed twice its size. The caller holds mu,
// and wakes the waiters afterwards.
func (c *Committer) reserveForOldest(freed int64) {
	x := &c.waiting
	if x.oldest == nil {
		return
	}
	x.freed += freed
	if x.freed >= 2*x.oldest.bytes {
		c.queued += x.oldest.bytes
		x.oldest.reserved = true
		x.oldest = nil
		x.freed = 0
	}
}
