package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Journal is the log of records. partition.Partition is one.
type Journal interface {
	// Write appends a batch and returns when it is durable.
	Write(ctx context.Context, b batch.Batch) error
	// Replay calls f with every durable batch, oldest first.
	Replay(f func(batch.Batch) error) error
	// HighWatermark is where the next batch will begin, when nothing is being written.
	HighWatermark() batch.Offset
	// Trim cuts off what lies before an offset, durably.
	Trim(to batch.Offset) error
}

// LogOptions are those of the log that is the Journal. Segments are small, since only whole ones can go when a snapshot was made.
func LogOptions() engine.LogOptions {
	return engine.LogOptions{Reserve: true, SegmentBytes: 4 << 20, MaxBatchBytes: 4 << 20, Earlier: true}
}

// log is the journal as records. One goroutine at a time may use it: who has the turn or, in a cluster, the pen.
type log struct {
	journal Journal
	since   int // records since the last snapshot
}

// put appends records as one batch and waits until it is durable.
func (l *log) put(recs []record) error {
	var b batch.Builder
	var value []byte // b copies it
	for _, rec := range recs {
		var err error
		if value, err = rec.encode(value[:0]); err != nil {
			return err
		}
		b.Add(time.Now(), nil, value)
	}
	if err := l.journal.Write(context.Background(), b.Batch()); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	return nil
}

// add is put of records that a snapshot will replace.
func (l *log) add(recs []record) error {
	if err := l.put(recs); err != nil {
		return err
	}
	l.since += len(recs)
	return nil
}

// shorten writes a snapshot when the log holds several times what there is to say, and cuts off what was before it. When there
// is no room for that the next change tries again; what is left of the attempt counts for nothing.
func (l *log) shorten(i *Image) {
	if l.since >= max(snapshotEvery, 2*i.size()) {
		_ = l.rewrite(i.records())
	}
}

// rewrite writes a snapshot of these records, and cuts off what was before it.
func (l *log) rewrite(recs []record) error {
	begin := l.journal.HighWatermark()
	for _, p := range divide(recs) {
		if err := l.put(p); err != nil {
			return err
		}
	}
	l.since = 0
	_ = l.journal.Trim(begin) // the next snapshot's trim goes further
	return nil
}
