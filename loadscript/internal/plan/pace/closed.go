package pace

import (
	"context"
	"sync/atomic"
	"time"
)

// Closed is a closed load model: at most Clients records are in flight, and each response, after the think time,
// releases the next. A slow system therefore gets less load, and its worst moments are under-represented (coordinated
// omission). Latency can count only from the actual send, so Intended equals Now.
//
//	Send --> client --> broker --> Responses.Add --> (Think) --> Send
//
// With Think = 0 it runs at full speed with a fixed number of records in flight.
type Closed struct {
	Clock   Clock
	Clients int           // limit on records in flight; must be positive
	Think   time.Duration // delay between a response and the next record
	Until   time.Duration // end time; 0 for none
	Records int64         // total to send; 0 for no limit

	// Throttle limits the mean rate since the start, in records per second, unless it is 0.
	Throttle float64
}

// Sender sends the records of a Closed. All calls come from the goroutine that calls Run.
type Sender interface {
	// Send passes the record to the client. Every Send must lead to one Responses.Add.
	Send(Dispatch)
	// Idle signals that all clients are waiting.
	Idle()
}

// Responses counts completed records for one Closed. Any goroutine may call Add.
type Responses struct {
	n      atomic.Int64
	asleep atomic.Bool
	wake   chan struct{}
}

// NewResponses returns a counter at zero.
func NewResponses() *Responses { return &Responses{wake: make(chan struct{}, 1)} }

// Add records that a record has an outcome, successful or not. It never blocks.
func (a *Responses) Add() {
	a.n.Add(1)
	if a.asleep.Load() && a.asleep.CompareAndSwap(true, false) {
		a.wake <- struct{}{} // cannot block: only the goroutine that cleared asleep sends, and await receives
	}
}

// await waits for a response, for d, or until ctx ends.
func (a *Responses) await(ctx context.Context, d time.Duration) {
	a.asleep.Store(true)
	if a.n.Load() == 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-a.wake:
			return
		case <-t.C:
		case <-ctx.Done():
		}
	}
	if !a.asleep.CompareAndSwap(true, false) {
		<-a.wake
	}
}

// ready is a group of clients whose think time ends together.
type ready struct {
	at time.Duration
	n  int
}

// forever is the timeout when only a response or ctx can end the wait.
const forever = time.Hour

// Run sends records until it reaches Until or Records, or ctx ends.
func (c *Closed) Run(ctx context.Context, sink Sender, responses *Responses) Counts {
	var counts Counts
	free, begin := c.Clients, c.Clock.Now()
	var thinking []ready // in time order, because the think time is constant
	for ctx.Err() == nil {
		now := c.Clock.Now()
		if n := int(responses.n.Swap(0)); c.Think == 0 {
			free += n
		} else if n > 0 {
			thinking = append(thinking, ready{now + c.Think, n})
		}
		for len(thinking) > 0 && thinking[0].at <= now {
			free += thinking[0].n
			thinking = thinking[1:]
		}
		if c.Until > 0 && now >= c.Until {
			break
		}
		if free == 0 {
			sink.Idle()
			wait := forever
			if c.Until > 0 {
				wait = c.Until - now
			}
			if len(thinking) > 0 {
				wait = min(wait, thinking[0].at-now)
			}
			responses.await(ctx, wait)
			continue
		}
		for burst := min(free, maxBurst); burst > 0 && ctx.Err() == nil; burst-- {
			if c.Records > 0 && counts.Sent == c.Records {
				return counts
			}
			now = c.Clock.Now()
			if c.Until > 0 && now >= c.Until {
				return counts
			}
			if early := begin + c.earliest(counts.Sent) - now; early > 0 {
				sink.Idle()
				_ = c.Clock.Sleep(ctx, max(early, throttleSlice)) // the outer loop notices cancellation
				break
			}
			sink.Send(Dispatch{Index: counts.Sent, Intended: now, Now: now})
			counts.Offered, counts.Sent, free = counts.Offered+1, counts.Sent+1, free-1
		}
	}
	return counts
}

// throttleSlice is the throttle's shortest sleep. Its bursts become the batches of a producer without a linger.
// kafka-producer-perf-test sends a burst every 2 ms, but its client splits some of them.
const throttleSlice = 1500 * time.Microsecond

// earliest returns how long after the start the throttle allows record n.
func (c *Closed) earliest(n int64) time.Duration {
	if c.Throttle == 0 {
		return 0
	}
	return time.Duration(float64(n) / c.Throttle * float64(time.Second))
}

// maxBurst is how many records Run sends before it checks for responses again.
const maxBurst = 256
