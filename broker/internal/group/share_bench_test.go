package group

import (
	"context"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/group/record"
	"github.com/streambus/streambus/engine/batch"
)

// repeatedLog replays one batch many times.
type repeatedLog struct {
	Log
	batch batch.Batch
	times int
}

func (l repeatedLog) Replay(f func(batch.Batch) error) (err error) {
	for i := 0; i < l.times && err == nil; i++ {
		if err = l.batch.Check(); err == nil {
			err = f(l.batch)
		}
	}
	return err
}

// BenchmarkShare_Load measures what a new coordinator spends on a full segment of Saves, without reading it from disk.
func BenchmarkShare_Load(b *testing.B) {
	const segmentBytes = 100 << 20 // the default of offsets.topic.segment.bytes
	key, _ := record.Key{Kind: record.ShareState, Group: "workers", Topic: [16]byte{1}}.Append(nil)
	value, _ := record.Append(nil, &record.ShareStateValue{Token: 1, Sequence: 1})
	var builder batch.Builder
	builder.Add(time.Now(), key, value)
	log := repeatedLog{batch: builder.Batch()}
	log.times = segmentBytes / len(log.batch)
	for b.Loop() {
		if _, err := OpenOffsets(b.Context(), func(context.Context, bool) ([]Log, error) { return []Log{log}, nil }, nil); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(log.times), "saves")
}
