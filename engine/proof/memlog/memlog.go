// Package memlog applies the engine's rules for compaction and producers to batches in memory. It lets the cluster
// simulator, which has no files or goroutines, run the packages that ship instead of models of them.
package memlog

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/compact"
	"github.com/streambus/streambus/engine/internal/digest"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Round is one round of compaction.
type Round struct {
	Cleaned           batch.Offset // where the last round ended
	End               batch.Offset // where the active segment begins
	High              batch.Offset // the high watermark
	NowMs             int64
	DeleteRetentionMs int64
	KeepDeletes       bool                         // a replica is out of sync
	Removable         func(next batch.Offset) bool // nil, or the batches that KeepDeletes does not apply to
	Expired           func(batch.ProducerID) bool  // reports a long-idle producer; one with an open transaction stays anyway
}

// Compact returns what a round leaves of a log, and what it has erased. The next round starts at Compacted. Errors:
// batch.ErrCorrupt.
func Compact(log []batch.Batch, r Round) (kept []batch.Batch, gone erased.Offsets, err error) {
	state, aborted := replay(log)
	end := min(r.End, state.Txns.Stable(r.High))
	if end <= r.Cleaned {
		return log, erased.Offsets{Compacted: r.Cleaned}, nil
	}

	tracked := func(id batch.ProducerID) bool { _, open := state.Txns.Of(id); return open || !r.Expired(id) }
	c, err := compact.New(compact.Options{MapBytes: 64 * compact.SlotSize})
	if err == nil {
		err = c.Begin(compact.Round{
			Start: r.Cleaned, End: end, NowMs: r.NowMs, DeleteRetentionMs: r.DeleteRetentionMs, Aborted: txn.Lookup(aborted),
			KeepEmpty: func(id batch.ProducerID, last batch.Offset) bool {
				return tracked(id) && state.Producers.Needs(id, last, r.High)
			},
			Tracked:     tracked,
			KeepDeletes: func(b batch.Batch) bool { return r.KeepDeletes && (r.Removable == nil || !r.Removable(b.NextOffset())) },
		})
	}
	for i, more := 0, true; i < len(log) && more && err == nil; i++ {
		more, err = c.Map(log[i])
	}
	if err != nil {
		return nil, gone, err
	}

	var sum compact.Stats
	for _, b := range log {
		out, st, err := c.Clean(nil, b)
		if err != nil {
			return nil, gone, err
		}
		sum.Add(st)
		if len(out) > 0 {
			kept = append(kept, out)
		}
	}
	return kept, erased.Offsets{Compacted: c.Mapped(), Deletes: sum.DeletesEnd, Producers: sum.ExpiredEnd}, nil
}

// Check validates a producer's next batch as a log does whose state was rebuilt from its batches. Errors: those of
// engine.Log.Append for producers.
func Check(log []batch.Batch, gone erased.Offsets, next batch.Batch) (duplicate bool, err error) {
	state, _ := replay(log)
	_, duplicate, err = state.Check(next, gone.Producers)
	return duplicate, err
}

// InSequence reports whether a log can prove that a batch does not overtake its predecessor.
func InSequence(log []batch.Batch, next batch.Batch) bool {
	state, _ := replay(log)
	return state.Producers.InSequence(next)
}

// Stable returns the last stable offset of a log with a high watermark.
func Stable(log []batch.Batch, high batch.Offset) batch.Offset {
	state, _ := replay(log)
	return state.Txns.Stable(high)
}

// Digest returns the digest of a stable range of a log that is compacted up to an offset. Errors: batch.ErrCorrupt.
func Digest(log []batch.Batch, r digest.Range, compacted batch.Offset) (digest.Digest, error) {
	_, aborted := replay(log)
	scan := func(f func(batch.Batch) error) error {
		for _, b := range log {
			if err := f(b); err != nil {
				return err
			}
		}
		return nil
	}
	return digest.Compute(digest.Log{Scan: scan, Aborted: txn.Lookup(aborted), Open: batch.NoOffset, Compacted: compacted}, r, 1<<10)
}

func replay(log []batch.Batch) (state *logstate.State, aborted []txn.Aborted) {
	state = new(logstate.State)
	for _, b := range log {
		if a, ok := state.Apply(b); ok {
			aborted = append(aborted, a)
		}
	}
	return state, aborted
}
