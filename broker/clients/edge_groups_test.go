package clients

// Setup steps: a static member joins a classic group and syncs; a dynamic or static member joins a KIP-848 group; a
// group commits an offset.
const (
	joined = `JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, InstanceID: me, ProtocolType: consumer, Protocols: [{Name: range, Metadata: x}]}
`
	synced = joined + `SyncGroup {Group: my-group, Generation: $Generation, MemberID: $MemberID, ProtocolType: consumer, Protocol: range, GroupAssignment: [{MemberID: $MemberID, MemberAssignment: a}]}
`
	consumerJoined = `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}
`
	static = `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, InstanceID: mine, RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}
`
	committed = `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}
`
)

// edgeGroups covers groups of both protocols.
var edgeGroups = []edgeCase{
	{steps: `FindCoordinator/<0|3> {CoordinatorKey: my-group, CoordinatorType: <0|1|2|3|-1>}`},
	{steps: `FindCoordinator/<0|3> {CoordinatorKey: ""}`},
	{steps: `FindCoordinator/6 {CoordinatorKeys: [""], CoordinatorType: <0|1>}`},
	{steps: `FindCoordinator/6 {CoordinatorKeys: <[my-group]|[]|[my-group, my-group]|[my-group, my-other]>, CoordinatorType: <0|1|2|3|-1>}`},

	{steps: `OffsetCommit {Group: <my-group|our-group>, Generation: <-1|0|1|-2>, MemberID: <""|nobody>, InstanceID: <~|""|nobody>, Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: [{Partition: <0|1|-1>, Offset: 2}]}]}`},
	{steps: `OffsetCommit {Group: our-group, Generation: <0|1>, MemberID: <""|nobody>, Topics: [{Topic: our-one, Partitions: [{Offset: 2}]}]}`},
	{steps: `OffsetCommit {Group: my-group, Generation: -1, Topics: <[]|[{Topic: our-one, Partitions: []}]|[{Topic: my-none, Partitions: []}]|[{Topic: our-one, Partitions: [{Offset: 1}]}, {Topic: my-none, Partitions: [{Offset: 1}]}, {Topic: our-three, Partitions: [{Partition: 7, Offset: 1}]}]>}`},
	{steps: `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1, Metadata: "$long$long$long$long$long$long$long$long$long$long$long$long$long$long$long$long$long"}]}]}`},
	{steps: `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: <1|-1|-2|9223372036854775807>, LeaderEpoch: <-1|-2|99>, Metadata: <~|""|note>}]}]}
		OffsetFetch/9 {Groups: [{Group: my-group}]}`},
	{steps: `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}, {Offset: 2}]}]}
		OffsetFetch/9 {Groups: [{Group: my-group}]}`},

	{steps: `OffsetFetch {Group: <our-group|my-none|"">, Groups: [{Group: <our-group|my-none|"">}]}`},
	{steps: `OffsetFetch {Group: our-group, Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: <[0]|[1]|[-1]|[]>}], Groups: [{Group: our-group, Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: <[0]|[1]|[-1]|[]>}]}]}`},
	{steps: `OffsetFetch {Group: our-group, Topics: [{Topic: our-one, Partitions: [0, 0]}], Groups: [{Group: our-group, Topics: [{Topic: our-one, Partitions: [0, 0]}]}]}`,
		deviation: onceDescribed},
	{steps: `OffsetFetch {Group: our-group, Topics: [], Groups: [{Group: our-group, Topics: []}]}`},
	{steps: `OffsetFetch {Group: our-group, Topics: [{Topic: our-one, Partitions: [0]}, {Topic: our-one, Partitions: [0]}], Groups: [{Group: our-group, Topics: [{Topic: our-one, Partitions: [0]}, {Topic: our-one, Partitions: [0]}]}]}`,
		deviation: onceDescribed},
	{steps: `OffsetFetch/8 {Groups: [{Group: our-group}, {Group: our-group}]}`, deviation: onceDescribed},
	{steps: `OffsetFetch/8 {Groups: <[]|[{Group: our-group}, {Group: my-none}]>}`},
	{steps: `OffsetFetch/9 {Groups: [{Group: <our-group|my-none>, MemberID: <~|""|nobody>, MemberEpoch: <-1|0|1>}]}`},
	{steps: consumerJoined + `OffsetFetch/9 {Groups: [{Group: my-group, MemberID: <me|""|other>, MemberEpoch: <$MemberEpoch|-1|9>}]}`},
	{steps: consumerJoined + `OffsetFetch/9 {Groups: [{Group: my-group, MemberID: ~, MemberEpoch: -1}]}`},
	{steps: consumerJoined + `OffsetFetch/9 {Groups: [{Group: my-group, MemberID: ~, MemberEpoch: 9}]}`, deviation: clearError},

	{steps: `OffsetDelete {Group: <our-group|my-none|"">, Topics: [{Topic: <our-three|my-none|"">, Partitions: [{Partition: <0|3|-1>}]}]}`},
	{steps: `OffsetDelete {Group: our-group, Topics: <[]|[{Topic: our-one, Partitions: []}]|[{Topic: our-three, Partitions: [{Partition: 0}, {Partition: 0}]}]>}`},
	{steps: committed + `OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}
		OffsetFetch {Group: my-group, Groups: [{Group: my-group}]}`},
	{steps: committed + `OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}
		<DescribeGroups {Groups: [my-group]}|DeleteGroups {Groups: [my-group]}|ListGroups {}>`, deviation: deletedImmediately},

	{steps: `JoinGroup {Group: <my-group|"">, SessionTimeoutMillis: <10000|0|-1|5999|1800001>, RebalanceTimeoutMillis: <10000|0|-1>, MemberID: <""|nobody>, InstanceID: <~|me|a/b|.>, ProtocolType: <consumer|other|"">, Protocols: <[{Name: range, Metadata: x}]|[]|[{Name: "", Metadata: x}]>}`},
	{steps: joined + `JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, InstanceID: me, MemberID: $MemberID, ProtocolType: consumer, Protocols: [{Name: other, Metadata: x}]}`,
		deviation: onlyMember},
	{steps: joined + `JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, InstanceID: <me|other|~>, MemberID: <""|nobody>, ProtocolType: <consumer|connect>, Protocols: [{Name: other, Metadata: x}]}`},
	{steps: joined + `Heartbeat {Group: my-group, Generation: <$Generation|$Generation+1|-1>, MemberID: <$MemberID|nobody|"">, InstanceID: <~|me|other>}`},
	{steps: joined + `SyncGroup {Group: my-group, Generation: <$Generation|$Generation+1>, MemberID: <$MemberID|nobody>, InstanceID: <~|me|other>, ProtocolType: <consumer|connect>, Protocol: <range|other>, GroupAssignment: <[{MemberID: $MemberID, MemberAssignment: a}]|[]|[{MemberID: nobody, MemberAssignment: a}]|[{MemberID: $MemberID, MemberAssignment: a}, {MemberID: $MemberID, MemberAssignment: b}]>}`},
	{steps: joined + `SyncGroup/5 {Group: my-group, Generation: $Generation, MemberID: $MemberID, ProtocolType: <~|consumer>, Protocol: ~, GroupAssignment: []}`},
	{steps: synced + `SyncGroup {Group: my-group, Generation: $Generation, MemberID: $MemberID, ProtocolType: consumer, Protocol: range, GroupAssignment: [{MemberID: $MemberID, MemberAssignment: b}]}`},
	{steps: synced + `OffsetCommit {Group: my-group, Generation: <$Generation|$Generation+1|-1>, MemberID: <$MemberID|nobody|"">, InstanceID: <~|me|other>, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: synced + `OffsetCommit {Group: my-group, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: synced + `<OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}|DeleteGroups {Groups: [my-group]}|DescribeGroups {Groups: [my-group]}|ListGroups {}|ConsumerGroupDescribe {Groups: [my-group]}>`},
	{steps: synced + `ConsumerGroupHeartbeat {Group: my-group, MemberID: new, RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}`},
	{steps: joined + `LeaveGroup {Group: my-group, MemberID: <$MemberID|nobody>, Members: <[{MemberID: $MemberID}]|[{MemberID: nobody}]|[{MemberID: $MemberID, InstanceID: me}]|[{MemberID: nobody, InstanceID: me}]|[{InstanceID: me}]|[{InstanceID: other}]|[{InstanceID: me}, {InstanceID: me}]|[]>}`},
	{steps: `Heartbeat {Group: <my-none|our-group|"">, Generation: <0|-1>, MemberID: <nobody|"">, InstanceID: <~|me>}`},
	{steps: `SyncGroup {Group: <my-none|our-group|"">, Generation: 0, MemberID: <nobody|"">, ProtocolType: consumer, Protocol: range}`},
	{steps: `LeaveGroup {Group: <my-none|our-group|"">, MemberID: nobody, Members: <[{MemberID: nobody}]|[{InstanceID: me}]|[]>}`},

	{steps: `DescribeGroups {Groups: <[our-group]|[]|[my-none]|[""]|[our-group, my-none]>, IncludeAuthorizedOperations: <false|true>}`},
	{steps: `DescribeGroups {Groups: [our-group, our-group]}`, deviation: onceDescribed},
	{steps: `DescribeGroups/5 {Groups: [my-none]}`},
	{steps: committed + `ListGroups {StatesFilter: <[]|[Empty]|[empty]|[Stable]|[nonsense]|[""]>, TypesFilter: <[]|[classic]|[CONSUMER]|[nonsense]>}`},
	{steps: `DeleteGroups {Groups: <[my-none]|[]|[""]|[my-none, my-none]>}`},
	{steps: committed + `DeleteGroups {Groups: <[my-group]|[my-group, my-group]|[my-group, my-none]>}`},
	{steps: committed + `DeleteGroups {Groups: [my-group]}
		<OffsetFetch {Group: my-group, Groups: [{Group: my-group}]}|DescribeGroups {Groups: [my-group]}|DeleteGroups {Groups: [my-group]}|ListGroups {}>`},

	{steps: `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, RebalanceTimeoutMillis: -2, SubscribedTopicNames: [our-one], Topics: []}`,
		deviation: rejectsInvalid},
	{steps: `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, InstanceID: "", RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}`},
	{steps: `ConsumerGroupHeartbeat {Group: <my-group|"">, MemberID: <me|"">, MemberEpoch: <0|1|-1|-2|-3>, InstanceID: <~|a>, RackID: <~|a>, RebalanceTimeoutMillis: <10000|0|-1>, SubscribedTopicNames: <[our-one]|[]|[my-none]|[""]|[our-one, our-one]|~>, ServerAssignor: <~|range|nonsense>, Topics: <[]|[{TopicID: our-one, Partitions: [0]}]>}`},
	{steps: `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, RackID: "", RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], Topics: []}`,
		deviation: optionalFields},
	{steps: `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, RebalanceTimeoutMillis: 10000, SubscribedTopicNames: [our-one], <ServerAssignor: "", Topics: []|Topics: ~>}`,
		deviation: optionalFields},
	{steps: `ConsumerGroupHeartbeat {Group: my-group, MemberID: "", MemberEpoch: <1|-1|-2>}`},
	{steps: `ConsumerGroupHeartbeat/1 {Group: my-group, MemberID: me, RebalanceTimeoutMillis: 10000, SubscribedTopicRegex: <"my-none.*"|""|"("|"(?=x)x">, SubscribedTopicNames: <~|[]>, Topics: []}`},
	{steps: consumerJoined + `ConsumerGroupHeartbeat {Group: my-group, MemberID: <me|other>, MemberEpoch: <$MemberEpoch|$MemberEpoch+1|-1|-2>}`},
	{steps: consumerJoined + `<ConsumerGroupDescribe {Groups: [my-group]}|DescribeGroups {Groups: [my-group]}|ListGroups {}|DeleteGroups {Groups: [my-group]}|OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}|Heartbeat {Group: my-group, MemberID: me, Generation: 1}|SyncGroup {Group: my-group, MemberID: me, Generation: 1, ProtocolType: consumer, Protocol: range}|JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, InstanceID: me, ProtocolType: connect, Protocols: [{Name: range, Metadata: x}]}>`},
	{steps: consumerJoined + `LeaveGroup {Group: my-group, MemberID: <me|other>, Members: <[{MemberID: me}]|[{MemberID: other}]|[{MemberID: me, InstanceID: mine}]>}`},
	{steps: static + `LeaveGroup/5 {Group: my-group, Members: <[{MemberID: me}]|[{InstanceID: mine}]|[{MemberID: me, InstanceID: mine}]|[{MemberID: other, InstanceID: mine}]|[{InstanceID: other}]>}`},
	{steps: static + `LeaveGroup {Group: my-group, Members: <[{MemberID: me}]|[{InstanceID: mine}]>}
		ConsumerGroupDescribe {Groups: [my-group]}`},
	{steps: consumerJoined + `OffsetCommit {Group: my-group, Generation: <$MemberEpoch|-1|99>, MemberID: <me|other|"">, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: committed + consumerJoined + `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, MemberEpoch: -1}
		<DescribeGroups {Groups: [my-group]}|ConsumerGroupDescribe {Groups: [my-group]}|ListGroups {}|OffsetFetch {Group: my-group, Groups: [{Group: my-group}]}|DeleteGroups {Groups: [my-group]}>`},
	{steps: consumerJoined + `ConsumerGroupHeartbeat {Group: my-group, MemberID: me, MemberEpoch: -1}
		JoinGroup {Group: my-group, SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000, InstanceID: me, ProtocolType: consumer, Protocols: [{Name: range, Metadata: x}]}`,
		deviation: generationContinues},
	{steps: `ConsumerGroupDescribe {Groups: [my-none, my-none]}`, deviation: onceDescribed},
	{steps: `ConsumerGroupDescribe {Groups: <[my-none]|[]|[""]|[our-group]>, IncludeAuthorizedOperations: <false|true>}`},
}
