package config

// TopicDefs are the per-topic settings: all of Kafka's, with Kafka's limits. A tuning setting is accepted even if it
// has no effect, because rejecting it would fail all other settings in the request. A value that requests an
// unsupported feature is rejected.
var TopicDefs = []Def{
	{Name: "autopilot.balance", Kind: Bool, Default: "true", Own: true, ClusterOnly: true,
		Doc: "Let the autopilot move the topic's replicas to balance the cluster. false keeps a manual placement, except that the replicas of a dead broker are still replaced."},
	{Name: "cleanup.policy", Kind: List, Check: cleanupPolicy, Broker: "log.cleanup.policy",
		Doc: "delete removes segments by age and size. compact keeps the last record of each key, and rejects records without a key. List both to combine them, or neither to keep everything."},
	{Name: "compressed.records.check", Kind: Bool, Default: "true", Own: true,
		Doc: "Decompress and validate compressed batches before acknowledging them, as Kafka does: the broker rejects unreadable batches, and takes the maximum timestamp from the records. false trusts the producers and saves CPU time; a batch is then decompressed only if another setting needs its records."},
	{Name: "compression.gzip.level", Kind: Int, Lo: -1, Hi: 9, Check: gzipLevel, Broker: "compression.gzip.level",
		Doc: "The gzip level for recompression: from 1 (fastest) to 9 (smallest), or -1 for the library's default."},
	{Name: "compression.lz4.level", Kind: Int, Lo: 1, Hi: 17, Broker: "compression.lz4.level",
		Doc: "The lz4 level for recompression. As in Kafka, 9 selects the fast compressor; among the other levels, a higher one compresses more."},
	{Name: "compression.type", Kind: String, Check: oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
		Broker: "compression.type",
		Doc:    "producer stores batches as they arrive. With a codec or uncompressed, the broker recompresses batches in any other format."},
	{Name: "compression.zstd.level", Kind: Int, Lo: -131072, Hi: 22, Broker: "compression.zstd.level",
		Doc: "The zstd level for recompression. Levels map to four speeds: below 3, 3 to 5, 6 to 9, and from 10."},
	{Name: "confluent.key.schema.validation", Kind: Bool, Default: "false", Own: true,
		Doc: "Reject a batch (INVALID_RECORD) unless each non-null key names a schema that the built-in schema registry has under the expected subject."},
	{Name: "confluent.key.subject.name.strategy", Kind: String, Default: strategyPackage + TopicNameStrategy, Check: subjectStrategy, Own: true,
		Doc: "The subject that schema validation expects for keys: TopicNameStrategy (TOPIC-key), RecordNameStrategy (the record's name) or TopicRecordNameStrategy (TOPIC-NAME). The Java package is optional."},
	{Name: "confluent.value.schema.validation", Kind: Bool, Default: "false", Own: true,
		Doc: "Like confluent.key.schema.validation, for values."},
	{Name: "confluent.value.subject.name.strategy", Kind: String, Default: strategyPackage + TopicNameStrategy, Check: subjectStrategy, Own: true,
		Doc: "Like confluent.key.subject.name.strategy, for values. TopicNameStrategy expects TOPIC-value."},
	{Name: "delete.retention.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.cleaner.delete.retention.ms",
		Doc: "How long a compacted topic retains removable tombstones and transaction markers. They stay longer while a replica is out of sync."},
	{Name: "errors.deadletterqueue.group.enable", Kind: Bool, Default: "false",
		Doc: "Allow share groups to write dead letters to this topic. The broker writes them without checking ACLs, so this setting is the permission."},
	{Name: "file.delete.delay.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.segment.delete.delay.ms", NoEffect: deleteDelay,
		Doc: "The delay before the files of a deleted segment are removed."},
	{Name: "flush.messages", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.flush.interval.messages",
		Doc: "1: the broker flushes each record to disk before acknowledging it. Above 1: it acknowledges records from the page cache, and flushes them according to flush.ms."},
	{Name: "flush.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.flush.interval.ms",
		Doc: "The maximum time until the broker flushes records that it acknowledged from the page cache. 0 acts as flush.messages=1, and the maximum value leaves flushing to the kernel."},
	{Name: "follower.replication.throttled.replicas", Kind: List, Check: checkThrottled,
		Doc: "The replicas that follower.replication.throttled.rate applies to while they are out of sync: PARTITION:BROKER,… or *."},
	{Name: "index.interval.bytes", Kind: Int, Lo: 0, Hi: maxInt32, Broker: "log.index.interval.bytes",
		Doc: "The number of log bytes per entry of the sparse offset index. A change applies to new segments. Values below 64 act as 64."},
	{Name: "leader.replication.throttled.replicas", Kind: List, Check: checkThrottled, NoEffect: oneSide,
		Doc: "The replicas whose replication is throttled on the leader's side."},
	{Name: "local.retention.bytes", Kind: Long, Lo: -2, Hi: maxInt64, Broker: "log.local.retention.bytes", Tiered: true,
		Doc: "With tiered storage, the size limit of a partition's local log. -2 means retention.bytes, which also caps it. Records stay until they are uploaded."},
	{Name: "local.retention.ms", Kind: Long, Lo: -2, Hi: maxInt64, Broker: "log.local.retention.ms", Tiered: true,
		Doc: "With tiered storage, how long a segment stays on the local disk. -2 means retention.ms, which also caps it. Records stay until they are uploaded."},
	{Name: "max.compaction.lag.ms", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.cleaner.max.compaction.lag.ms",
		Doc: "A record of this age is compacted regardless of the dirty ratio. If cleanup.policy is compact, the broker also rolls segments of this age, and uploads the compacted log to tiered storage again, so that a deleted value is erased by a deadline even if no record follows."},
	{Name: "max.decompressed.message.bytes", Kind: Int, Lo: 1, Hi: MaxRecordBytes, Broker: "max.decompressed.message.bytes",
		Doc: "The largest record accepted in a compressed batch, measured after decompression. A larger one fails its batch with INVALID_RECORD. Records that are already stored are not affected."},
	{Name: "max.message.bytes", Kind: Int, Lo: 0, Hi: maxInt32, Broker: "message.max.bytes",
		Doc: "The maximum size of a record batch, after compression. Its decompressed size is limited to the same value or 16 MiB, whichever is larger."},
	{Name: "message.timestamp.after.max.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.message.timestamp.after.max.ms",
		Doc: "The broker rejects a record whose timestamp is further in the future than this (INVALID_TIMESTAMP). Ignored with LogAppendTime."},
	{Name: "message.timestamp.before.max.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.message.timestamp.before.max.ms",
		Doc: "The broker rejects a record whose timestamp is further in the past than this (INVALID_TIMESTAMP). Ignored with LogAppendTime."},
	{Name: "message.timestamp.type", Kind: String, Check: oneOf("CreateTime", "LogAppendTime"), Broker: "log.message.timestamp.type",
		Doc: "CreateTime keeps the producer's timestamps. LogAppendTime stamps each batch with the broker's time."},
	{Name: "min.cleanable.dirty.ratio", Kind: Double, Check: ratio, Broker: "log.cleaner.min.cleanable.ratio",
		Doc: "The cleaner compacts the log when its uncompacted share exceeds this ratio."},
	{Name: "min.compaction.lag.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.cleaner.min.compaction.lag.ms",
		Doc: "The minimum age of a record before it can be compacted."},
	{Name: "min.insync.replicas", Kind: Int, Lo: 1, Hi: maxInt32, Broker: "min.insync.replicas",
		Doc: "The minimum ISR size for a write with acks=all, capped at the topic's replication factor."},
	{Name: "mirror.cutovers", Kind: Int, Default: "0", Lo: 0, Hi: maxInt32, Own: true,
		Doc: "Shown only for mirror topics: how often the topic has been cut over. The broker raises it. A mirror that replaces a topic names the count that it has seen, so a delayed request cannot delete what producers wrote after a cutover."},
	{Name: "mirror.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "The topic is a mirror topic, which `streambus mirror` fills at the offsets of another cluster. Until the cutover, producers are refused, and the source's log start offset applies instead of retention.ms and retention.bytes. Deleting the setting keeps its value. While it is an override, deleting the override of a retention setting or a limit keeps that value too, unless the broker's is higher."},
	{Name: "preallocate", Kind: Bool, Broker: "log.preallocate",
		Doc: "Preallocate a whole segment when it is created, instead of in steps."},
	{Name: "remote.copy.lag.bytes", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.remote.copy.lag.bytes", NoEffect: uploadInterval,
		Doc: "With tiered storage, how many bytes must follow a segment before it is uploaded; -1: local.retention.bytes."},
	{Name: "remote.copy.lag.ms", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.remote.copy.lag.ms", NoEffect: uploadInterval,
		Doc: "With tiered storage, how old a segment must be before it is uploaded; -1: local.retention.ms."},
	{Name: "remote.log.copy.disable", Kind: Bool, Default: "false", Tiered: true,
		Doc: "With tiered storage, stop uploading. What is in the bucket stays readable."},
	{Name: "remote.log.delete.on.disable", Kind: Bool, Default: "false", Tiered: true,
		Doc: "With tiered storage, allow remote.storage.enable=false, which deletes the uploaded records."},
	{Name: "remote.restore.replication.factor", Kind: Int, Default: "0", Lo: 0, Hi: 255, Own: true, Tiered: true,
		Doc: "Set by `streambus restore`, to the topic's replication factor in the old cluster. The controller adds replicas as brokers join, and deletes the setting when the topic has that many. Set it to 0 to stay with fewer; deleting it changes nothing."},
	{Name: "remote.storage.enable", Kind: Bool, Default: "false", TieredDefault: "true",
		Doc: "Upload the topic's records to the bucket. With false, a restore brings the topic back empty. true needs remote.storage.url on the brokers."},
	{Name: "retention.bytes", Kind: Long, Broker: "log.retention.bytes",
		Doc: "Retention deletes a partition's oldest segments as long as the remaining ones hold at least this many bytes. A negative value means no limit."},
	{Name: "retention.ms", Kind: Long, Lo: -1, Hi: maxInt64, Broker: "log.retention.ms",
		Doc: "Retention deletes a segment when its newest record is older than this. -1 means no limit."},
	{Name: "schema.registry.managed", Kind: Bool, Default: "false", Own: true,
		Doc: "Only for _schemas: the built-in schema registry is the topic's only writer, and the broker protects the topic. The registry sets it when it creates the topic; `streambus schema adopt` sets it on an existing one. Deleting the setting keeps its value."},
	{Name: "schema.registry.takeovers", Kind: Int, Default: "0", Lo: 0, Hi: maxInt32, Own: true,
		Doc: "Only for _schemas: how often the topic has been cut over from a mirror without verification, or from a restored cluster. The broker raises it, and the built-in schema registry skips 1,000,000 IDs each time, because the source may have assigned them."},
	{Name: "segment.bytes", Kind: Int, Lo: 14, Hi: maxInt32, Broker: "log.segment.bytes",
		Doc: "The broker rolls a segment before it would exceed this size. Values below 65536 act as 65536."},
	{Name: "segment.index.bytes", Kind: Int, Lo: 4, Hi: maxInt32, Broker: "log.index.size.max.bytes",
		Doc: "The maximum size of a segment's offset index, at 8 bytes per entry. The broker rolls a segment whose index is full."},
	{Name: "segment.jitter.ms", Kind: Long, Lo: 0, Hi: maxInt64, Broker: "log.roll.jitter.ms",
		Doc: "The maximum jitter subtracted from segment.ms, so that partitions do not all roll at once."},
	{Name: "segment.ms", Kind: Long, Lo: 1, Hi: maxInt64, Broker: "log.roll.ms",
		Doc: "The broker rolls a segment of this age, so that it can be deleted or compacted."},
	{Name: "unclean.leader.election.enable", Kind: Bool, Broker: "unclean.leader.election.enable",
		Doc: "Allow an out-of-sync replica to become leader when no in-sync replica is available. Records that it lacks are lost."},
}

// MaxRecordBytes is the default and the largest value of max.decompressed.message.bytes. It means no limit.
const MaxRecordBytes = maxInt32 - 8

// Reasons why settings have no effect.
const (
	oneSide        = "replication is throttled on followers only (follower.replication.throttled.rate)"
	uploadInterval = "remote.upload.interval.ms decides when records are uploaded"
	deleteDelay    = "a deleted segment's files are removed after its last reader finishes and a checkpoint is written"

	embeddedController = "every broker has an embedded controller"
	noStreamsGroups    = "streams groups are not supported"
)

// Dropped reports whether Kafka 4 has removed a topic setting. Topics migrated from older versions still carry such
// settings, so the broker accepts them. It neither stores nor shows them, because they would break a later migration to
// Kafka 4.
func Dropped(name string) bool {
	return name == "message.downconversion.enable" || name == "message.format.version" || name == "message.timestamp.difference.max.ms"
}
