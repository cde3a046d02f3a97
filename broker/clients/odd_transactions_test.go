package clients

// First steps: a producer with a transactional ID; the same with a partition in its transaction; with records in it; with a group's offset.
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

// oddTransactions are about producers with IDs and their transactions.
var oddTransactions = []odd{
	{ask: `InitProducerID {TransactionalID: <my-transaction|~|"">, TransactionTimeoutMillis: <10000|0|-1|900001>}`},
	{ask: `InitProducerID {TransactionalID: ~, TransactionTimeoutMillis: <0|-1>}`},
	{ask: `InitProducerID/5 {TransactionalID: ~, TransactionTimeoutMillis: 10000, ProducerID: <-1|99|-2>, ProducerEpoch: <-1|0|-2>}`},
	{ask: `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, ProducerID: <99|-1>, ProducerEpoch: <0|-1>}`},
	{ask: `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, <ProducerID: -2, ProducerEpoch: 0|ProducerID: 99, ProducerEpoch: -2>}`, why: noNonsense},
	{ask: producer + `InitProducerID/5 {TransactionalID: my-transaction, TransactionTimeoutMillis: 10000, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>}`},

	{ask: `AddPartitionsToTxn/3 {TransactionalID: <my-none|"">, ProducerID: <99|-1>, ProducerEpoch: 0, Topics: [{Topic: our-three, Partitions: [0]}]}`},
	{ask: `AddPartitionsToTxn {Transactions: [{TransactionalID: my-none, ProducerID: 99, Topics: [{Topic: our-three, Partitions: [0]}]}]}`},
	{ask: producer + `AddPartitionsToTxn/<0|3> {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Topics: [{Topic: <our-three|my-none|""|__consumer_offsets>, Partitions: <[0, 1]|[0, 0]|[0, 99]|[-1]|[]>}]}`},
	{ask: producer + `AddPartitionsToTxn/3 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Topics: <[]|[{Topic: my-none, Partitions: [0]}, {Topic: our-three, Partitions: [0]}]>}`},
	{ask: producer + `AddPartitionsToTxn {Transactions: [{TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, VerifyOnly: <false|true>, Topics: [{Topic: our-three, Partitions: [0]}]}]}`},

	{ask: `AddOffsetsToTxn {TransactionalID: <my-none|"">, ProducerID: <99|-1>, Group: my-group}`},
	{ask: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Group: ""}`, why: noNonsense},
	{ask: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Group: my-group}`},

	{ask: `EndTxn {TransactionalID: <my-none|"">, ProducerID: <99|-1>, Commit: <true|false>}`},
	{ask: producer + `EndTxn/<1|4|5> {TransactionalID: my-transaction, ProducerID: <$ProducerID|$ProducerID+1>, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1|-1>, Commit: <true|false>}`},
	{ask: begun + `EndTxn/4 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Commit: <true|false>}
		EndTxn/4 {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Commit: true}`},
	{ask: begun + `<DescribeTransactions {TransactionalIDs: [my-transaction]}|ListTransactions {}>`},

	{ask: `TxnOffsetCommit {TransactionalID: <my-none|"">, Group: my-group, ProducerID: <99|-1>, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{ask: producer + `AddOffsetsToTxn {TransactionalID: my-transaction, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Group: my-group}
		TxnOffsetCommit/<2|3> {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: <$ProducerEpoch|$ProducerEpoch+1>, Generation: <-1|0|1>, MemberID: <""|nobody>, InstanceID: <~|me>, Topics: <[{Topic: our-one, Partitions: [{Offset: 1}]}]|[]|[{Topic: our-one, Partitions: []}]|[{Topic: our-one, Partitions: [{Offset: -1}]}]|[{Topic: our-one, Partitions: [{Partition: 9, Offset: 1}]}]|[{Topic: my-none, Partitions: [{Offset: 1}]}]|[{Topic: "", Partitions: [{Offset: 1}]}]>}`},
	{ask: producer + `TxnOffsetCommit/6 {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Generation: <-1|1>, Topics: [{Topic: <our-one|our-none>, Partitions: [{Partition: <0|99>, Offset: 1}]}]}`},
	{ask: producer + `TxnOffsetCommit/5 {TransactionalID: my-transaction, Group: my-group, ProducerID: $ProducerID, ProducerEpoch: $ProducerEpoch, Generation: -1, Topics: [{Topic: our-one, Partitions: [{Offset: 1}]}]}`},
	{ask: pending + `OffsetFetch/7 {Group: my-group, RequireStable: <true|false>, Topics: [{Topic: our-one, Partitions: [0]}]}`},
	{ask: pending + `OffsetFetch/7 {Group: my-group, RequireStable: true}`, why: firstOffset},
	{ask: pending + `<DeleteGroups {Groups: [my-group]}|OffsetDelete {Group: my-group, Topics: [{Topic: our-one, Partitions: [{Partition: 0}]}]}|DescribeGroups {Groups: [my-group]}|ListGroups {}>`},

	{ask: newTopic + producer + `Produce/<11|13> {Acks: -1, TimeoutMillis: 5000, TransactionID: <my-transaction|my-other|~>, Topics: [{Topic: my-new, Partitions: [{Records: $transactional}]}]}`},
	{ask: produced + `ListOffsets/<6|11> {IsolationLevel: <1|0>, Topics: [{Topic: my-new, Partitions: [{Timestamp: <-3|-1|0>}]}]}`},
	{ask: produced + `Fetch/<4|17> {MaxBytes: 1000000, IsolationLevel: <1|0>, Topics: [{Topic: my-new, Partitions: [{PartitionMaxBytes: 1000000}]}]}`},
	{ask: produced + `<DescribeProducers {Topics: [{Topic: my-new, Partitions: [0]}]}|DescribeTransactions {TransactionalIDs: [my-transaction]}|DeleteRecords/2 {TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Offset: -1}]}]}|DeleteTopics/6 {Topics: [{Topic: my-new}]}>`},
	{ask: produced + `ListTransactions {StateFilters: <[]|[Ongoing]|[Empty]|[nonsense]|[Ongoing, nonsense]>, ProducerIDFilters: <[]|[-1]>, DurationFilterMillis: <-1|-2|100000>, TransactionalIDPattern: <~|""|"my-.*"|"("|"none">}`},

	{ask: `DescribeProducers {Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: <[0]|[9]|[-1]|[]>}]}`},
	{ask: `DescribeProducers {Topics: [{Topic: our-one, Partitions: [0, 0]}]}`, why: onceDescribed},
	{ask: `DescribeProducers {Topics: []}`},
	{ask: `DescribeTransactions {TransactionalIDs: <[my-none]|[]|[""]>}`},
	{ask: `DescribeTransactions {TransactionalIDs: [my-none, my-none]}`, why: onceDescribed},
	{ask: `WriteTxnMarkers {Markers: <[]|[{ProducerID: 99, Committed: true, Topics: [{Topic: my-none, Partitions: [0]}]}]|[{ProducerID: -1, Committed: true, Topics: [{Topic: our-one, Partitions: [9]}]}]>}`},
}
