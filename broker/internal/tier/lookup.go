package tier

import (
	"context"
	"fmt"
	"sort"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// OffsetForTime is engine.Log.OffsetForTime over both tiers. Errors: ErrStore, the engine's, the context's.
func (l Log) OffsetForTime(ctx context.Context, ms int64) (found engine.Timestamped, ok bool, err error) {
	for {
		start := l.local.Start()
		at, tiered := l.pointer()
		if tiered && at.Start < start && at.MaxTimestamp >= ms && l.mayBeRemote(ms) {
			if found, ok, err = l.findRemote(ctx, at, start, ms); ok || err != nil {
				return found, ok, err
			}
		}
		found, ok, err = l.local.OffsetForTime(ms)
		if !tiered || l.local.Start() == start { // else retention may have deleted the match
			return found, ok, err
		}
	}
}

// findRemote searches the objects that begin below the local log.
func (l Log) findRemote(ctx context.Context, at meta.Pointer, localStart batch.Offset, ms int64) (engine.Timestamped, bool, error) {
	m, err := await(ctx, func(w Waker) (*format.Manifest, error) { return l.manifest(at, w) })
	if err != nil {
		return engine.Timestamped{}, false, err
	}
	for o, err := range objectsOf(m, at.Start, func(ref format.PageRef) (*format.Page, error) {
		if ref.MaxTimestamp < ms || ref.Base >= localStart {
			return new(format.Page), nil
		}
		return await(ctx, func(w Waker) (*format.Page, error) { return l.pages(w)(ref) })
	}) {
		if err != nil || o.Base >= localStart {
			return engine.Timestamped{}, false, err
		}
		if o.MaxTimestamp >= ms {
			if found, ok, err := l.findInObject(ctx, o, at.Start, ms); ok || err != nil {
				return found, ok, err
			}
		}
	}
	return engine.Timestamped{}, false, nil
}

func (l Log) findInObject(ctx context.Context, o format.Object, start batch.Offset,
	ms int64) (found engine.Timestamped, ok bool, err error) {
	t, err := await(ctx, func(w Waker) (*format.Table, error) { return l.table(o, w) })
	if err != nil {
		return found, false, err
	}
	for n := t.Find(start); n < len(t.Chunks); n++ {
		if t.Chunks[n].MaxTimestamp < ms {
			continue
		}
		chunk := l.r.chunkSource(l.name, o, t, n, n+1)
		rest, err := await(ctx, func(w Waker) ([]byte, error) { return load[[]byte](l.r, chunk, w) })
		if err != nil {
			return found, false, err
		}
		for len(rest) > 0 {
			b, err := batch.First(rest)
			if err == nil && b.MaxTimestamp() >= ms && b.NextOffset() > start && b.Count() > 0 {
				found, ok, err = engine.FindTime(b, ms, start)
			}
			if err != nil {
				return found, false, fmt.Errorf("%w: %s: %v", ErrStore, l.name.Log(o), err)
			}
			if ok {
				return found, true, nil
			}
			rest = rest[len(b):]
		}
	}
	return found, false, nil
}

// MaxTimestamp is engine.Log.MaxTimestamp over both tiers. Errors: those of OffsetForTime.
func (l Log) MaxTimestamp(ctx context.Context) (found engine.Timestamped, ok bool, err error) {
	found, ok, err = l.local.MaxTimestamp()
	start := l.local.Start()
	at, tiered := l.pointer()
	if err != nil || !tiered || at.Start >= start || !l.mayBeRemote(max(found.Timestamp, 0)) {
		return found, ok, err
	}
	// one iteration, unless the newest remote record was deleted
	for least, most, ms := max(found.Timestamp, 0), at.MaxTimestamp, at.MaxTimestamp; least <= most; ms = least + (most-least)/2 {
		remote, exists, err := l.findRemote(ctx, at, start, ms)
		switch {
		case err != nil:
			return found, false, err
		case !exists:
			most = ms - 1
		case remote.Timestamp >= most:
			return remote, true, nil
		default:
			found, ok, least = remote, true, remote.Timestamp+1
		}
	}
	return found, ok, nil
}

// EpochEnd is engine.Log.EpochEnd over both tiers. Errors: ErrStore, the context's.
func (l Log) EpochEnd(ctx context.Context, e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool, err error) {
	epoch, end, ok = l.local.EpochEnd(e)
	start := l.local.Start()
	at, tiered := l.pointer()
	if !ok || !tiered || end > start || at.Start >= start {
		return epoch, end, ok, nil
	}
	m, err := await(ctx, func(w Waker) (*format.Manifest, error) { return l.manifest(at, w) })
	if err != nil {
		return epoch, end, false, err
	}
	n := sort.Search(len(m.Epochs), func(n int) bool { return m.Epochs[n].Epoch > e })
	if n > 0 {
		epoch = m.Epochs[n-1].Epoch
	}
	if n < len(m.Epochs) {
		end = max(m.Epochs[n].Start, at.Start)
	}
	return epoch, end, true, nil
}
