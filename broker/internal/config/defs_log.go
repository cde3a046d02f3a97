package config

import "slices"

// logDefs are the log settings, most of them defaults for TopicDefs.
var logDefs = []Def{
	{Name: "log.flush.interval.messages", Kind: Long, Default: "1", Lo: 1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc:           "1: each record is flushed to disk before it is acknowledged. Above 1: the broker acknowledges records from the page cache, and flushes a partition before it acknowledges that many unflushed ones, or after log.flush.interval.ms. Kafka's default, 9223372036854775807, acts as 1 unless log.flush.interval.ms sets a time limit. Default for flush.messages of topics.",
		DefaultReason: "Kafka does not flush and relies on replication, so a single broker would lose acknowledged records in a power failure. Group commit makes flushing cheap."},
	{Name: "log.flush.interval.ms", WhileUnset: ShowNull, Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc: "The maximum time until the broker flushes records that it acknowledged from the page cache (log.flush.interval.messages above 1). The maximum value sets no time limit. Default for flush.ms of topics."},
	{Name: "log.index.interval.bytes", Kind: Int, Default: "4096", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The number of log bytes per entry of the sparse offset index. Values below 64 act as 64."},
	{Name: "log.retention.bytes", Kind: Long, Default: "-1", Importance: High, Dynamic: true,
		Doc: "Retention deletes a partition's oldest segments as long as the remaining ones hold at least this many bytes. A negative value means no limit. Default for retention.bytes of topics."},
	{Name: "log.retention.check.interval.ms", Kind: Long, Default: "30000", Lo: 1, Hi: maxInt64,
		Doc:           "How often the broker checks for segments that retention can delete.",
		DefaultReason: "With Kafka's 300000, a full disk waits five minutes for space. A check takes microseconds."},
	{Name: "log.retention.ms", WhileUnset: ShowNull, Kind: Long, Default: "604800000", Lo: -1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc: "Retention deletes a segment when its newest record is older than this. -1 means no limit. Default for retention.ms of topics."},
	{Name: "log.segment.bytes", Kind: Int, Default: "1073741824", TieredDefault: "134217728", Lo: 14, Hi: maxInt32, Importance: High, Dynamic: true,
		Doc: "The broker rolls a segment before it would exceed this size. Values below 65536 act as 65536, and small values as 128 MiB while file descriptors are scarce. Default for segment.bytes of topics."},
	{Name: "max.decompressed.message.bytes", Kind: Int, Default: "2147483639", Lo: 1, Hi: MaxRecordBytes, Dynamic: true,
		Doc: "The largest record accepted in a compressed batch, measured after decompression. Default for topics."},
	{Name: "message.max.bytes", Kind: Int, Default: "1048588", Lo: 0, Hi: maxInt32, Importance: High, Dynamic: true,
		Doc: "The maximum size of a record batch, after compression. Default for max.message.bytes of topics."},
	{Name: "compression.gzip.level", Kind: Int, Default: "-1", Lo: -1, Hi: 9, Check: gzipLevel, Dynamic: true,
		Doc: "The gzip level for recompression (compression.type): from 1 (fastest) to 9 (smallest), or -1 for the library's default. Default for topics."},
	{Name: "compression.lz4.level", Kind: Int, Default: "9", Lo: 1, Hi: 17, Dynamic: true,
		Doc: "The lz4 level for recompression. As in Kafka, 9 selects the fast compressor; among the other levels, a higher one compresses more. Default for topics."},
	{Name: "compression.type", Kind: String, Default: "producer",
		Check: oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), Dynamic: true, Importance: High,
		Doc: "producer stores batches as they arrive. With a codec or uncompressed, the broker recompresses batches in any other format, which costs CPU time on each produce request. Default for topics."},
	{Name: "compression.zstd.level", Kind: Int, Default: "3", Lo: -131072, Hi: 22, Dynamic: true,
		Doc: "The zstd level for recompression. Levels map to four speeds: below 3, 3 to 5, 6 to 9, and from 10. Default for topics."},
	{Name: "log.cleaner.dedupe.buffer.size", Kind: Long, Default: "1073741824", Dynamic: true,
		Doc:           "The most memory for the key maps of all cleaner threads, from 1 MiB up to an eighth of the memory limit. A key takes 27 bytes. A log with more new keys than fit is compacted in several rounds, each of which rereads it.",
		DefaultReason: "Kafka allocates its 134217728 for good. Here a map grows with the keys and is released after the round, so a high limit costs nothing."},
	{Name: "log.cleaner.delete.retention.ms", Kind: Long, Default: "86400000", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "How long a compacted log retains removable tombstones and transaction markers, so that consumers reading from the start see them. Default for delete.retention.ms of topics."},
	{Name: "log.cleaner.io.max.bytes.per.second", Kind: Double, Default: "1.7976931348623157E308", Dynamic: true,
		Doc: "The maximum rate at which all cleaner threads together read and write. The default, or a value that is not positive, means no limit."},
	{Name: "log.cleaner.max.compaction.lag.ms", Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64, Dynamic: true,
		Doc: "A record of this age is compacted regardless of the dirty ratio. Default for max.compaction.lag.ms of topics."},
	{Name: "log.cleaner.min.cleanable.ratio", Kind: Double, Default: "0.5", Check: ratio, Dynamic: true,
		Doc: "The cleaner compacts a log when its uncompacted share exceeds this ratio. Default for min.cleanable.dirty.ratio of topics."},
	{Name: "log.cleaner.min.compaction.lag.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "The minimum age of a record before it can be compacted. Default for min.compaction.lag.ms of topics."},
	{Name: "log.cleaner.threads", Kind: Int, Default: "1", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "How many logs are compacted at the same time; 0 acts as 1. While all threads are busy, one more compacts internal topics and logs of up to 128 MiB."},
	{Name: "log.cleanup.policy", Kind: List, Default: "delete", Check: cleanupPolicy, Dynamic: true,
		Doc: "delete removes segments by age and size. compact keeps the last record of each key. List both to combine them, or neither to keep everything. Default for cleanup.policy of topics."},
	{Name: "log.index.size.max.bytes", Kind: Int, Default: "10485760", Lo: 4, Hi: maxInt32, Dynamic: true,
		Doc: "The maximum size of a segment's offset index, at 8 bytes per entry. The broker rolls a segment whose index is full. Default for segment.index.bytes of topics."},
	{Name: "log.message.timestamp.after.max.ms", Kind: Long, Default: "3600000", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "The broker rejects a record whose timestamp is further in the future than this. Default for topics."},
	{Name: "log.message.timestamp.before.max.ms", Kind: Long, Default: "9223372036854775807", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "The broker rejects a record whose timestamp is further in the past than this. Default for topics."},
	{Name: "log.message.timestamp.type", Kind: String, Default: "CreateTime", Check: oneOf("CreateTime", "LogAppendTime"), Dynamic: true,
		Doc: "CreateTime keeps the producer's timestamps. LogAppendTime replaces them with the broker's time. Default for message.timestamp.type of topics."},
	{Name: "log.preallocate", Kind: Bool, Default: "false", Dynamic: true,
		Doc: "Preallocate a whole segment when it is created, instead of in steps. Default for preallocate of topics."},
	{Name: "log.roll.jitter.ms", WhileUnset: ShowNull, Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, Dynamic: true, Importance: High,
		Doc: "The maximum jitter subtracted from log.roll.ms, so that logs do not all roll at once. Default for segment.jitter.ms of topics."},
	{Name: "log.roll.ms", WhileUnset: ShowNull, Kind: Long, Default: "604800000", Lo: 1, Hi: maxInt64, Dynamic: true, Importance: High,
		Doc: "The broker rolls a segment of this age, so that it can be deleted or compacted. Default for segment.ms of topics."},
	{Name: "log.segment.delete.delay.ms", Kind: Long, Default: "60000", Lo: 0, Hi: maxInt64, Dynamic: true,
		Importance: High, NoEffect: deleteDelay,
		Doc: "The delay before the files of a deleted segment are removed. Default for file.delete.delay.ms of topics."},
	{Name: "min.insync.replicas", Kind: Int, Default: "1", Lo: 1, Hi: maxInt32, Dynamic: true, Importance: High,
		Doc: "The minimum ISR size for a write with acks=all, capped at the topic's replication factor. If it is not set, topics with three or more replicas and __consumer_offsets use 2."},
}

// isUnit reports whether a key is an alternative name or unit of another setting.
func isUnit(name string) bool {
	return slices.ContainsFunc(unitDefs, func(d Def) bool { return d.Name == name })
}

// units convert the settings of unitDefs to their main setting.
var units = []struct {
	name, key string
	factor    int64
}{ // for each key, the first match wins
	{"log.retention.minutes", "log.retention.ms", 60_000},
	{"log.retention.hours", "log.retention.ms", 3_600_000},
	{"log.roll.hours", "log.roll.ms", 3_600_000},
	{"log.roll.jitter.hours", "log.roll.jitter.ms", 3_600_000},
}
