package share

import (
	"context"
	"errors"
	"hash/maphash"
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

// scan reads keys from the log until an ordered window has as many ready records as the fetch wants, or may not look
// further ahead. The caller holds the turn.
func (p *sharePartition) scan(ctx context.Context, f *fetch, upper batch.Offset) error {
	for range maxReads {
		want := p.unscanned(f, upper)
		if want.Len() == 0 {
			break
		}
		read, batches, err := p.readKeys(ctx, f, want, upper)
		if errors.Is(err, engine.ErrOffsetOutOfRange) && want.First < p.log.start() { // the next attempt trims the window
			break
		} else if err != nil {
			return err
		}
		_ = p.change(&f.settings, func(w *window.Window) error { // it may have been dropped
			w.Scan(read, batches, time.Now(), &f.settings.policy)
			return nil
		})
	}
	return nil
}

func (p *sharePartition) unscanned(f *fetch, upper batch.Offset) window.Range {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || p.w.Counts().Available >= f.claim.Records {
		return window.Range{}
	}
	want := p.w.Unscanned(upper, &f.settings.policy)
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
	if c.Release(); err != nil {
		return read, nil, err
	}
	read, p.batches = c.Range, c.batches
	for _, described := range c.batches {
		stored, err := batch.First(data)
		if err != nil {
			return read, nil, err
		}
		b := window.KeyedBatch{Batch: described}
		if data = data[len(stored):]; !b.Skip {
			read.Next = min(c.Range.Next, max(want.Next, b.First)+window.MaxOvershoot)
			b.Keys, err = p.keysOf(stored, read)
			b.Opaque = err != nil
		}
		all = append(all, b)
	}
	return read, all, nil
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
			k := window.Key{Offset: r.Offset, Hash: window.NoKey}
			if r.Key != nil {
				k.Hash = max(maphash.Bytes(p.seed, r.Key), window.NoKey+1)
			}
			if within.First <= r.Offset && r.Offset < within.Next {
				keys = append(keys, k)
			}
			return r.Offset < within.Next
		})
	})
	return keys, err
}
