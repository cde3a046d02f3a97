package pace

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Entities paces one worker's entities of a lifecycle. A Pacer's schedule begins them, and a heap holds their next steps.
//
// An entity has at most one record in flight (A5). That orders its records within a topic and across topics, whichever
// client sends them and however often it retries. A step that is due before its predecessor's response is parked, and the
// response releases it.
type Entities struct {
	steps []*plan.Step
	seeds *rand.PCG
	heap  timerHeap
	ready []*Entity // released, in the order of their responses

	parked      int // includes those in released
	mu          sync.Mutex
	released    []*Entity // guarded by mu
	hasReleased atomic.Bool

	started, finished, abandoned atomic.Int64
}

// NewEntities returns a worker without entities. The seed and the worker's number determine their paths and delays.
func NewEntities(steps []*plan.Step, seed uint64, worker int) *Entities {
	return &Entities{steps: steps, seeds: rand.NewPCG(seed, 0x94d049bb133111eb^uint64(worker))}
}

// Counts returns how many entities sent their first step, how many had their last step acknowledged, and how many
// stopped at a step that was dropped or not acknowledged. It is safe for concurrent use.
func (w *Entities) Counts() (started, finished, abandoned int64) {
	finished, abandoned = w.finished.Load(), w.abandoned.Load()
	return w.started.Load(), finished, abandoned
}

// Entity is an entity that has begun.
type Entity struct {
	// Fields belongs to the StepSink.
	Fields []byte

	owner   *Entities
	random  uint64        // state of SplitMix64
	planned time.Duration // of the next step
	ackedAt time.Duration // of the previous step; valid in state acked
	step    int32         // the next one, or plan.End
	state   atomic.Int32
}

// The states of an entity's latest record.
const (
	acked int32 = iota
	inFlight
	awaited // in flight, and the next step is parked
	failed
)

// Random returns the entity's next random number. Only the goroutine of Run may call it.
func (e *Entity) Random() uint64 {
	e.random += 0x9e3779b97f4a7c15
	x := (e.random ^ e.random>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (e *Entity) uniform() float64 { return float64(e.Random()>>11) / (1 << 53) }

// Acked reports that the entity's record was acknowledged. Any goroutine may call it.
func (e *Entity) Acked(now time.Duration) {
	if e.step == plan.End {
		e.owner.finished.Add(1)
	}
	e.ackedAt = now
	e.resolve(acked)
}

// Failed reports that the entity's record was rejected or has an unknown outcome. The entity sends nothing more, because
// its next step could be stored without this one, or before it. Any goroutine may call it.
func (e *Entity) Failed() {
	e.owner.abandoned.Add(1)
	e.resolve(failed)
}

func (e *Entity) resolve(state int32) {
	if e.state.Swap(state) != awaited {
		return
	}
	w := e.owner
	w.mu.Lock()
	defer w.mu.Unlock()
	w.released = append(w.released, e)
	w.hasReleased.Store(true)
}

// StepSink receives the records of a lifecycle. It is like a Sink, for the step with the given index. It must call Acked
// or Failed once on the Dispatch.Entity of each record that it is sent.
type StepSink interface {
	Acquire(step int) bool
	Send(step int, d Dispatch)
	Drop(step int, intended time.Duration)
}

// Run is like Pacer.Run, but each record of p's schedule begins an entity. It sends the steps that are planned before
// end. The other entities stay open, and a further Run continues them, unless its clock begins at 0 again. No record may be
// in flight then, and the counts also begin again.
func (w *Entities) Run(ctx context.Context, p *Pacer, end time.Duration, sink StepSink) (c Counts) {
	if p.Begin == 0 {
		w.reset()
	}
	slice, late := cmp.Or(p.Slice, DefaultSlice), cmp.Or(p.LateLimit, DefaultLateLimit)
	backpressured := false
	for ctx.Err() == nil {
		if p.End != nil && p.End.Load() > 0 {
			end = min(end, time.Duration(p.End.Load()))
		}
		now := p.Clock.Now()
		past := p.Deadline > 0 && now >= p.Deadline
		e, due, from := w.peek(p, min(now, end-1))
		switch {
		case due >= end && (w.parked == 0 || now-end > late || past):
			return c
		case due >= end || due > now:
			backpressured = false
			wait := max(due-now, slice)
			if w.parked > 0 || due >= end {
				wait = slice
			}
			_ = p.Clock.Sleep(ctx, wait) // the loop's condition notices cancellation
			continue
		}

		// The wait for a predecessor counts as latency, but is not the generator's lag, and is no reason to drop a step.
		step, sendable := 0, due
		if e != nil {
			step, sendable = int(e.step), max(due, e.ackedAt)
		}
		if now-sendable > late || past {
			w.pop(p, from)
			sink.Drop(step, due)
			c.Offered, c.Dropped = c.Offered+1, c.Dropped+1
			if step > 0 {
				w.abandoned.Add(1)
			}
			continue
		}
		if !sink.Acquire(step) {
			backpressured = true
			_ = p.Clock.Sleep(ctx, slice)
			continue
		}

		e = w.pop(p, from)
		w.advance(e, due)
		sink.Send(step, Dispatch{Intended: due, Now: max(now, sendable), Backpressured: backpressured || sendable > due, Entity: e})
		c.Offered, c.Sent = c.Offered+1, c.Sent+1
		if backpressured {
			c.Backpressured++
		}
	}
	return c
}

// reset forgets all entities.
func (w *Entities) reset() {
	w.collectReleased()
	w.heap, w.ready, w.parked = nil, nil, 0
	w.started.Store(0)
	w.finished.Store(0)
	w.abandoned.Store(0)
}

// source is where the next record waits.
type source int

const (
	fromSchedule source = iota
	fromHeap
	fromReady
)

// peek returns the next record's entity, which is nil for a new one, and its planned time. If that is not after now, the
// record's predecessor is acknowledged.
func (w *Entities) peek(p *Pacer, now time.Duration) (*Entity, time.Duration, source) {
	if w.hasReleased.Load() {
		w.collectReleased()
	}
	if len(w.ready) > 0 {
		return w.ready[0], w.ready[0].planned, fromReady
	}
	for len(w.heap) > 0 && w.heap[0].due <= now {
		e := w.heap[0].entity
		if e.state.CompareAndSwap(inFlight, awaited) {
			w.parked++
		} else if e.state.Load() == acked {
			break
		}
		w.heap.pop()
	}
	begins := time.Duration(math.MaxInt64)
	if due, ok := p.Schedule.Peek(); ok {
		begins = p.Begin + due
	}
	if len(w.heap) > 0 && w.heap[0].due <= begins {
		return w.heap[0].entity, w.heap[0].due, fromHeap
	}
	return nil, begins, fromSchedule
}

func (w *Entities) collectReleased() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.released {
		if e.state.Load() == acked {
			w.ready = append(w.ready, e)
		}
	}
	w.parked -= len(w.released)
	clear(w.released)
	w.released = w.released[:0]
	w.hasReleased.Store(false)
}

// pop removes the record that peek returned, and returns its entity.
func (w *Entities) pop(p *Pacer, from source) (e *Entity) {
	switch from {
	case fromSchedule:
		p.Schedule.Pop()
		return &Entity{owner: w, random: w.seeds.Uint64()}
	case fromHeap:
		return w.heap.pop()
	}
	e, w.ready[0] = w.ready[0], nil
	w.ready = w.ready[1:]
	return e
}

// advance plans the successor of the step that the entity is about to send.
func (w *Entities) advance(e *Entity, planned time.Duration) {
	if e.step == 0 {
		w.started.Add(1)
	}
	e.state.Store(inFlight)
	e.step = int32(w.steps[e.step].Choose(e.uniform()))
	if e.step != plan.End {
		e.planned = planned + w.steps[e.step].After.Quantile(e.uniform())
		w.heap.push(timer{e.planned, e})
	}
}
