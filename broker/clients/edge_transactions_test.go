package clients

// Setup steps: a transactional producer; the same with a partition added; with records produced; with a pending offset
// commit.
const (
	producer = `InitProducerID {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000}
`
	begun = producer + `AddPartitionsToTxn/3 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Topics: [{Topic: our-three, Partitions: [0]}]}
`
	produced = newTopic + producer + `Produce {Acks: -1, TimeoutMillis: 5000, TransactionID: my-transaction, Topics: [{Topic: my-new, Partitions: [{Records: $transactional}]}]}
`
	pending = producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Group: my-group}
		TxnOffsetCommit/3 {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}
`
)

// edgeTransactions covers idempotent and transactional producers.
var edgeTransactions = []edgeCase{
	{steps: `InitProducerID {TransactionalID: <my-transaction|~|"">, TransactionTimeoutMillis: <10000|0|-1|900001>}`},
	{steps: `InitProducerID {TransactionalID: ~, TransactionTimeoutMillis: <0|-1>}`},
	{steps: `InitProducerID/5 {TransactionalID: ~, TransactionTimeoutMillis: 10000, ProducerID: <-1|99|-2>, ProducerEpoch: <-1|0|-2>}`},
	{steps: `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, ProducerID: <99|-1>, ProducerEpoch: <0|-1>}`},
	{steps: `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, <ProducerID: -2, ProducerEpoch: 0|ProducerID: 99, ProducerEpoch: -2>}`,
		deviation: rejectsInvalid},
	{steps: producer + `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>}`},

	{steps: `AddPartitionsToTxn/3 {TransactionalID: <my-none|"">, ProducerID: <99|-1>, ProducerEpoch: 0, Topics: [{Topic: our-three, Partitions: [0]}]}`},
	{steps: `AddPartitionsToTxn {Transactions: [{TransactionalID: my-none, ProducerID: 99, Topics: [{Topic: our-three, Partitions: [0]}]}]}`},
	{steps: producer + `AddPartitionsToTxn/<0|3> {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Topics: [{Topic: <our-three|my-none|""|__consumer_offsets>, Partitions: <[0, 1]|[0, 0]|[0, 99]|[-1]|[]>}]}`},
	{steps: producer + `AddPartitionsToTxn/3 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Topics: <[]|[{Topic: my-none, Partitions: [0]}, {Topic: our-three, Partitions: [0]}]>}`},
	{steps: producer + `AddPartitionsToTxn {Transactions: [{TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, VerifyOnly: <false|true>, Topics: [{Topic: our-three, Partitions: [0]}]}]}`},

	{steps: `AddOffsetsToTxn {TransactionalID: <my-none|"">, ProducerID: <99|-1>, Group: my-group}`},
	{steps: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Group: ""}`,
		deviation: rejectsInvalid},
	{steps: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Group: my-group}`},

	{steps: `EndTxn {TransactionalID: <my-none|"">, ProducerID: <99|-1>, Commit: <true|false>}`},
	{steps: producer + `EndTxn/<1|4|5> {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Commit: <true|false>}`},
	{steps: begun + `EndTxn/4 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Commit: <true|false>}
		EndTxn/4 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Commit: true}`},
	{steps: begun + `<DescribeTransactions {TransactionalIDs: [my-transaction]}|ListTransactions {}>`},

	{steps: `TxnOffsetCommit {TransactionalID: <my-none|"">, Group: my-group, ProducerID: <99|-1>, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Group: my-group}
		TxnOffsetCommit/<2|3> {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1>, Generation: <-1|0|1>, MemberID: <""|nobody>, InstanceID: <~|me>, Topics: <[{Topic: our-one, Partitions: [{Offset: 1}]}]|[]|[{Topic: our-one, Partitions: []}]|[{Topic: our-one, Partitions: [{Offset: -1}]}]|[{Topic: our-one, Partitions: [{Partition: 9, Offset: 1}]}]|[{Topic: my-none, Partitions: [{Offset: 1}]}]|[{Topic: "", Partitions: [{Offset: 1}]}]>}`},
	{steps: producer + `TxnOffsetCommit/6 {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Generation: <-1|1>, Topics: [{Topic: <our-one|our-none>, Partitions: [{Partition: <0|99>, Offset: 1}]}]}`},
	{steps: producer + `TxnOffsetCommit/5 {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{steps: pending + `OffsetFetch/7 {Group: my-group, RequireStable: <true|false>, Topics: [{Topic: our-one, Partitions: [0]}]}`},
	{steps: pending + `OffsetFetch/7 {Group: my-group, RequireStable: true}`, deviation: firstOffset},
	{steps: pending + `<DeleteGroups {Groups: [my-group]}|OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}|DescribeGroups {Groups: [my-group]}|ListGroups {}>`},

	{steps: newTopic + producer + `Produce/<11|13> {Acks: -1, TimeoutMillis: 5000, TransactionID: <my-transaction|my-other|~>, Topics: [{Topic: my-new, Partitions: [{Records: $transactional}]}]}`},
	{steps: produced + `ListOffsets/<6|11> {IsolationLevel: <1|0>, Topics: [{Topic: my-new, Partitions: [{Timestamp: <-3|-1|0>}]}]}`},
	{steps: produced + `Fetch/<4|17> {MaxBytes: 1000000, IsolationLevel: <1|0>, Topics: [{Topic: my-new, Partitions: [{PartitionMaxBytes: 1000000}]}]}`},
	{steps: produced + `<DescribeProducers {Topics: [{Topic: my-new, Partitions: [0]}]}|DescribeTransactions {TransactionalIDs: [my-transaction]}|DeleteRecords/2 {TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Offset: -1}]}]}|DeleteTopics/6 {Topics: [{Topic: my-new}]}>`},
	{steps: produced + `ListTransactions {StateFilters: <[]|[Ongoing]|[Empty]|[nonsense]|[Ongoing, nonsense]>, ProducerIDFilters: <[]|[-1]>, DurationFilterMillis: <-1|-2|100000>, TransactionalIDPattern: <~|""|"my-.*"|"("|"none">}`},

	{steps: `DescribeProducers {Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: <[0]|[9]|[-1]|[]>}]}`},
	{steps: `DescribeProducers {Topics: [{Topic: our-one, Partitions: [0, 0]}]}`, deviation: onceDescribed},
	{steps: `DescribeProducers {Topics: []}`},
	{steps: `DescribeTransactions {TransactionalIDs: <[my-none]|[]|[""]>}`},
	{steps: `DescribeTransactions {TransactionalIDs: [my-none, my-none]}`, deviation: onceDescribed},
	{steps: `WriteTxnMarkers {Markers: <[]|[{ProducerID: 99, Committed: true, Topics: [{Topic: my-none, Partitions: [0]}]}]|[{ProducerID: -1, Committed: true, Topics: [{Topic: our-one, Partitions: [9]}]}]>}`},
}
