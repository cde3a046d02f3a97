package topics

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// logOptions translates a topic's settings for the engine. Internal topics have no retention, are always flushed, and
// accept the batches that coordinators need regardless of max.message.bytes.
func logOptions(v *config.View, set map[string]string, internal bool) engine.LogOptions {
	num := func(name string) int64 { return v.Topic(set, name).Num }
	interval := max(num("index.interval.bytes"), minIndexInterval)
	policy := v.Topic(set, "cleanup.policy").Items
	o := engine.LogOptions{
		SegmentBytes:       min(max(num("segment.bytes"), minSegmentBytes), segmentBytesForIndex(num("segment.index.bytes"), interval)),
		SegmentAge:         limit(num("segment.ms")),
		SegmentJitter:      config.Millis(num("segment.jitter.ms")),
		IndexIntervalBytes: int(interval),
		MaxBatchBytes:      int(max(num("max.message.bytes"), 1)), // the engine reads 0 as its default
		Levels:             levelsOf(v, set),
		Preallocate:        v.Topic(set, "preallocate").On,
		Reserve:            internal,
	}

	o.Compact = slices.Contains(policy, "compact")
	if o.Compact {
		o.MinDirtyRatio = max(v.Topic(set, "min.cleanable.dirty.ratio").Real, 1e-9) // the engine reads 0 as its default
		o.MinCompactionLag = config.Millis(num("min.compaction.lag.ms"))
		o.MaxCompactionLag = limit(num("max.compaction.lag.ms"))
		if lag := o.MaxCompactionLag; lag > 0 && (o.SegmentAge == 0 || lag < o.SegmentAge) {
			// Only rolled segments are compacted, so a segment must roll within the lag (KIP-354).
			o.SegmentAge = lag
		}
		o.DeleteRetention = config.Millis(max(num("delete.retention.ms"), 1))
	}

	if internal {
		o.MaxBatchBytes = max(o.MaxBatchBytes, minInternalBatch)
		return o
	}

	// The headroom is only for the broker's own batches. Package api limits producers to max.message.bytes.
	if v.Topic(set, DeadLetterEnable).On {
		o.MaxBatchBytes += DeadLetterHeadroom
	}
	o.Durability, o.FlushInterval = durability(v, set)
	if n := num("flush.messages"); o.Durability != engine.Fsync && n != unsetInKafka {
		o.FlushRecords = n
	}

	// A mirror topic follows the log start offset of its source. Its segments end elsewhere, so the same retention could
	// delete records that the source still serves.
	if slices.Contains(policy, "delete") && !v.Topic(set, mirrorKey).On {
		o.RetentionBytes = max(num("retention.bytes"), 0)
		o.RetentionTime = limit(num("retention.ms"))
	}
	return o
}

// TargetFactor returns the replication factor to which the controller raises a topic as brokers join, or 0.
func TargetFactor(v *config.View, t *meta.Topic) int {
	return max(InternalReplicationFactor(v, t), decisions.RestoredFactor(t))
}

// minInternalBatch is the lowest batch size limit of an internal topic. A group's metadata is one batch, and a thousand
// members with many topics take several MiB.
const minInternalBatch = 16 << 20

// Lower bounds. Kafka accepts smaller values, which would create a segment or an index entry for every batch. They are
// stored and described as given, but the log uses these.
const (
	minSegmentBytes  = 64 << 10
	minIndexInterval = 64
	minIndexedBytes  = 4 << 10
)

// segmentBytesForIndex returns the segment size at which its index is full: each 8-byte entry covers at least one
// interval.
func segmentBytesForIndex(indexBytes, interval int64) int64 {
	return max(indexBytes/8*interval, minIndexedBytes)
}

func levelsOf(v *config.View, set map[string]string) codec.Levels {
	level := func(name string) int { return int(v.Topic(set, name).Num) }
	return codec.Levels{Gzip: level("compression.gzip.level"), LZ4: level("compression.lz4.level"), Zstd: level("compression.zstd.level")}
}

// rulesOf translates a topic's settings into validation rules for produced batches.
func rulesOf(v *config.View, set map[string]string) admit.Rules {
	r := admit.Rules{
		RequiresKey: slices.Contains(v.Topic(set, "cleanup.policy").Items, "compact"),
		AppendTime:  v.Topic(set, "message.timestamp.type").Raw == "LogAppendTime",
		BeforeMs:    timestampLimit(v, set, "message.timestamp.before.max.ms"),
		AfterMs:     timestampLimit(v, set, "message.timestamp.after.max.ms"),
		Trust:       !v.Topic(set, "compressed.records.check").On,
		MaxBytes:    int(v.Topic(set, "max.message.bytes").Num),
	}
	if n := v.Topic(set, "max.decompressed.message.bytes").Num; n < config.MaxRecordBytes {
		r.MaxRecordBytes = n
	}
	r.Levels = levelsOf(v, set)
	r.Codec, r.Recode = codecs[v.Topic(set, "compression.type").Raw]
	return r
}

// codecs are the values of compression.type other than "producer", which keeps the batch's codec.
var codecs = map[string]batch.Codec{"uncompressed": batch.None, "gzip": batch.Gzip, "snappy": batch.Snappy,
	"lz4": batch.LZ4, "zstd": batch.Zstd}

// limit converts an upper bound in milliseconds for the engine, which reads 0 as unlimited.
func limit(ms int64) time.Duration {
	if d := config.Millis(ms); d < config.Forever {
		return max(d, time.Millisecond)
	}
	return 0
}

// timestampLimit returns one of the two limits, or Kafka 3's limit for both if the topic sets only that.
func timestampLimit(v *config.View, set map[string]string, name string) int64 {
	const both = "message.timestamp.difference.max.ms"
	if set[name] == "" && set[both] != "" {
		name = both
	}
	return v.Topic(set, name).Num
}
