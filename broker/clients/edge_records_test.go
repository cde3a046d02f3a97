package clients

// edgeRecords covers records and offsets within partitions.
var edgeRecords = []edgeCase{
	{steps: newTopic + `Produce {Acks: <-1|1|2|-2|32767>, TimeoutMillis: <5000|0|-1>, TransactionID: <~|my-transaction|"">, Topics: [{Topic: my-new, Partitions: [{Partition: <0|2|-1|2147483647>, Records: $records}]}]}`},
	{steps: `Produce {Acks: <-1|1>, TimeoutMillis: 5000, Topics: [{Topic: <my-none|a/b|"">, Partitions: [{Records: $records}]}]}`},
	{steps: `Produce {Acks: -1, TimeoutMillis: 5000, Topics: <[]|[{Topic: our-three, Partitions: []}]|[{Topic: my-none, Partitions: []}]>}`},
	{steps: `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: our-three, Partitions: [{Partition: 1, Records: <""|x>}]}]}`},
	{steps: `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: __consumer_offsets, Partitions: [{Records: $records}]}]}`},
	{steps: newTopic + `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}, {Partition: 1, Records: $records}, {Partition: 9, Records: $records}]}]}`},
	{steps: newTopic + `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}, {Records: $records}]}]}`,
		deviation: resultPerDuplicate},
	{steps: newTopic + `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}]}, {Topic: my-new, Partitions: [{Partition: 1, Records: $records}]}]}`,
		deviation: resultPerDuplicate},

	{steps: `Fetch {MaxWaitMillis: <100|0|-1>, MinBytes: <1|-1>, MaxBytes: <1000000|0|1>, Topics: [{Topic: our-one, Partitions: [{FetchOffset: <0|1|3|4|-1|9223372036854775807>, PartitionMaxBytes: <1000000|0|1>}]}]}`},
	{steps: `Fetch {MaxBytes: -1, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: -1}]}]}`, deviation: clearError},
	{steps: `Fetch {MaxBytes: 1000000, IsolationLevel: <0|1>, Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: [{Partition: <0|1|-1>, CurrentLeaderEpoch: <-1|0|99|-2>, PartitionMaxBytes: 1000000}]}]}`},
	{steps: `Fetch {MaxBytes: 1000000, IsolationLevel: <2|-1>, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}]}]}`,
		deviation: clearError},
	{steps: `Fetch {MaxBytes: 1000000, Topics: [{Topic: our-one, Partitions: [{FetchOffset: 3, LastFetchedEpoch: <-1|0|-2>, PartitionMaxBytes: 1000000}]}]}`},
	{steps: `Fetch/17 {MaxBytes: 1000000, Topics: [{Topic: our-one, Partitions: [{FetchOffset: 3, LastFetchedEpoch: 99, PartitionMaxBytes: 1000000}]}]}`,
		deviation: noFollowers},
	{steps: `Fetch {MaxBytes: 1000000, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}, {PartitionMaxBytes: 1000000}]}]}`,
		deviation: resultPerDuplicate},
	{steps: `Fetch/<11|17> {MaxBytes: 1000000, ReplicaID: 99, ReplicaState: {ID: 99}, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}]}]}`,
		deviation: noFollowers},
	{steps: `Fetch/<7|17> {MaxBytes: 1000000, SessionID: <0|7>, SessionEpoch: <0|1|-1|-2>, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}]}]}`},
	{steps: `Fetch {MaxBytes: 1000000, Topics: <[]|[{Topic: our-one, Partitions: []}]>}`},
	{steps: `Fetch/<7|17> {MaxBytes: 1000000, SessionEpoch: 0, Topics: []}`},
	{steps: `Fetch/<7|17> {MaxBytes: 1000000, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}]}], ForgottenTopics: [{Topic: <our-one|my-none>, Partitions: [0, 99]}]}`},
	{steps: `Fetch {MaxBytes: 1000000, SessionEpoch: 0, Topics: [{Topic: our-one, Partitions: [{PartitionMaxBytes: 1000000}]}]}
		Fetch/<7|17> {MaxBytes: 1000000, SessionID: $SessionID, SessionEpoch: <1|2|0|-1|-2>, Topics: <[]|[{Topic: our-three, Partitions: [{Partition: 9}]}]|[{Topic: my-none, Partitions: [{Partition: 0}]}]>}`},

	{steps: `ListOffsets {Topics: [{Topic: <our-one|my-none|a/b|"">, Partitions: [{Partition: <0|1|-1>, CurrentLeaderEpoch: <-1|0|99|-2>, Timestamp: <-1|0|-2|-3|-4|-5|-6|-7|1001|1002|1003|9223372036854775807>}]}]}`},
	{steps: `ListOffsets/11 {IsolationLevel: <2|-1>, Topics: [{Topic: our-three, Partitions: [{Timestamp: -1}]}]}`, deviation: clearError},
	{steps: `ListOffsets {IsolationLevel: <0|1>, ReplicaID: <-1|-2|99>, TimeoutMillis: <5000|0|-1>, Topics: [{Topic: our-three, Partitions: [{Timestamp: <-3|0|-1|-2|-4|-5>}]}]}`},
	{steps: `ListOffsets {Topics: [{Topic: our-one, Partitions: [{Timestamp: -1}, {Timestamp: <-1|-2>}]}]}`, deviation: resultPerDuplicate},
	{steps: `ListOffsets {Topics: [{Topic: our-one, Partitions: [{Timestamp: -1}]}, {Topic: our-one, Partitions: [{Timestamp: -1}]}]}`,
		deviation: resultPerDuplicate},
	{steps: `ListOffsets {Topics: <[]|[{Topic: our-one, Partitions: []}]>}`},

	{steps: `OffsetForLeaderEpoch {ReplicaID: <-1|-2|99>, Topics: [{Topic: <our-one|my-none|"">, Partitions: [{Partition: <0|1|-1>, CurrentLeaderEpoch: <-1|0|99|-2>, LeaderEpoch: <0|1|99|-1>}]}]}`},
	{steps: `OffsetForLeaderEpoch {ReplicaID: -1, Topics: <[]|[{Topic: our-one, Partitions: []}]|[{Topic: our-one, Partitions: [{LeaderEpoch: 0}, {LeaderEpoch: 0}]}]>}`},

	{steps: `DeleteRecords {TimeoutMillis: <5000|0>, Topics: [{Topic: <our-three|my-none|a/b|""|__consumer_offsets>, Partitions: [{Partition: <0|3|-1>, Offset: <0|1|-1|-2>}]}]}`},
	{steps: `DeleteRecords {TimeoutMillis: 5000, Topics: <[]|[{Topic: our-three, Partitions: []}]|[{Topic: my-none, Partitions: []}]>}`},
	{steps: `DeleteRecords {TimeoutMillis: 5000, Topics: [{Topic: our-three, Partitions: [{Offset: 0}, {Offset: 0}]}]}`,
		deviation: resultPerDuplicate},
	{steps: newTopic + `Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}]}]}
		DeleteRecords {TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Offset: 2}]}]}
		<DeleteRecords {TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Offset: 1}]}]}|Fetch {MaxBytes: 1000000, Topics: [{Topic: my-new, Partitions: [{FetchOffset: 1, PartitionMaxBytes: 1000000}]}]}|ListOffsets {Topics: [{Topic: my-new, Partitions: [{Timestamp: -2}]}]}|ListOffsets {Topics: [{Topic: my-new, Partitions: [{Timestamp: 0}]}]}|OffsetForLeaderEpoch {ReplicaID: -1, Topics: [{Topic: my-new, Partitions: [{LeaderEpoch: 0}]}]}>`},
}
