package tier

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// record is a batch with one record.
type record struct {
	batch.Batch
	key, value string // of a compacted topic; an empty value is a tombstone
	txn        *modelTxn
	open       bool // a transaction is open after it
}

type modelTxn struct {
	engine.AbortedTxn
	aborted bool
}

// modelLog is a localLog in memory. Tests make its retention and compaction happen.
type modelLog struct {
	records          []*record
	start, end, high batch.Offset
	uploaded         batch.Offset
	cleaned          batch.Offset
	deleted          engine.Deleted
	ahead            bool // compaction may pass uploaded
	open             *modelTxn
	epochs           []epochStart
}

type epochStart struct {
	epoch batch.Epoch
	start batch.Offset
}

// newRecord returns a batch of about size bytes.
func newRecord(offset batch.Offset, epoch batch.Epoch, ms int64, size int) *record {
	var b batch.Builder
	b.Add(time.UnixMilli(ms), nil, make([]byte, size))
	r := &record{Batch: slices.Clone(b.Batch())}
	r.Stamp(offset, epoch)
	return r
}

func (l *modelLog) append(r *record) {
	if n := len(l.epochs); n == 0 || l.epochs[n-1].epoch != r.LeaderEpoch() {
		l.epochs = append(l.epochs, epochStart{r.LeaderEpoch(), l.end})
	}
	l.records, l.end = append(l.records, r), l.end+1
}

// from returns the records at or after an offset.
func from(all []*record, offset batch.Offset) []*record {
	n, _ := slices.BinarySearchFunc(all, offset, func(r *record, o batch.Offset) int { return cmp.Compare(r.BaseOffset(), o) })
	return all[n:]
}

// below returns a copy of the records before an offset.
func below(all []*record, offset batch.Offset) []*record {
	return slices.Clone(all[:len(all)-len(from(all, offset))])
}

func sizeOf(all []*record) (n int64) {
	for _, r := range all {
		n += int64(len(r.Batch))
	}
	return n
}

func (l *modelLog) Start() batch.Offset                                  { return l.start }
func (l *modelLog) Cleaned() batch.Offset                                { return l.cleaned }
func (l *modelLog) End() batch.Offset                                    { return l.end }
func (l *modelLog) SetCompactAhead(on bool)                              { l.ahead = on }
func (l *modelLog) Producers() []engine.ProducerState                    { return nil }
func (l *modelLog) EndTxn(format.OpenTxn, batch.Offset, time.Time) error { return nil }
func (l *modelLog) TxnsHeld() bool                                       { return false }
func (l *modelLog) ResumeTxns(batch.Epoch)                               {}
func (l *modelLog) TrimmedSince(int64) bool                              { return false }
func (l *modelLog) Settled() bool                                        { return true }
func (l *modelLog) SetUploaded(end batch.Offset)                         { l.uploaded = end }
func (l *modelLog) BytesFrom(offset batch.Offset) int64                  { return sizeOf(from(l.records, offset)) }

func (l *modelLog) PaceUpload(ctx context.Context, _ int) error { return ctx.Err() }

func (l *modelLog) Ends() (high, stable batch.Offset) {
	stable = l.high
	if rest := from(l.records, l.high); len(rest) > 0 && rest[0].txn != nil { // its marker is not committed
		stable = min(stable, rest[0].txn.First)
	} else if l.open != nil {
		stable = min(stable, l.open.First)
	}
	return l.high, max(stable, l.start)
}

func (l *modelLog) Read(offset, end batch.Offset, maxBytes int) (engine.Span, error) {
	if offset < l.start || offset > l.end {
		return engine.Span{}, engine.ErrOffsetOutOfRange
	}
	var parts [][]byte
	for _, r := range from(l.records, offset) {
		if r.NextOffset() > end {
			break
		}
		if maxBytes -= len(r.Batch); maxBytes < 0 && len(parts) > 0 {
			return engine.MemorySpan(offset, parts...), nil
		}
		parts, offset = append(parts, r.Batch), r.NextOffset()
	}
	return engine.MemorySpan(max(offset, min(end, l.end)), parts...), nil // including a gap at the end
}

func (l *modelLog) Aborted(dst []engine.AbortedTxn, offset, end batch.Offset) ([]engine.AbortedTxn, error) {
	if offset < l.start {
		return dst, engine.ErrOffsetOutOfRange
	}
	for _, r := range from(l.records, offset) {
		if x := r.txn; x != nil && x.aborted && x.Last == r.BaseOffset() && x.First < end {
			dst = append(dst, x.AbortedTxn)
		}
	}
	return dst, nil
}

func (l *modelLog) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	found, end := e, l.end
	for n, x := range l.epochs {
		if n+1 < len(l.epochs) && l.epochs[n+1].start <= l.start {
			continue
		}
		if x.epoch > e {
			return found, max(x.start, l.start), true
		}
		found = x.epoch
	}
	return found, end, true
}

func findTime(all []*record, ms int64) (engine.Timestamped, bool, error) {
	for _, r := range all {
		if r.MaxTimestamp() >= ms {
			return engine.Timestamped{Offset: r.BaseOffset(), Timestamp: r.MaxTimestamp(), Epoch: r.LeaderEpoch()}, true, nil
		}
	}
	return engine.Timestamped{}, false, nil
}

func findNewest(all []*record) (engine.Timestamped, bool, error) {
	newest := int64(math.MinInt64)
	for _, r := range all {
		newest = max(newest, r.MaxTimestamp())
	}
	return findTime(all, newest)
}

func (l *modelLog) OffsetForTime(ms int64) (engine.Timestamped, bool, error) {
	return findTime(l.records, ms)
}
func (l *modelLog) MaxTimestamp() (engine.Timestamped, bool, error) { return findNewest(l.records) }

// Expired applies the limits with a segment for each batch.
func (l *modelLog) Expired(bytes int64, age time.Duration) batch.Offset {
	start, total := l.start, sizeOf(l.records)
	for _, r := range l.records {
		old := age > 0 && time.Since(time.UnixMilli(r.MaxTimestamp())) > age
		if total -= int64(len(r.Batch)); !old && (bytes == 0 || total < bytes) || r.NextOffset() > l.high {
			break
		}
		start = r.NextOffset()
	}
	return start
}

func (l *modelLog) Deleted() engine.Deleted {
	if l.deleted.From == l.deleted.To {
		return engine.Deleted{From: l.start, To: l.start, MaxTimestamp: -1}
	}
	return l.deleted
}

func (l *modelLog) Trim(to batch.Offset) error {
	l.deleted = l.Deleted()
	l.deleted.To = max(l.start, to)
	for _, r := range below(l.records, to) {
		l.deleted.MaxTimestamp = max(l.deleted.MaxTimestamp, r.MaxTimestamp())
	}
	l.start, l.records = max(l.start, to), from(l.records, to)
	return nil
}

// compact runs one compaction below end. It removes a tombstone only if an earlier one has seen it, and
// it is uploaded.
func (l *modelLog) compact(end batch.Offset) {
	last := map[string]*record{}
	for _, r := range below(l.records, end) {
		last[r.key] = r
	}
	l.records = slices.DeleteFunc(slices.Clone(l.records), func(r *record) bool {
		return r.BaseOffset() < end && (last[r.key] != r || r.value == "" && r.BaseOffset() < min(l.cleaned, l.uploaded))
	})
	l.cleaned = max(l.cleaned, end)
}

// replica returns a copy of the log that ends at end, with no transaction open there unless it is the whole log.
func (l *modelLog) replica(end batch.Offset) *modelLog {
	c := &modelLog{records: below(l.records, end), start: min(l.start, end), end: end, high: min(l.high, end), cleaned: min(l.cleaned, end),
		epochs: slices.DeleteFunc(slices.Clone(l.epochs), func(e epochStart) bool { return e.start >= end })}
	if end == l.end {
		c.open = l.open
	}
	return c
}
