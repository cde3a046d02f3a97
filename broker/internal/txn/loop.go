package txn

import (
	"container/heap"
	"errors"
	"sync"
	"time"
)

// run is the Coordinator's goroutine. It delivers completions and timer ticks to the state machines.
func (c *Coordinator) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for c.ctx.Err() == nil {
		for _, p := range c.inbox.take() {
			c.step(p.entry, c.inspect(p), 0, nil)
		}
		e, wait := c.clock.next(time.Now())
		if e != nil {
			c.step(e, Tick{}, 0, nil)
			continue
		}
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-c.clock.wake:
		case <-c.inbox.wake:
		case <-c.ctx.Done():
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
			c.warn("failed to write transaction state; the producer will retry", "transactionalId", p.entry.id, "lost", ev.Lost, "err", ev.Err)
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
	nudge(b.wake)
}

func (b *inbox) take() []completion {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.posts
	b.posts = nil
	return all
}

func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// clock knows which entry is to be ticked when. Each is in it at most once.
type clock struct {
	wake chan struct{} // the soonest alarm has changed

	mu  sync.Mutex
	due alarms
}

// alarm is an entry's place in the clock; owned by clock.mu.
type alarm struct {
	at    time.Time
	place int // in due, from 1; 0 is not in it
}

// alarms is a heap, the soonest first.
type alarms []*entry

func (a alarms) Len() int           { return len(a) }
func (a alarms) Less(i, j int) bool { return a[i].alarm.at.Before(a[j].alarm.at) }
func (a alarms) Swap(i, j int) {
	a[i], a[j] = a[j], a[i]
	a[i].alarm.place, a[j].alarm.place = i+1, j+1
}
func (a *alarms) Push(x any) {
	*a = append(*a, x.(*entry))
	x.(*entry).alarm.place = len(*a)
}
func (a *alarms) Pop() any {
	old := *a
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*a = old[:len(old)-1]
	last.alarm.place = 0
	return last
}

// set sets the alarm of an entry, or takes it out. The caller holds the entry's lock, so that the last one to set it is right.
func (c *clock) set(e *entry, at time.Time, on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := e.alarm.place > 0
	switch {
	case !on && in:
		heap.Remove(&c.due, e.alarm.place-1)
	case on && in:
		e.alarm.at = at
		heap.Fix(&c.due, e.alarm.place-1)
	case on:
		e.alarm.at = at
		heap.Push(&c.due, e)
	}
	if on && c.due[0] == e {
		nudge(c.wake)
	}
}

// next takes the soonest entry out if it is due; else it says how long to wait.
func (c *clock) next(now time.Time) (e *entry, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case len(c.due) == 0:
		return nil, time.Hour
	case c.due[0].alarm.at.After(now):
		return nil, min(c.due[0].alarm.at.Sub(now), time.Hour)
	}
	return heap.Pop(&c.due).(*entry), 0
}
