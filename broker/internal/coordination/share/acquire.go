package share

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Limits of one fetch in one partition. Scattered redeliveries take a span each, without the bytes between them.
const (
	maxSpans = 8
	maxReads = 64 // including those that find only markers and aborted records
)

// acquire locks records for a fetch, and adds them to out. It returns an error only if it acquired nothing.
func (p *sharePartition) acquire(ctx context.Context, f *fetch, gate *Commit, out *Result) (err error) {
	_, upper := p.log.ends(f.settings.Share)
	work, ordered, renewal := p.prepare(f, gate, upper)
	if !work { // the common case of a long poll needs no turn
		return nil
	}
	if !slices.Contains(f.toNotify, p) {
		f.toNotify = append(f.toNotify, p)
	}
	if !f.awaitLease(ctx, renewal) {
		return nil
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return nil
	}
	var scanErr error // the records that are already scanned can be delivered nevertheless
	from, more, scans := batch.Offset(0), true, maxReads
	for n := 0; more && n < maxReads && len(out.Spans) < maxSpans && err == nil; n++ {
		if ordered && scanErr == nil {
			scans, scanErr = p.scan(ctx, f, window.Range{First: from, Next: upper}, scans)
		}
		want := p.candidate(f, gate, from, upper)
		if want.Len() == 0 {
			break
		}
		from, more, err = p.acquireRange(ctx, f, want, upper, out)
		if errors.Is(err, engine.ErrOffsetOutOfRange) && want.First < p.log.start() { // deleted meanwhile
			from, more, err = want.First, true, nil
		}
	}
	if len(out.Acquired) > 0 {
		return nil
	}
	return cmp.Or(err, scanErr)
}

// prepare applies the group's settings and the log's bounds to the window, and reports whether the fetch has work to do.
// If so, it may acquire once renewal has succeeded.
func (p *sharePartition) prepare(f *fetch, gate *Commit, upper batch.Offset) (work, ordered bool, renewal *Commit) {
	logStart := p.log.start()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.usable(gate) {
		return false, false, nil
	}
	p.w.Configure(&f.settings.policy)
	p.w.Trim(logStart)
	if f.settings.Delay > 0 {
		p.w.Saw(upper, time.Now())
	}
	if _, work = p.w.Next(upper, &f.settings.policy); work && !p.w.Ordered() { // the Save of the locks proves more than a lease
		renewal = p.renewLease()
	}
	return work, p.w.Ordered(), renewal
}

// candidate returns the lowest range in [from, upper) that the fetch could acquire.
func (p *sharePartition) candidate(f *fetch, gate *Commit, from, upper batch.Offset) window.Range {
	logStart := p.log.start()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.usable(gate) {
		return window.Range{}
	}
	p.w.Trim(logStart)
	return p.w.Candidate(from, upper, &f.settings.policy)
}

// end returns the offset from which the window has delivered nothing.
func (p *sharePartition) end() batch.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.w.End()
}

// acquireRange reads the beginning of want and acquires from it. It returns where the read ended, and whether the fetch
// may continue there. The caller holds the turn.
func (p *sharePartition) acquireRange(ctx context.Context, f *fetch, want window.Range, upper batch.Offset,
	out *Result) (next batch.Offset, more bool, err error) {
	c, cached, err := p.read(ctx, f, want, upper)
	if err != nil {
		return 0, false, err
	}
	before, earlier, batches := f.claim.Records, len(out.Acquired), c.batches
	if f.claim.Exact || want.First < p.end() { // otherwise the client gets whole batches, and reports their gaps
		batches = p.withoutGaps(&c, cached)
	}
	if c.Size() <= f.bytes || !f.acquired { // the first batch is sent whatever its size (KIP-74)
		_ = p.change(&f.settings, func(w *window.Window) error { // it may have been dropped
			// Nothing would release the locks of a closed session. And a successor may deliver as soon as the role has
			// changed, before watch has dropped p.
			if !f.session.closed.Load() && p.log.leads() {
				out.Acquired, more = w.Acquire(out.Acquired, &f.claim, c.Range, batches, time.Now(), &f.settings.policy)
			}
			if w.Ordered() && f.claim.Records < before {
				out.locks = p.saveLocks(&f.settings)
			}
			return nil
		})
	}
	if f.claim.Records == before {
		c.Release()
		return c.Range.Next, more, nil
	}
	if cached != nil {
		c.Span = cached.excerpt(out.Acquired[max(earlier-1, 0):]) // the last of the earlier ones may have grown
	}
	out.Spans, f.bytes, f.acquired = append(out.Spans, c.Span), f.bytes-c.Size(), true
	p.log.Traffic.Sent(c.Size())
	return c.Range.Next, more && f.bytes > 0, nil
}

// read reads the beginning of want. If it returns a cached batch, the chunk covers that batch and has no span yet. The
// caller holds the turn.
func (p *sharePartition) read(ctx context.Context, f *fetch, want window.Range, upper batch.Offset) (chunk, *cachedBatch, error) {
	cached := p.cached.find(want.First, f.settings.ReadCommitted)
	if !f.takesExcerpt(cached) {
		wanted := min(want.Len(), f.claim.Records)
		if wanted < p.batchLen { // a read that ends within the first batch would find nothing
			wanted = 1
		}
		want.Next = want.First + batch.Offset(wanted)
		c, err := p.log.read(ctx, f.waker(), want, upper, f.bytes, f.settings.ReadCommitted, p.batches)
		if err != nil {
			return chunk{}, nil, err
		}
		p.batches = c.batches
		if len(c.batches) > 0 {
			p.batchLen = c.batches[len(c.batches)-1].Len()
		}
		if cached = p.cache(f, &c); !f.takesExcerpt(cached) {
			return c, nil, nil
		}
		c.Release()
	}
	p.batches = append(p.batches[:0], cached.Batch)
	return chunk{Range: window.Range{First: want.First, Next: cached.Next}, batches: p.batches}, cached, nil
}
