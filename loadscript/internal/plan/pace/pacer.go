package pace

import (
	"context"
	"sync/atomic"
	"time"
)

// Dispatch describes a record at the moment it is passed to the client.
type Dispatch struct {
	Index         int64         // the record's index within the stripe
	Intended      time.Duration // its scheduled time
	Now           time.Duration // the actual time; >= Intended (A3)
	Backpressured bool          // the in-flight limit delayed it or an earlier record of the same backlog
	Entity        *Entity       // nil unless the record is a step of a lifecycle
}

// Sink receives records from a Pacer. All calls come from the goroutine that calls Run.
type Sink interface {
	// Acquire reserves an in-flight slot and reports whether one was free. It never blocks.
	Acquire() bool
	// Send passes the record to the client, after a successful Acquire. It must not block.
	Send(Dispatch)
	// Idle signals that the backlog is empty, so the client may send its open batches.
	Idle()
	// Drop signals that the record will never be sent.
	Drop(index int64, intended time.Duration)
}

// Timetable tells a Pacer when its records are due. Schedule documents the methods.
type Timetable interface {
	Peek() (due time.Duration, ok bool)
	Index() int64
	Pop()
}

// Pacer runs one Schedule against a clock. Zero limits select the defaults.
type Pacer struct {
	Clock     Clock
	Schedule  Timetable
	Begin     time.Duration // the schedule's start on the clock
	Slice     time.Duration // shortest sleep; default half a millisecond
	LateLimit time.Duration // a record later than this is dropped; default 10 s
	Deadline  time.Duration // records unsent at this time are dropped; default none
	End       *atomic.Int64 // once positive, the time at which the schedule ends early; may be nil
}

// Defaults of Pacer.
const (
	DefaultSlice     = 500 * time.Microsecond
	DefaultLateLimit = 10 * time.Second
)

// Counts counts a stripe's records. The JSON names are part of a segment's partial results.
type Counts struct {
	Offered       int64 `json:"Offered"` // sent or dropped
	Sent          int64 `json:"Handed"`
	Dropped       int64 `json:"Dropped"`
	Backpressured int64 `json:"Pressed"` // the part of Sent that waited for the in-flight limit
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Offered += other.Offered
	c.Sent += other.Sent
	c.Dropped += other.Dropped
	c.Backpressured += other.Backpressured
}

// Run sends records until the schedule is exhausted or ctx ends. Records unsent at cancellation count as not offered,
// rather than as dropped.
func (p *Pacer) Run(ctx context.Context, sink Sink) Counts {
	slice, late := p.Slice, p.LateLimit
	if slice <= 0 {
		slice = DefaultSlice
	}
	if late <= 0 {
		late = DefaultLateLimit
	}
	var c Counts
	backpressured := false
	for {
		due, ok := p.Schedule.Peek()
		if !ok {
			return c
		}
		due += p.Begin
		if p.End != nil {
			if end := time.Duration(p.End.Load()); end > 0 && due >= end {
				return c
			}
		}
		now := p.Clock.Now()
		if due > now {
			backpressured = false
			sink.Idle()
			if p.Clock.Sleep(ctx, max(due-now, slice)) != nil {
				return c
			}
			continue
		}
		if ctx.Err() != nil {
			return c
		}
		past := p.Deadline > 0 && now >= p.Deadline
		if now-due > late || past {
			sink.Drop(p.Schedule.Index(), due)
			c.Offered, c.Dropped = c.Offered+1, c.Dropped+1
			p.Schedule.Pop()
			continue
		}
		if !sink.Acquire() {
			backpressured = true
			_ = p.Clock.Sleep(ctx, slice) // the next iteration notices cancellation
			continue
		}
		sink.Send(Dispatch{Index: p.Schedule.Index(), Intended: due, Now: now, Backpressured: backpressured})
		c.Offered, c.Sent = c.Offered+1, c.Sent+1
		if backpressured {
			c.Backpressured++
		}
		p.Schedule.Pop()
	}
}
