package txn

import (
	"errors"
	"sync"
	"time"
)

// run delivers the completions in the inbox to their state machines until the Coordinator closes.
func (c *Coordinator) run() {
	for {
		select {
		case <-c.inbox.wake:
			for _, p := range c.inbox.take() {
				c.step(p.entry, c.inspect(p), 0, nil)
			}
		case <-c.ctx.Done():
			return
		}
	}
}

// inspect logs a failed completion and converts a fenced marker to a success.
func (c *Coordinator) inspect(p completion) Event {
	switch ev := p.event.(type) {
	case MarkerWritten:
		switch {
		case errors.Is(ev.Err, ErrMarkerFenced):
			ev.Err = nil // a later epoch has already ended the transaction in that partition
		case ev.Err != nil:
			c.warn("failed to write transaction marker; retrying",
				"transactionalId", p.entry.id, "topic", ev.Partition.Topic, "partition", ev.Partition.Partition, "err", ev.Err)
		}
		return ev
	case Written:
		if ev.Err != nil {
			c.warn("failed to write transaction state; the producer will retry", "transactionalId", p.entry.id, "lost",
				ev.Lost, "err", ev.Err)
		}
	}
	return p.event
}

// warning is the rate-limiting state of one log message.
type warning struct {
	loggedAt time.Time
	count    int // occurrences since loggedAt
}

// warn logs a message at most once a minute, because one fault can affect every open transaction. Only run may call it.
func (c *Coordinator) warn(msg string, args ...any) {
	last := c.warnings[msg]
	last.count++
	if now := time.Now(); now.Sub(last.loggedAt) >= time.Minute {
		c.opts.Logger.Warn(msg, append(args, "times", last.count)...)
		last = warning{loggedAt: now}
	}
	c.warnings[msg] = last
}

// inbox queues completions for run. The number of effects in flight bounds its size.
type inbox struct {
	wake chan struct{}

	mu    sync.Mutex
	posts []completion
}

type completion struct {
	entry *entry
	event Event
}

// post does not block.
func (b *inbox) post(e *entry, ev Event) {
	b.mu.Lock()
	b.posts = append(b.posts, completion{e, ev})
	b.mu.Unlock()
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

func (b *inbox) take() []completion {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.posts
	b.posts = nil
	return all
}
