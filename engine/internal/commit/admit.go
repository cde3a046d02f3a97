package commit

// Smaller batches may fill the queue further than larger ones (queueLimit), and a flush may free less than a large batch
// needs. A steady load could thus keep a large batch out forever. So the batch that has waited longest is admitted,
// even beyond QueueBytes, once flushes have freed twice its size. The other half keeps the smaller batches moving.

// waiters are the calls of Admit that wait for space. Committer.mu guards it.
type waiters struct {
	tickets uint64
	oldest  *waiter // may be nil; each waiter claims it again whenever it wakes
	freed   int64   // by flushes since the last reservation, while there was a waiter
}

type waiter struct {
	ticket   uint64
	bytes    int64
	reserved bool // Committer.queued includes bytes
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
// Error: that of canceled.
func (c *Committer) awaitSpace(n int, canceled func() error) (err error) {
	c.waiting.tickets++
	w := &waiter{ticket: c.waiting.tickets, bytes: int64(n)}
	for !w.reserved && !c.fits(n) && c.state() == nil {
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
	if w.reserved {
		c.queued -= w.bytes // the caller adds them again before it unlocks
	}
	return err
}

// reserveForOldest is called when a flush has freed space. The caller holds mu, and wakes the waiters.
func (c *Committer) reserveForOldest(freed int64) {
	x := &c.waiting
	if x.oldest == nil {
		return
	}
	if x.freed += freed; x.freed >= 2*x.oldest.bytes {
		c.queued += x.oldest.bytes
		x.oldest.reserved, x.oldest, x.freed = true, nil, 0
	}
}
