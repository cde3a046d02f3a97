package config

// TopicDefs are the settings that a single topic may have: all of Kafka's, within Kafka's limits. What only tunes is taken even where it
// has no effect here, because a setting that is refused costs a topic all others of the same request. What asks for something that is
// not there is refused.
var TopicDefs = []Def{
	{Name: "cleanup.policy", Kind: List, Check: cleanupPolicy, Broker: "log.cleanup.policy",
		Doc: "delete: segments go by age and size; compact: of each key the last record stays, and records without a key are refused; or both. Empty: nothing is deleted or compacted."},
	{Name: "compressed.records.check", Kind: Bool, Default: "true", Own: true,
		Doc: "Compressed batches are opened before they are acknowledged, as in Kafka: what no consumer could read is refused, and the largest timestamp is the records'. false trusts the producers, which saves CPU time: a batch is opened only if another setting asks something of each record."},
	{Name: "compression.gzip.level", Kind: Int, Lo: -1, Hi: 9, Check: gzipLevel, Broker: "compression.gzip.level",
		Doc: "How hard gzip tries when the broker recompresses: 1 (fast) to 9 (small), or -1, the library's default."},
	{Name: "compression.lz4.level", Kind: Int, Lo: 1, Hi: 17, Broker: "compression.lz4.level",
		Doc: "How hard lz4 tries when the broker recompresses: 9 is the fast way, as in Kafka; of the others, a higher one compresses more."},
	{Name: "compression.type", Kind: String, Check: oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), Broker: "compression.type",
		Doc: "producer: batches are kept as they come. A codec or uncompressed: others are recompressed before they are appended."},
	{Name: "compression.zstd.level", Kind: Int, Lo: -131072, Hi: 22, Broker: "compression.zstd.level",
		Doc: "How hard zstd tries when the broker recompresses. There are four steps: below 3, from 3, from 6, from 10."},
	{Name: "delete.retention.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.cleaner.delete.retention.ms",
		Doc: "How long a compacted topic keeps tombstones and transaction markers that could go. While a replica is not in sync, they stay longer."},
	{Name: "errors.deadletterqueue.group.enable", Kind: Bool, Default: "false", NoEffect: noShareGroups,
		Doc: "Whether share groups may use the topic as a dead-letter queue."},
	{Name: "file.delete.delay.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.segment.delete.delay.ms", NoEffect: deleteDelay,
		Doc: "How long the files of deleted segments stay."},
	{Name: "flush.messages", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.flush.interval.messages",
		Doc: "1: a record is on the disk before it is acknowledged. More: it is acknowledged from the page cache, and flush.ms says when it is flushed."},
	{Name: "flush.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.flush.interval.ms",
		Doc: "How long records that are acknowledged from the page cache may wait for a flush; 0 is as flush.messages=1, the largest number leaves it to the kernel."},
	{Name: "follower.replication.throttled.replicas", Kind: List, Check: checkThrottled,
		Doc: "Replicas that follower.replication.throttled.rate is for, while they are not in sync: PARTITION:BROKER,… or *."},
	{Name: "index.interval.bytes", Kind: Int, Lo: 0, Hi: maxInt32, Broker: "log.index.interval.bytes",
		Doc: "Bytes of log per entry of the sparse offset index, for segments begun from then on; below 64 is as 64."},
	{Name: "leader.replication.throttled.replicas", Kind: List, Check: checkThrottled, NoEffect: oneSide,
		Doc: "As follower.replication.throttled.replicas, on the leader's side."},
	{Name: "local.retention.bytes", Kind: Long, Lo: -2, Hi: maxInt64, Broker: "log.local.retention.bytes", NoEffect: notTiered,
		Doc: "With tiered storage, how much of a partition stays on the broker's own disk; -2: retention.bytes."},
	{Name: "local.retention.ms", Kind: Long, Lo: -2, Hi: maxInt64, Broker: "log.local.retention.ms", NoEffect: notTiered,
		Doc: "With tiered storage, how long a segment stays on the broker's own disk; -2: retention.ms."},
	{Name: "max.compaction.lag.ms", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.cleaner.max.compaction.lag.ms",
		Doc: "A record is compacted when it is so old, whatever the dirty ratio; if cleanup.policy is compact, segments are ended when they are so old, too."},
	{Name: "max.decompressed.message.bytes", Kind: Int, Lo: 1, Hi: MaxRecordBytes, Broker: "max.decompressed.message.bytes",
		Doc: "The largest record accepted in a compressed batch, measured after decompression. A larger one fails its batch with INVALID_RECORD. Records that are already stored are not affected."},
	{Name: "max.message.bytes", Kind: Int, Lo: 0, Hi: maxInt32, Broker: "message.max.bytes",
		Doc: "The largest record batch taken, compressed. Its records may have as much when they are decompressed, and 16 MiB if that is more."},
	{Name: "message.timestamp.after.max.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.message.timestamp.after.max.ms",
		Doc: "A record whose timestamp lies further in the future is refused (INVALID_TIMESTAMP), unless the broker stamps."},
	{Name: "message.timestamp.before.max.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.message.timestamp.before.max.ms",
		Doc: "A record whose timestamp lies further in the past is refused (INVALID_TIMESTAMP), unless the broker stamps."},
	{Name: "message.timestamp.type", Kind: String, Check: oneOf("CreateTime", "LogAppendTime"), Broker: "log.message.timestamp.type",
		Doc: "CreateTime: records keep the producer's time. LogAppendTime: the broker stamps each batch with its own."},
	{Name: "min.cleanable.dirty.ratio", Kind: Double, Check: ratio, Broker: "log.cleaner.min.cleanable.ratio",
		Doc: "The log is compacted when more than this part of it was not."},
	{Name: "min.compaction.lag.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.cleaner.min.compaction.lag.ms",
		Doc: "A record is left alone by compaction for so long."},
	{Name: "min.insync.replicas", Kind: Int, Lo: 1, Hi: maxInt32, Broker: "min.insync.replicas",
		Doc: "How many replicas must have a record before acks=all is answered, or all that the topic has if these are fewer."},
	{Name: "mirror.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "The topic is a mirror topic, which `streambus mirror` fills at the offsets of another cluster. Until the cutover, producers are refused, and the source's log start offset applies instead of retention.ms and retention.bytes."},
	{Name: "preallocate", Kind: Bool, Broker: "log.preallocate",
		Doc: "Reserve disk space for a whole segment when it begins, not in steps."},
	{Name: "remote.copy.lag.bytes", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.remote.copy.lag.bytes", NoEffect: notTiered,
		Doc: "With tiered storage, how many bytes must follow a segment before it is uploaded; -1: local.retention.bytes."},
	{Name: "remote.copy.lag.ms", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.remote.copy.lag.ms", NoEffect: notTiered,
		Doc: "With tiered storage, how old a segment must be before it is uploaded; -1: local.retention.ms."},
	{Name: "remote.log.copy.disable", Kind: Bool, Default: "false", NoEffect: notTiered,
		Doc: "With tiered storage, whether to stop copying segments away."},
	{Name: "remote.log.delete.on.disable", Kind: Bool, Default: "false", NoEffect: notTiered,
		Doc: "With tiered storage, whether what was copied away is deleted when it is switched off."},
	{Name: "remote.storage.enable", Kind: Bool, Default: "false", Check: noTiering,
		Doc: "Tiered storage. It is not served, so only false is taken."},
	{Name: "retention.bytes", Kind: Long, Broker: "log.retention.bytes",
		Doc: "The oldest segments of a partition are deleted while the others hold as much as this; below 0: no limit."},
	{Name: "retention.ms", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.retention.ms",
		Doc: "Segments are deleted when their newest record is older; -1: no limit."},
	{Name: "segment.bytes", Kind: Int, Lo: 14, Hi: maxInt32, Broker: "log.segment.bytes",
		Doc: "A segment file is closed, and the next begun, before it would grow past this; below 65536 is as 65536."},
	{Name: "segment.index.bytes", Kind: Int, Lo: 4, Hi: maxInt32, Broker: "log.index.size.max.bytes",
		Doc: "The largest offset index of a segment, at 8 bytes an entry: a segment is ended when its index would be full."},
	{Name: "segment.jitter.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.roll.jitter.ms",
		Doc: "Segments are ended by age up to so much earlier, each partition at a time of its own."},
	{Name: "segment.ms", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.roll.ms",
		Doc: "A segment is ended when it was begun so long ago, so that it can be deleted or compacted."},
	{Name: "unclean.leader.election.enable", Kind: Bool, Broker: "unclean.leader.election.enable",
		Doc: "Whether a replica that is not in sync may lead."},
}

// MaxRecordBytes is the default and the largest value of max.decompressed.message.bytes. It means no limit.
const MaxRecordBytes = maxInt32 - 8

// Why settings have no effect.
const (
	oneSide     = "who copies keeps to follower.replication.throttled.rate"
	notTiered   = "tiered storage is not served"
	deleteDelay = "the files of deleted segments go when their last reader has left and a checkpoint was made"

	noShareGroups   = "share groups are not served"
	noStreamsGroups = "streams groups are not served"
)

// Dropped says that a topic setting is one that Kafka had before version 4. Topics that are brought along from there still name it, so it is
// passed over, and neither kept nor shown: a topic that is brought on to Kafka 4 would fail by it.
func Dropped(name string) bool {
	return name == "message.downconversion.enable" || name == "message.format.version" || name == "message.timestamp.difference.max.ms"
}
