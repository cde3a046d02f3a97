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

// Limits of one read for keys. It covers at least one batch.
const (
	scanRecords = 256
	scanBytes   = 1 << 20
)

// Limits of the records that wait for an earlier one with their key.
const (
	// deferFrom keeps the runs, and so each Save, small.
	deferFrom = 500
	// maxBlocked is for one share partition. Even with a run for each, its state fits a record batch of 1 MiB.
	maxBlocked = 1 << 17
	// maxBacklogBytes is for one broker. Beyond it, a share partition has as many blocked records as it may have locks.
	maxBacklogBytes = 64 << 20
)

// scan reads keys from the log until an ordered window has a ready record within a range, or may not look further ahead.
// It looks no further than that, because each key that waits adds to every Save. It returns how many of its reads are
// left. The caller holds the turn.
func (p *sharePartition) scan(ctx context.Context, f *fetch, within window.Range, reads int) (left int, _ error) {
	for ; reads > 0; reads-- {
		want := p.unscanned(f, within)
		if want.Len() == 0 {
			break
		}
		read, batches, err := p.readKeys(ctx, f, want, within.Next)
		if errors.Is(err, engine.ErrOffsetOutOfRange) && want.First < p.log.start() { // the next attempt trims the window
			break
		} else if err != nil {
			return reads, err
		}
		_ = p.change(&f.settings, func(w *window.Window) error { // it may have been dropped
			w.Scan(read, batches, time.Now(), &f.settings.policy)
			return nil
		})
	}
	return reads, nil
}

// logBlocked logs when blocked records begin to keep the window from looking further ahead, and when half of them have left.
func (p *sharePartition) logBlocked(s *settings) {
	p.mu.Lock()
	was, blocker, waiting := p.full, batch.Offset(0), int64(0)
	if p.w != nil {
		blocker, waiting = p.w.Blocker(&s.policy)
		p.full = waiting > 0 || was && p.w.Counts().Blocked > s.policy.MaxBlocked/2
	}
	full := p.full
	p.mu.Unlock()
	switch {
	case full && !was:
		p.m.o.Logger.Warn("too many records wait for their keys, so newer records of all keys wait too",
			p.logArgs("blocking_offset", blocker, "blocked_by_it", waiting, "limit", s.policy.MaxBlocked,
				"reason", cmp.Or(s.lowered, "the maximum for a partition"))...)
	case was && !full:
		p.m.o.Logger.Info("records that wait for their keys no longer hold up the other keys", p.logArgs()...)
	}
}

func (p *sharePartition) unscanned(f *fetch, within window.Range) window.Range {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || !p.w.Restoring() && p.w.Candidate(within.First, within.Next, &f.settings.policy).Len() > 0 {
		return window.Range{}
	}
	want := p.w.Unscanned(within.Next, &f.settings.policy)
	want.Next = min(want.Next, want.First+scanRecords)
	return want
}

// readKeys returns the batches at the beginning of want with their keys, and the offsets that they cover.
func (p *sharePartition) readKeys(ctx context.Context, f *fetch, want window.Range,
	upper batch.Offset) (read window.Range, all []window.KeyedBatch, err error) {
	c, err := p.log.read(ctx, f.waker(), want, upper, scanBytes, f.settings.ReadCommitted, p.batches)
	if err != nil {
		return read, nil, err
	}
	data, err := c.AppendTo(nil)
	c.Release()
	if err != nil {
		return read, nil, err
	}
	read, p.batches = c.Range, c.batches
	for _, described := range c.batches {
		stored, err := batch.First(data)
		if err != nil {
			return read, nil, err
		}
		b := window.KeyedBatch{Batch: described}
		data = data[len(stored):]
		if !b.Skip {
			read.Next = min(c.Range.Next, max(want.Next, b.First)+window.MaxOvershoot)
			b.Keys, err = p.keysOf(stored, read)
			b.Opaque = err != nil
		}
		all = append(all, b)
	}
	return read, all, nil
}

// withoutGaps splits the sparse batches of a chunk around the records that compaction has removed, so that the window
// finishes those offsets instead of locking them. librdkafka does not acknowledge an offset without a record unless it
// gets others too, so every attempt would expire, and an empty dead letter would follow. cached is the chunk's batch, if it has no span.
func (p *sharePartition) withoutGaps(c *chunk, cached *cachedBatch) (all []window.Batch) {
	if !slices.ContainsFunc(c.batches, func(b window.Batch) bool { return b.Sparse }) {
		return c.batches
	}
	add := func(b window.Batch, o batch.Offset) {
		if n := len(all); n > 0 && all[n-1].Next == o && o > b.First {
			all[n-1].Next++
		} else if o >= c.First {
			b.Range = window.Range{First: o, Next: o + 1}
			all = append(all, b)
		}
	}
	if cached != nil {
		for _, delta := range cached.deltas {
			add(cached.Batch, cached.First+batch.Offset(delta))
		}
		return all
	}
	data, _ := c.AppendTo(nil) // a batch that cannot be read or decoded stays whole
	for _, b := range c.batches {
		stored, err := batch.First(data)
		var keys []window.Key
		data = data[len(stored):]
		if err == nil && b.Sparse && !b.Skip {
			keys, err = p.keysOf(stored, b.Range)
		}
		if err != nil || len(keys) == 0 {
			all = append(all, b)
			continue
		}
		for _, k := range keys {
			add(b, k.Offset)
		}
	}
	return all
}

// keysOf returns the keys of a batch's records within a range.
func (p *sharePartition) keysOf(stored batch.Batch, within window.Range) (keys []window.Key, err error) {
	if err := stored.Check(); err != nil {
		return nil, err
	}
	err = p.log.rules.WithPlain(stored, func(plain batch.Batch) error {
		if err := plain.CheckRecords(); err != nil {
			return err
		}
		return plain.Each(func(r batch.Record) bool {
			if within.First <= r.Offset && r.Offset < within.Next {
				keys = append(keys, window.Key{Offset: r.Offset, Hash: window.HashKey(r.Key)})
			}
			return r.Offset < within.Next
		})
	})
	return keys, err
}
