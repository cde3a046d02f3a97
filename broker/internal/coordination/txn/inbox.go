package txn

import (
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglimit"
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
	logged loglimit.Interval
	count  int // occurrences since the last line
}

// warn logs a message at most once a minute, because one fault can affect every open transaction. Only run may call it.
func (c *Coordinator) warn(msg string, args ...any) {
	w := c.warnings[msg]
	if w == nil {
		w = new(warning)
		c.warnings[msg] = w
	}
	w.count++
	if w.logged.Due(time.Now(), time.Minute) {
		c.opts.Logger.Warn(msg, append(args, "times", w.count)...)
		w.count = 0
	}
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
