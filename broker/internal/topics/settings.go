package topics

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics/admit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// logOptions is what a topic's settings mean to the engine. The broker's own topics keep everything, durably, and take what
// groups need whatever producers may send.
func logOptions(v *config.View, set map[string]string, internal bool) engine.LogOptions {
	num := func(name string) int64 { return v.Topic(set, name).Num }
	interval := max(num("index.interval.bytes"), leastInterval)
	policy := v.Topic(set, "cleanup.policy").Items
	o := engine.LogOptions{
		SegmentBytes:       min(max(num("segment.bytes"), leastSegment), indexed(num("segment.index.bytes"), interval)),
		SegmentAge:         duration(num("segment.ms")),
		SegmentJitter:      duration(num("segment.jitter.ms")),
		IndexIntervalBytes: int(interval),
		MaxBatchBytes:      int(max(num("max.message.bytes"), 1)), // 0, which takes nothing, is the engine's word for its default
		Levels:             levelsOf(v, set),
		Preallocate:        v.Topic(set, "preallocate").On,
		Reserve:            internal,
	}
	if o.Compact = slices.Contains(policy, "compact"); o.Compact {
		o.MinDirtyRatio = max(v.Topic(set, "min.cleanable.dirty.ratio").Real, 1e-9) // 0 is the engine's word for its default
		o.MinCompactionLag = duration(num("min.compaction.lag.ms"))
		o.MaxCompactionLag = duration(num("max.compaction.lag.ms"))
		if lag := o.MaxCompactionLag; lag > 0 && (o.SegmentAge == 0 || lag < o.SegmentAge) {
			o.SegmentAge = lag // only what is in a segment that has ended can be compacted (as in Kafka: KIP-354)
		}
		const most = int64(math.MaxInt64 / time.Millisecond)
		o.DeleteRetention = time.Duration(max(min(num("delete.retention.ms"), most), 1)) * time.Millisecond
	}
	if internal {
		o.MaxBatchBytes = max(o.MaxBatchBytes, leastInternalBatch)
		return o
	}
	o.Durability, o.FlushInterval = durability(num("flush.messages"), num("flush.ms"))
	// A mirror topic follows the log start offset of its source. Its segments end elsewhere, so the same retention could
	// delete records that the source still serves.
	if slices.Contains(policy, "delete") && !v.Topic(set, "mirror.enable").On {
		o.RetentionBytes = max(num("retention.bytes"), 0)
		ms := num("retention.ms")
		if o.RetentionTime = duration(ms); ms == 0 {
			o.RetentionTime = time.Millisecond // 0 is the engine's word for no limit
		}
	}
	return o
}

// MinISR is how many replicas of a topic must be in sync, or all where it has fewer.
func MinISR(v *config.View, t *meta.Topic) int {
	return int(v.Topic(withDefaults(v, t), minISRKey).Num)
}

// leastInternalBatch is what the broker's own records may need: a group goes into one batch, and a thousand members with many topics take some MiB.
const leastInternalBatch = 16 << 20

// Kafka takes smaller values, which would make a file or an index entry of each batch. They are kept and shown, and count as these.
const (
	leastSegment  = 64 << 10
	leastInterval = 64
	leastIndexed  = 4 << 10
)

// indexed is how large a segment is when its index is full: an entry of 8 bytes stands for at least an interval of it.
func indexed(indexBytes, interval int64) int64 { return max(indexBytes/8*interval, leastIndexed) }

func levelsOf(v *config.View, set map[string]string) codec.Levels {
	level := func(name string) int { return int(v.Topic(set, name).Num) }
	return codec.Levels{Gzip: level("compression.gzip.level"), LZ4: level("compression.lz4.level"), Zstd: level("compression.zstd.level")}
}

// rulesOf is what a topic's settings ask of a batch.
func rulesOf(v *config.View, set map[string]string) admit.Rules {
	r := admit.Rules{
		RequiresKey: slices.Contains(v.Topic(set, "cleanup.policy").Items, "compact"),
		AppendTime:  v.Topic(set, "message.timestamp.type").Raw == "LogAppendTime",
		BeforeMs:    v.Topic(set, "message.timestamp.before.max.ms").Num,
		AfterMs:     v.Topic(set, "message.timestamp.after.max.ms").Num,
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

// codecs are the values of compression.type, but for producer, which changes nothing.
var codecs = map[string]batch.Codec{"uncompressed": batch.None, "gzip": batch.Gzip, "snappy": batch.Snappy, "lz4": batch.LZ4, "zstd": batch.Zstd}

// durability maps Kafka's flush settings: one record at a time is before the acknowledgement; more is left to the time, and
// without a time to the kernel.
func durability(messages, ms int64) (engine.Durability, time.Duration) {
	switch {
	case messages <= 1 || ms == 0:
		return engine.Fsync, 0
	case duration(ms) > 0:
		return engine.Interval, duration(ms)
	}
	return engine.PageCache, 0
}

// duration is so many milliseconds; 0, no limit, for negative ones and those beyond what a Duration holds.
func duration(ms int64) time.Duration {
	if ms < 0 || ms > int64(math.MaxInt64/time.Millisecond) {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}
