package config

import "slices"

// logDefs are the broker's defaults for the settings of topics (TopicDefs), and what else concerns logs.
var logDefs = []Def{
	{Name: "log.flush.interval.messages", Kind: Long, Default: "1", Lo: 1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc: "1: a record is on the disk before it is acknowledged. More: it is acknowledged from the page cache, and log.flush.interval.ms says when it is flushed. Default for flush.messages of topics.",
		Why: "Kafka never flushes and relies on replicas; a single broker would lose acknowledged records in a power cut. The commit log makes it cheap."},
	{Name: "log.flush.interval.ms", Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc: "How long records that are acknowledged from the page cache (log.flush.interval.messages above 1) may wait for a flush; the largest number leaves it to the kernel. Default for flush.ms of topics."},
	{Name: "log.index.interval.bytes", Kind: Int, Default: "4096", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "Bytes of log per entry of the sparse offset index; below 64 is as 64."},
	{Name: "log.retention.bytes", Kind: Long, Default: "-1", Importance: High, Dynamic: true,
		Doc: "The oldest segments of a partition are deleted while the others hold as much as this; below 0: no limit. Default for retention.bytes of topics."},
	{Name: "log.retention.check.interval.ms", Kind: Long, Default: "30000", Lo: 1, Hi: maxInt64,
		Doc: "How often to look for segments that retention allows to delete.",
		Why: "Kafka's 300000 lets a full disk wait for five minutes; a look costs microseconds."},
	{Name: "log.retention.ms", Kind: Long, Default: "604800000", Lo: -1, Hi: maxInt64, Importance: High, Dynamic: true,
		Doc: "Segments are deleted when their newest record is older; -1: no limit. Default for retention.ms of topics."},
	{Name: "log.segment.bytes", Kind: Int, Default: "1073741824", Lo: 14, Hi: maxInt32, Importance: High, Dynamic: true,
		Doc: "A segment file is closed, and the next begun, before it would grow past this; below 65536 is as 65536. Default for segment.bytes of topics."},
	{Name: "max.decompressed.message.bytes", Kind: Int, Default: "2147483639", Lo: 1, Hi: MaxRecordBytes, Dynamic: true,
		Doc: "The largest record accepted in a compressed batch, measured after decompression. Default for topics."},
	{Name: "message.max.bytes", Kind: Int, Default: "1048588", Lo: 0, Hi: maxInt32, Importance: High, Dynamic: true,
		Doc: "The largest record batch taken, compressed. Default for max.message.bytes of topics."},
	{Name: "compression.gzip.level", Kind: Int, Default: "-1", Lo: -1, Hi: 9, Check: gzipLevel, Dynamic: true,
		Doc: "How hard gzip tries when the broker recompresses (compression.type): 1 (fast) to 9 (small), or -1, the library's default. Default for topics."},
	{Name: "compression.lz4.level", Kind: Int, Default: "9", Lo: 1, Hi: 17, Dynamic: true,
		Doc: "How hard lz4 tries when the broker recompresses: 9 is the fast way, as in Kafka; of the others, a higher one compresses more. Default for topics."},
	{Name: "compression.type", Kind: String, Default: "producer", Check: oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), Dynamic: true, Importance: High,
		Doc: "producer: batches are kept as they come. A codec or uncompressed: others are recompressed before they are appended, which costs CPU for every produce request. Default for topics."},
	{Name: "compression.zstd.level", Kind: Int, Default: "3", Lo: -131072, Hi: 22, Dynamic: true,
		Doc: "How hard zstd tries when the broker recompresses. There are four steps: below 3, from 3, from 6, from 10. Default for topics."},
	{Name: "log.cleaner.delete.retention.ms", Kind: Long, Default: "86400000", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "How long a compacted log keeps tombstones and transaction markers that could go, so that readers from the start see them. Default for delete.retention.ms of topics."},
	{Name: "log.cleaner.max.compaction.lag.ms", Kind: Long, Default: "9223372036854775807", Lo: 1, Hi: maxInt64, Dynamic: true,
		Doc: "A record is compacted when it is so old, whatever the dirty ratio. Default for max.compaction.lag.ms of topics."},
	{Name: "log.cleaner.min.cleanable.ratio", Kind: Double, Default: "0.5", Check: ratio, Dynamic: true,
		Doc: "A log is compacted when more than this part of it was not. Default for min.cleanable.dirty.ratio of topics."},
	{Name: "log.cleaner.min.compaction.lag.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "A record is left alone by compaction for so long. Default for min.compaction.lag.ms of topics."},
	{Name: "log.cleanup.policy", Kind: List, Default: "delete", Check: cleanupPolicy, Dynamic: true,
		Doc: "delete: segments go by age and size; compact: of each key the last record stays; both are possible; empty: nothing is deleted or compacted. Default for cleanup.policy of topics."},
	{Name: "log.index.size.max.bytes", Kind: Int, Default: "10485760", Lo: 4, Hi: maxInt32, Dynamic: true,
		Doc: "The largest offset index of a segment, at 8 bytes an entry: a segment is ended when its index would be full. Default for segment.index.bytes of topics."},
	{Name: "log.message.timestamp.after.max.ms", Kind: Long, Default: "3600000", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "A record whose timestamp lies further in the future is refused. Default for topics."},
	{Name: "log.message.timestamp.before.max.ms", Kind: Long, Default: "9223372036854775807", Lo: 0, Hi: maxInt64, Dynamic: true,
		Doc: "A record whose timestamp lies further in the past is refused. Default for topics."},
	{Name: "log.message.timestamp.type", Kind: String, Default: "CreateTime", Check: oneOf("CreateTime", "LogAppendTime"), Dynamic: true,
		Doc: "Whose clock counts: the producer's, or the broker's when it appends. Default for message.timestamp.type of topics."},
	{Name: "log.preallocate", Kind: Bool, Default: "false", Dynamic: true,
		Doc: "Reserve disk space for a whole segment when it begins, not in steps. Default for preallocate of topics."},
	{Name: "log.roll.jitter.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, Dynamic: true, Importance: High,
		Doc: "Segments are ended by age up to so much earlier, each log at a time of its own. Default for segment.jitter.ms of topics."},
	{Name: "log.roll.ms", Kind: Long, Default: "604800000", Lo: 1, Hi: maxInt64, Dynamic: true, Importance: High,
		Doc: "A segment is ended when it was begun so long ago, so that it can be deleted or compacted. Default for segment.ms of topics."},
	{Name: "log.segment.delete.delay.ms", Kind: Long, Default: "60000", Lo: 0, Hi: maxInt64, Dynamic: true, Importance: High, NoEffect: deleteDelay,
		Doc: "How long the files of deleted segments stay. Default for file.delete.delay.ms of topics."},
	{Name: "min.insync.replicas", Kind: Int, Default: "1", Lo: 1, Hi: maxInt32, Dynamic: true, Importance: High,
		Doc: "How many replicas must have a record before acks=all is answered, or all that the topic has if these are fewer. If it is not set, __consumer_offsets uses 2."},
}

// isUnit says that a key only gives another one in another way.
func isUnit(name string) bool {
	return slices.ContainsFunc(unitDefs, func(d Def) bool { return d.Name == name })
}

// units are other units for a key (unitDefs): they count when the key itself is not given.
var units = []struct {
	name, key string
	factor    int64
}{ // of one key, the earlier wins
	{"log.retention.minutes", "log.retention.ms", 60_000},
	{"log.retention.hours", "log.retention.ms", 3_600_000},
	{"log.roll.hours", "log.roll.ms", 3_600_000},
	{"log.roll.jitter.hours", "log.roll.jitter.ms", 3_600_000},
}
