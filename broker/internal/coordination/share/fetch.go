package share

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
)

// FetchOptions describe a fetch.
type FetchOptions struct {
	MaxRecords, BatchSize int
	Exact                 bool // record-limit mode (KIP-1206)
	MaxBytes              int
	Deadline              time.Time           // of the long poll
	Stop, GiveWay         <-chan struct{}     // either ends the long poll early; may be nil
	Worked                func(time.Duration) // is told the duration of each attempt; may be nil
	// Resolve returns a partition of the session, or why the client cannot read it here. It is called before every
	// attempt, so that a change of ACLs or leadership takes effect during the long poll.
	Resolve func(TopicPartition) (Source, error)
}

// Result is what a fetch has for one partition.
type Result struct {
	TopicPartition
	Acquired []window.Delivery
	Spans    []engine.Span // the batches that hold them; the caller must release them
	Err      error

	locks unsavedLocks // zero unless the window is ordered
}

// Release releases the spans.
func (r *Result) Release() {
	for i := range r.Spans {
		r.Spans[i].Release()
	}
}

// fetch is a Fetch in progress.
type fetch struct {
	FetchOptions
	session  *Session
	settings settings
	claim    window.Fetch
	bytes    int  // that the response still has room for
	acquired bool // anything
	newError bool // a partition has failed that had not in the previous response
	results  []Result
	idle     []attachment      // the partitions that had nothing in the last attempt
	toNotify []*sharePartition // those that woke the fetch, or that it read from

	waiter      *waiter   // created on first use
	renewBy     time.Time // until when the last attempt waits for leases; zero if it has not waited
	downloading bool      // in the last attempt a partition waited for tiered storage
}

func (f *fetch) waker() *waiter {
	if f.waiter == nil {
		f.waiter = &waiter{make(chan struct{}, 1)}
	}
	return f.waiter
}

// Wake implements tier.Waker.
func (w *waiter) Wake() {
	signal(w.c)
}

type attachment struct {
	p    *sharePartition
	gate *Commit
}

// repeatedErrorDelay delays a response whose only errors the client has already seen, so that it does not spin.
const repeatedErrorDelay = 100 * time.Millisecond

// Fetch acquires records from the session's partitions. It returns as soon as it has any, or at the deadline. The
// results are for the partitions that have records or an error, or are new in the session.
func (r Request) Fetch(ctx context.Context, o FetchOptions) []Result {
	f := fetch{FetchOptions: o, session: r.Session, bytes: o.MaxBytes,
		claim: window.Fetch{Owner: r.owner, Records: int64(o.MaxRecords), Exact: o.Exact, BatchSize: int64(o.BatchSize)}}
	if s := r.m.o.Settings(r.id.Group); s.MaxRecords > 0 {
		f.claim.Records, f.claim.Exact = min(f.claim.Records, int64(s.MaxRecords)), true
	} else if s.Ordered {
		f.claim.Exact = true
	}
	r.mu.Lock()
	entries, first := r.active, r.first
	r.first = (first + 1) % max(len(entries), 1) // so that full partitions do not starve the others
	r.mu.Unlock()

	for began := time.Now(); ctx.Err() == nil; {
		attempted := time.Now()
		f.attempt(ctx, entries, first)
		f.passOn()
		if o.Worked != nil {
			o.Worked(time.Since(attempted))
		}
		if len(f.results) > 0 && f.Deadline.Sub(began) > repeatedErrorDelay {
			f.Deadline = began.Add(repeatedErrorDelay)
		}
		left := time.Until(f.Deadline)
		if f.acquired || f.newError || left <= 0 || o.MaxRecords <= 0 || len(entries) == 0 {
			break
		}
		if !f.wait(ctx, f.waker(), left, r.superseded) {
			break
		}
	}
	f.passOn()
	f.awaitLocks(ctx)
	return f.report(entries)
}

// attempt tries each partition once, starting with entries[first].
func (f *fetch) attempt(ctx context.Context, entries []*entry, first int) {
	f.settings, f.results, f.idle = f.session.m.settings(f.session.id.Group), f.results[:0], f.idle[:0]
	f.downloading, f.renewBy = false, time.Time{}
	for i := range entries {
		if f.acquired && (f.claim.Records <= 0 || f.bytes <= 0) {
			return
		}
		e := entries[(first+i)%len(entries)]
		out := Result{TopicPartition: e.TopicPartition}
		from, err := f.Resolve(e.TopicPartition)
		var at attachment
		if err == nil {
			at, err = f.session.attach(e, from)
		}
		if at.p != nil && f.claim.Records > 0 {
			err = at.p.acquire(ctx, f, at.gate, &out)
		}
		if errors.Is(err, tier.ErrPending) { // not idle: the partition has records, and would wake the fetch at once
			f.downloading = true
		} else {
			out.Err = err
			if err != nil || len(out.Acquired) > 0 {
				f.results = append(f.results, out)
				f.newError = f.newError || err != nil && !f.session.hasFailed(e)
			} else if at.p != nil {
				f.idle = append(f.idle, at)
			}
		}
	}
}

// passOn lets the partitions wake their next fetch, if this one left them something.
func (f *fetch) passOn() {
	for _, p := range f.toNotify {
		p.notify(&f.settings)
	}
	f.toNotify = f.toNotify[:0]
}

// wait parks the fetch at its idle partitions, and reports whether to try again.
func (f *fetch) wait(ctx context.Context, w *waiter, left time.Duration, superseded <-chan struct{}) (again bool) {
	for _, at := range f.idle {
		at.p.park(w, at.gate, &f.settings)
	}
	retry := f.downloading && left > tier.RetryInterval
	if retry {
		left = tier.RetryInterval
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-w.c:
		again = true
	case <-timer.C:
		again = retry
	case <-superseded:
	case <-f.Stop:
	case <-f.GiveWay:
	case <-ctx.Done():
	}
	for _, at := range f.idle {
		if at.p.unpark(w) {
			f.toNotify = append(f.toNotify, at.p)
		}
	}
	return again
}

// report completes the results, and records in the session what the client has seen.
func (f *fetch) report(entries []*entry) []Result {
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		e.failed = false
	}
	for _, out := range f.results {
		if e := s.entries[out.TopicPartition]; e != nil {
			e.reported, e.failed = true, out.Err != nil
		}
	}
	for _, e := range entries {
		if !e.reported && s.entries[e.TopicPartition] == e {
			e.reported, f.results = true, append(f.results, Result{TopicPartition: e.TopicPartition})
		}
	}
	return f.results
}

func (s *Session) hasFailed(e *entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return e.failed
}

// attach returns the share partition of an entry, or none if a later request has removed the entry.
func (s *Session) attach(e *entry, from Source) (_ attachment, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !e.active || s.closed.Load() {
		return attachment{}, nil
	}
	if !e.attached || e.p.dropped() || !e.p.log.serves(from) {
		e.p, e.gate, err = s.m.attach(s.key(e.TopicPartition), from)
		e.attached = err == nil
	}
	return attachment{e.p, e.gate}, err
}
