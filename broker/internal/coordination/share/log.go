package share

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Source is a partition that this broker leads.
type Source struct {
	Topic     string
	Rules     *admit.Rules // of the topic; they bound decompression
	Partition *partition.Partition
}

// sourceLog is a Source for as long as this broker leads it without interruption. Only this type reads records and
// offsets from it.
type sourceLog struct {
	*partition.Partition
	led     *atomic.Int32 // the latest leader epoch of that time
	topic   string
	rules   *admit.Rules
	records tier.Log // set by newPartition
}

func newLog(from Source) (_ sourceLog, ok bool) {
	l, role := sourceLog{Partition: from.Partition, led: new(atomic.Int32), topic: from.Topic, rules: from.Rules}, from.Partition.Role()
	l.led.Store(int32(role.Epoch))
	return l, role.Leads() && l.Err() == nil
}

// leads reports whether the leadership continues. A change of followers may start a new leader epoch. If this broker
// also leads in the very next one, no other can have led in between, so the locks stay valid.
func (l *sourceLog) leads() bool {
	role := l.Role()
	if !role.Leads() {
		return false
	}
	epoch := int32(role.Epoch)
	return l.led.Load() >= epoch || l.led.CompareAndSwap(epoch-1, epoch) || l.led.Load() >= epoch
}

// epoch returns the latest leader epoch of the leadership.
func (l *sourceLog) epoch() batch.Epoch {
	l.leads()
	return batch.Epoch(l.led.Load())
}

// settle is partition.Leadership.AwaitSettled.
func (l *sourceLog) settle(ctx context.Context) error {
	lead, _ := partition.Leader{Partition: l.Partition}.Leadership()
	if !l.leads() {
		return partition.ErrNotLeader
	}
	return lead.AwaitSettled(ctx)
}

// settled reports whether settle would succeed at once.
func (l *sourceLog) settled() bool {
	lead, ok := partition.Leader{Partition: l.Partition}.Leadership()
	return ok && lead.Settled()
}

// serves reports whether l is the current leadership of a source.
func (l *sourceLog) serves(from Source) bool { return l.Partition == from.Partition && l.leads() }

// start returns the offset below which records are deleted.
func (l *sourceLog) start() batch.Offset { return l.LogStart() }

// ends returns the high watermark, and the offset below which the group may read.
func (l *sourceLog) ends(s *config.Share) (high, upper batch.Offset) {
	if s.ReadCommitted {
		return l.Ends()
	}
	high = l.HighWatermark()
	return high, high
}

// resetOffset returns where a group starts that has no start offset yet.
func (l *sourceLog) resetOffset(ctx context.Context, r config.OffsetReset) (batch.Offset, error) {
	high := l.HighWatermark()
	switch {
	case r.Earliest:
		return l.start(), nil
	case r.ByDuration:
		at, ok, err := l.records.OffsetForTime(ctx, max(time.Now().Add(-r.Duration).UnixMilli(), 0))
		if ok {
			return min(at.Offset, high), nil
		}
		return high, err
	}
	return high, nil
}

// survivingEnd returns the offset up to which the log still has the records that it had in an earlier leader epoch.
// It is lower than it was then only if records were lost. Errors: those of tier.Log.EpochEnd.
func (l *sourceLog) survivingEnd(ctx context.Context, epoch batch.Epoch, w *window.Window) (batch.Offset, error) {
	high := l.HighWatermark()
	_, end, ok := l.Log().EpochEnd(epoch)
	switch {
	case !ok:
		return high, nil
	case w.Start() == end && w.End() == end: // A group that has finished the epoch must not depend on the bucket.
		return min(end, high), nil
	}
	_, end, _, err := l.records.EpochEnd(ctx, epoch)
	return min(end, high), err
}

// chunk is the result of one read.
type chunk struct {
	engine.Span
	window.Range                // the offsets that it covers, including those that compaction removed
	batches      []window.Batch // in the span
}

// read returns the batches from the one that holds want.First, as far as they end within want, and at least one. It
// reuses the memory of batches. The caller must Release the chunk. If w is nil, it waits for tiered storage. Errors:
// those of tier.Log.TryRead, the context's.
func (l *sourceLog) read(ctx context.Context, w tier.Waker, want window.Range, upper batch.Offset, maxBytes int, committed bool,
	batches []window.Batch) (c chunk, err error) {
	read := func(end batch.Offset, maxBytes int) (tier.Records, error) {
		if w == nil {
			return l.records.Read(ctx, want.First, end, maxBytes)
		}
		return l.records.TryRead(want.First, end, maxBytes, w)
	}
	var got tier.Records
	if want.Len() > 1 {
		got, err = read(want.Next, maxBytes)
	}
	if err == nil && got.Size() == 0 {
		got.Release()
		got, err = read(upper, 1)
	}
	if err != nil {
		return chunk{}, err
	}
	if !committed {
		got.Aborted = nil
	}
	c.Span, c.Range, c.batches = got.Compact(), window.Range{First: want.First, Next: got.Next()}, batches[:0]
	err = c.Headers(func(h batch.Batch, _ int) bool {
		c.batches = append(c.batches, describe(h, got.Aborted))
		c.Range.Next = h.NextOffset()
		return true
	})
	if err == nil && c.Len() <= 0 {
		err = fmt.Errorf("%w: no batch at offset %d, below %d", engine.ErrCorrupt, want.First, upper)
	}
	if err != nil {
		c.Release()
		return chunk{}, err
	}
	return c, nil
}

// describe tells from a batch's header whether it has records to deliver. Unlike Fetch, ShareFetch has no list of
// aborted transactions, so the broker must filter them.
func describe(h batch.Batch, aborted []engine.AbortedTxn) window.Batch {
	b := window.Batch{Range: window.Range{First: h.BaseOffset(), Next: h.NextOffset()}, Timestamp: h.MaxTimestamp()}
	b.Sparse = int64(h.Count()) < b.Len()
	b.Skip = h.Control() || h.Count() == 0 || h.Transactional() && slices.ContainsFunc(aborted, func(a engine.AbortedTxn) bool {
		return a.ProducerID == h.ProducerID() && a.First <= b.First && b.First < a.Last
	})
	return b
}
