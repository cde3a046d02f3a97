package clients

// Setup steps: a member joins a share group without getting partitions; an empty share group has a start offset.
const (
	shareJoined = `ShareGroupHeartbeat {GroupID: my-group, MemberID: me, SubscribedTopicNames: [my-none]}
`
	shareStarted = `AlterShareGroupOffsets {GroupID: my-group, Topics: [{Topic: our-one, Partitions: [{StartOffset: 1}]}]}
`
)

// edgeShares covers share groups. TestShareScenarios has the longer sequences.
var edgeShares = []edgeCase{
	{steps: `ShareGroupHeartbeat {GroupID: <my-group|""|our-group>, MemberID: <me|"">, MemberEpoch: <0|1|-1|-2>, RackID: <~|a>, SubscribedTopicNames: <[my-none]|[]|~|[""]|[my-none, my-none]>}`},
	{steps: `ShareGroupHeartbeat {GroupID: my-group, MemberID: me, SubscribedTopicNames: [our-one]}`, deviation: assignedAtOnce},
	{steps: shareJoined + `ShareGroupHeartbeat {GroupID: my-group, MemberID: <me|other>, MemberEpoch: <$MemberEpoch|$MemberEpoch+1|-1>}`},
	{steps: consumerJoined + `<ShareGroupHeartbeat {GroupID: my-group, MemberID: me, SubscribedTopicNames: [our-one]}|ShareGroupDescribe {GroupIDs: [my-group]}|DeleteShareGroupOffsets {GroupID: my-group, Topics: [{Topic: our-one}]}>`},
	{steps: shareJoined + `<ShareGroupDescribe {GroupIDs: [my-group], IncludeAuthorizedOperations: true}|ListGroups {}|DescribeGroups {Groups: [my-group]}|ConsumerGroupDescribe {Groups: [my-group]}|DeleteGroups {Groups: [my-group]}|Heartbeat {Group: my-group, MemberID: me, Generation: 1}|LeaveGroup {Group: my-group, MemberID: me, Members: [{MemberID: me}]}|SyncGroup {Group: my-group, MemberID: me, Generation: 1}|OffsetFetch {Group: my-group, Groups: [{Group: my-group}]}|OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}|DeleteShareGroupOffsets {GroupID: my-group, Topics: [{Topic: our-one}]}>`},
	{steps: shareJoined + `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: shareJoined + `JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, ProtocolType: consumer, Protocols: [{Name: range, Metadata: x}]}`},
	{steps: shareJoined + `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}`},
	{steps: `ShareGroupDescribe {GroupIDs: <[my-none]|[]|[""]|[our-group]>}`},
	{steps: `ShareGroupDescribe {GroupIDs: [my-none, my-none]}`, deviation: onceDescribed},

	{steps: `AlterShareGroupOffsets {GroupID: <my-group|""|our-group>, Topics: [{Topic: <our-one|my-none>, Partitions: [{Partition: <0|1>, StartOffset: <1|99|-1>}]}]}`},
	{steps: `AlterShareGroupOffsets {GroupID: my-group, Topics: [{Topic: our-one, Partitions: [{StartOffset: -2}]}]}`,
		deviation: rejectsInvalid},
	{steps: shareJoined + `AlterShareGroupOffsets {GroupID: my-group, Topics: [{Topic: our-one, Partitions: [{StartOffset: 1}]}]}`},
	{steps: `DescribeShareGroupOffsets {Groups: [{GroupID: <my-none|""|our-group>, Topics: <~|[]|[{Topic: our-one, Partitions: [0]}]>}]}`},
	{steps: shareStarted + `DescribeShareGroupOffsets {Groups: [{GroupID: my-group, Topics: <~|[]|[{Topic: our-one, Partitions: [0]}]|[{Topic: our-three, Partitions: [0]}]|[{Topic: my-none, Partitions: [0]}]>}]}`},
	{steps: `DeleteShareGroupOffsets {GroupID: <my-none|""|our-group>, Topics: [{Topic: our-one}]}`},
	{steps: shareStarted + `DeleteShareGroupOffsets {GroupID: my-group, Topics: <[{Topic: our-one}]|[{Topic: our-three}]|[{Topic: my-none}]|[]>}`},
	{steps: shareStarted + `<ShareGroupDescribe {GroupIDs: [my-group]}|ListGroups {}|DeleteGroups {Groups: [my-group]}>`},

	{steps: `ShareFetch {GroupID: <my-group|~>, MemberID: <me|""|~>, ShareSessionEpoch: <1|-1|-2>, MaxRecords: 10, BatchSize: 10}`},
	{steps: `ShareFetch {GroupID: my-group, MemberID: me, MaxRecords: 10, BatchSize: 10, Topics: <[]|[{TopicID: our-one, Partitions: [{AcknowledgementBatches: [{AcknowledgeTypes: [1]}]}]}]>}`},
	{steps: `ShareAcknowledge {GroupID: <my-group|~>, MemberID: <me|""|~>, ShareSessionEpoch: <1|0|-1>}`},
	{steps: `ShareFetch {GroupID: "", MemberID: me, ShareSessionEpoch: 1, MaxRecords: 10, BatchSize: 10}`, deviation: rejectsInvalid},
	{steps: `ShareAcknowledge {GroupID: "", MemberID: me, ShareSessionEpoch: 1}`, deviation: rejectsInvalid},
}
