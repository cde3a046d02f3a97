package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Journal is the metadata log. partition.Partition implements it.
type Journal interface {
	// Write appends a batch and returns when it is durable.
	Write(ctx context.Context, b batch.Batch) error
	// Replay calls f with every durable batch, oldest first.
	Replay(f func(batch.Batch) error) error
	// HighWatermark is the offset of the next batch, while no write is in progress.
	HighWatermark() batch.Offset
	// Trim durably deletes the batches before an offset.
	Trim(to batch.Offset) error
}

// LogOptions returns the options of the Journal's log. Segments are small, because a snapshot can free only whole ones.
func LogOptions() engine.LogOptions {
	return engine.LogOptions{Reserve: true, Metadata: true, SegmentBytes: 4 << 20, MaxBatchBytes: 4 << 20, Earlier: true}
}

// log reads and writes the journal as records. The write lock guards it or, in a cluster, Member.token.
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

// add is put for records that count toward the next snapshot.
func (l *log) add(recs []record) error {
	if err := l.put(recs); err != nil {
		return err
	}
	l.since += len(recs)
	return nil
}

// maybeSnapshot writes a snapshot once the log is long enough (M6). If that fails for lack of space, the next change
// retries; replay ignores the incomplete snapshot.
func (l *log) maybeSnapshot(i *Image) {
	if l.since >= max(snapshotEvery, 2*i.size()) {
		_ = l.rewrite(i.records())
	}
}

// rewrite writes these records as a snapshot, and trims the log before it.
func (l *log) rewrite(recs []record) error {
	begin := l.journal.HighWatermark()
	for _, p := range snapshotBatches(recs) {
		if err := l.put(p); err != nil {
			return err
		}
	}
	l.since = 0
	_ = l.journal.Trim(begin) // the next snapshot trims again
	return nil
}
