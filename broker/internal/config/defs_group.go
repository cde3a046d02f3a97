package config

import "slices"

// coordinatorDefs are the settings of groups, committed offsets and transactions.
var coordinatorDefs = []Def{
	{Name: "group.initial.rebalance.delay.ms", Kind: Int, Default: "500", Lo: 0, Hi: maxInt32,
		Doc:           "How long the first rebalance of an empty group waits for more members.",
		DefaultReason: "Kafka's 3000 delays the first message of every test, script and kcat run by three seconds. A group whose members start more than half a second apart needs one more rebalance."},
	{Name: "group.max.session.timeout.ms", Kind: Int, Default: "1800000", Lo: 1, Hi: maxInt32,
		Doc: "The maximum session timeout that a group member may request."},
	{Name: "group.max.size", Kind: Int, Default: "2147483647", Lo: 1, Hi: maxInt32,
		Doc: "The maximum number of members in a group."},
	{Name: "group.min.session.timeout.ms", Kind: Int, Default: "6000", Lo: 1, Hi: maxInt32,
		Doc: "The minimum session timeout that a group member may request."},
	{Name: "offsets.topic.num.partitions", Kind: Int, Default: "8", Lo: 1, Hi: 1000, Importance: High,
		Doc:           "The number of partitions of __consumer_offsets. It applies only when that topic is created.",
		DefaultReason: "Kafka's 50 spread groups over many brokers. All partitions of a broker share one flush here, so more of them add no throughput, and cost open files and startup time."},
	{Name: "group.consumer.assignors", Kind: List, Default: "uniform,range", Check: checkAssignors,
		Doc: "The server-side assignors for groups of the consumer protocol (KIP-848). The first is the default."},
	{Name: "group.consumer.assignment.interval.ms", Kind: Int, Default: "1000", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The longest time for which a consumer group batches joins and leaves into one assignment. A group of fewer than 32 " +
			"members never waits, and a larger one assigns sooner if many change. Default for consumer.assignment.interval.ms of groups."},
	{Name: "group.consumer.heartbeat.interval.ms", Kind: Int, Default: "5000", Lo: 1, Hi: maxInt32,
		Doc: "The heartbeat interval of consumer group members. Default for consumer.heartbeat.interval.ms of groups."},
	{Name: "group.consumer.max.heartbeat.interval.ms", Kind: Int, Default: "15000", Lo: 1, Hi: maxInt32,
		Doc: "The maximum heartbeat interval of a consumer group."},
	{Name: "group.consumer.max.session.timeout.ms", Kind: Int, Default: "60000", Lo: 1, Hi: maxInt32,
		Doc: "The maximum session timeout of a consumer group."},
	{Name: "group.consumer.max.size", Kind: Int, Default: "2147483647", Lo: 1, Hi: maxInt32,
		Doc: "The maximum number of members in a consumer group."},
	{Name: "group.consumer.migration.policy", Kind: String, Default: "bidirectional",
		Check: oneOf("disabled", "upgrade", "downgrade", "bidirectional"),
		Doc:   "Whether a group with members may migrate between the classic and the consumer protocol, and in which direction."},
	{Name: "group.consumer.min.heartbeat.interval.ms", Kind: Int, Default: "5000", Lo: 1, Hi: maxInt32,
		Doc: "The minimum heartbeat interval of a consumer group."},
	{Name: "group.consumer.min.session.timeout.ms", Kind: Int, Default: "45000", Lo: 1, Hi: maxInt32,
		Doc: "The minimum session timeout of a consumer group."},
	{Name: "group.consumer.session.timeout.ms", Kind: Int, Default: "45000", Lo: 1, Hi: maxInt32,
		Doc: "The coordinator removes a consumer group member that sends no heartbeat for this long. Default for consumer.session.timeout.ms of groups."},
	{Name: "offset.metadata.max.bytes", Kind: Int, Default: "4096", Lo: 0, Hi: maxInt32, Importance: High,
		Doc: "The maximum size of the metadata stored with a committed offset. Values above 32767 act as 32767."},
	{Name: "offsets.retention.check.interval.ms", Kind: Long, Default: "600000", Lo: 1, Hi: maxInt64, Importance: High,
		Doc: "How often the coordinator checks for expired offsets."},
	{Name: "offsets.retention.minutes", Kind: Int, Default: "10080", Lo: 1, Hi: maxInt32, Dynamic: true, Importance: High,
		Doc: "Committed offsets expire this long after their group becomes empty or unsubscribes from the topic."},
	{Name: "offsets.topic.segment.bytes", Kind: Int, Default: "104857600", Lo: 14, Hi: maxInt32, Importance: High,
		Doc: "segment.bytes of __consumer_offsets, applied when that topic is created. Small segments are compacted sooner, which speeds up loading."},
	{Name: "producer.id.expiration.ms", Kind: Int, Default: "86400000", Lo: 1, Hi: maxInt32, Dynamic: true, Importance: Low,
		Doc: "A partition expires the state of an idempotent producer that has not written to it for this long, and can then no longer deduplicate its retries. A producer with an open transaction does not expire. Keep it above the producers' delivery.timeout.ms."},
	{Name: "transaction.abort.timed.out.transaction.cleanup.interval.ms", Kind: Int, Default: "10000", Lo: 1, Hi: maxInt32, Importance: Low,
		Doc: "How often the coordinator aborts transactions that have timed out."},
	{Name: "transaction.max.timeout.ms", Kind: Int, Default: "900000", Lo: 1, Hi: maxInt32, Importance: High,
		Doc: "The maximum transaction timeout that a producer may request."},
	{Name: "transaction.remove.expired.transaction.cleanup.interval.ms", Kind: Int, Default: "3600000", Lo: 1, Hi: maxInt32, Importance: Low,
		Doc: "How often the coordinator removes expired transactional IDs (transactional.id.expiration.ms)."},
	{Name: "transaction.state.log.num.partitions", Kind: Int, Default: "8", Lo: 1, Hi: 1000, Importance: High,
		Doc:           "The number of partitions of __transaction_state. It applies only when that topic is created.",
		DefaultReason: "See offsets.topic.num.partitions."},
	{Name: "transaction.state.log.segment.bytes", Kind: Int, Default: "104857600", Lo: 14, Hi: maxInt32, Importance: High,
		Doc: "segment.bytes of __transaction_state, applied when that topic is created."},
	{Name: "transactional.id.expiration.ms", Kind: Int, Default: "604800000", Lo: 1, Hi: maxInt32, Importance: High,
		Doc: "A transactional ID expires after being unused for this long."},
}

// quotaDefs define the windows over which client quotas are measured.
var quotaDefs = []Def{
	{Name: "controller.quota.window.num", Kind: Int, Default: "11", Lo: 1, Hi: 1000, Importance: Low,
		Doc: "The burst that controller_mutation_rate allows, as a number of windows."},
	{Name: "controller.quota.window.size.seconds", Kind: Int, Default: "1", Lo: 1, Hi: 86400, Importance: Low,
		Doc: "The length of one window of controller_mutation_rate."},
	{Name: "quota.window.num", Kind: Int, Default: "11", Lo: 1, Hi: 1000, Importance: Low,
		Doc: "The burst that byte rates and request_percentage allow, as a number of windows."},
	{Name: "quota.window.size.seconds", Kind: Int, Default: "1", Lo: 1, Hi: 86400, Importance: Low,
		Doc: "The length of one window of byte rates and request_percentage."},
}

// GroupDefs are the per-group settings.
var GroupDefs = slices.Concat(consumerGroupDefs, shareGroupDefs, streamsGroupDefs)

// groupBounds lists the group settings that the broker limits, with the broker settings that hold the limits.
var groupBounds = []struct{ name, lo, hi string }{
	{"consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	{"consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"},
	{"share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"},
	{"share.partition.max.record.locks", "group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks"},
	{"share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"},
	{"share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"},
}

var consumerGroupDefs = []Def{
	{Name: "consumer.assignment.interval.ms", Kind: Int, Lo: 0, Hi: maxInt32,
		Broker: "group.consumer.assignment.interval.ms",
		Doc:    "The longest time for which this consumer group (KIP-848) batches joins and leaves into one assignment."},
	{Name: "consumer.heartbeat.interval.ms", Kind: Int, Lo: 1, Hi: maxInt32, Broker: "group.consumer.heartbeat.interval.ms",
		Doc: "The heartbeat interval of this consumer group (KIP-848)."},
	{Name: "consumer.session.timeout.ms", Kind: Int, Lo: 1, Hi: maxInt32, Broker: "group.consumer.session.timeout.ms",
		Doc: "The coordinator removes a member of this consumer group (KIP-848) that sends no heartbeat for this long."},
}

var streamsGroupDefs = []Def{
	{Name: "streams.assignment.interval.ms", Kind: Int, Lo: 0, Hi: maxInt32,
		Broker: "group.streams.assignment.interval.ms", NoEffect: noStreamsGroups,
		Doc: "The minimum time between two assignments of this streams group."},
	{Name: "streams.assignor.name", Kind: String, Default: "sticky", NoEffect: noStreamsGroups,
		Doc: "The task assignor of this streams group."},
	{Name: "streams.heartbeat.interval.ms", Kind: Int, Lo: 1, Hi: maxInt32,
		Broker: "group.streams.heartbeat.interval.ms", NoEffect: noStreamsGroups,
		Doc: "The heartbeat interval of this streams group."},
	{Name: "streams.initial.rebalance.delay.ms", Kind: Int, Lo: 0, Hi: maxInt32,
		Broker: "group.streams.initial.rebalance.delay.ms", NoEffect: noStreamsGroups,
		Doc: "How long the first rebalance waits for more members."},
	{Name: "streams.num.standby.replicas", Kind: Int, Lo: 0, Hi: maxInt32, Broker: "group.streams.num.standby.replicas",
		NoEffect: noStreamsGroups,
		Doc:      "The number of standby replicas of each task."},
	{Name: "streams.rack.aware.assignment.tags", Kind: List, Broker: "group.streams.rack.aware.assignment.tags", NoEffect: noStreamsGroups,
		Doc: "The client tags by which standby replicas are spread."},
	{Name: "streams.session.timeout.ms", Kind: Int, Lo: 1, Hi: maxInt32, Broker: "group.streams.session.timeout.ms",
		NoEffect: noStreamsGroups,
		Doc:      "The session timeout of this streams group."},
}
