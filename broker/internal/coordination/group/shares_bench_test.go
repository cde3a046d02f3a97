package group

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// BenchmarkShare_Load measures the CPU time that a new coordinator needs to replay a full segment of __consumer_offsets
// (100 MiB by default) with one share partition save per batch, beside one with an offset commit per batch.
func BenchmarkShare_Load(b *testing.B) {
	testenv.Heavy(b)
	const segmentBytes, partitions = 100 << 20, 16
	for name, kv := range map[string]func(p int32) keyValue{
		"records=saves": func(p int32) keyValue {
			return keyValue{record.Key{Kind: record.ShareState, Group: "workers", Topic: jobsKey.Topic, Partition: p},
				&record.ShareStateValue{Token: 1, Runs: make([]byte, 8)}}
		},
		"records=commits": func(p int32) keyValue {
			return keyValue{offsetKey("workers", TopicPartition{"jobs", p}), &record.OffsetValue{Topic: jobsKey.Topic}}
		},
	} {
		b.Run(name, func(b *testing.B) {
			var distinct [partitions]batch.Batch
			for p := range distinct {
				distinct[p], _ = build(new(batch.Builder), time.Now(), []keyValue{kv(int32(p))})
			}
			log := new(memLog)
			for i := range segmentBytes / len(distinct[0]) {
				log.batches = append(log.batches, distinct[i%partitions])
			}
			for b.Loop() {
				if _, err := OpenOffsets(log, nil); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(len(log.batches)), "batches")
		})
	}
}
