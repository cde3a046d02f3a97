package clients

// newTopic is a first step: a topic with two partitions.
const newTopic = `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 2, ReplicationFactor: 1, Configs: [{Name: retention.ms, Value: -1}]}]}
`

// oddTopics are about topics: what there is, and making, growing and deleting it.
var oddTopics = []odd{
	{ask: `Metadata {Topics: [{Topic: <our-one|a/b|""|.|..|$long>}]}`},
	{ask: `Metadata {Topics: [{Topic: our-one}, {Topic: <our-three|our-one>}]}`},
	{ask: `Metadata/<4|8|10|13> {Topics: [{Topic: my-none}]}`},
	{ask: `Metadata/<3|4|13> {AllowAutoTopicCreation: true, Topics: [{Topic: my-new}]}`, why: madeAtOnce},
	{ask: `Metadata {AllowAutoTopicCreation: true, Topics: [{Topic: <a/b|""|..>}]}`},
	{ask: `Metadata/<11|12> {Topics: [{TopicID: <our-one|nobody>}]}`},
	{ask: `Metadata/12 {Topics: [{TopicID: our-one, Topic: <our-one|our-three|my-none>}]}`},
	{ask: `Metadata/12 {Topics: [{TopicID: our-one}, {Topic: our-three}]}`, why: namesAndIDs},
	{ask: `Metadata/12 {Topics: [{Topic: ~}]}`, why: clearError},
	{ask: `Metadata/12 {Topics: [{TopicID: nobody}, {TopicID: nobody}]}`},
	{ask: `Metadata/<8|13> {IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true, Topics: [{Topic: our-one}, {Topic: my-none}]}`},

	{ask: `DescribeTopicPartitions {Topics: [{Topic: <our-one|my-none|a/b>}]}`},
	{ask: `DescribeTopicPartitions {Topics: [{Topic: ""}]}`, why: clearError},
	{ask: `DescribeTopicPartitions {Topics: [{Topic: our-three}, {Topic: our-one}, {Topic: our-one}]}`},
	{ask: `DescribeTopicPartitions {ResponsePartitionLimit: <2000|0|-1|1|2|2147483647>, Topics: [{Topic: our-three}, {Topic: our-one}]}`},
	{ask: `DescribeTopicPartitions {Cursor: {Topic: our-three, Partition: <0|1|3|99|-1>}, Topics: [{Topic: our-three}, {Topic: our-one}]}`},
	{ask: `DescribeTopicPartitions {Cursor: {Topic: our-three, Partition: -1}, Topics: []}`},
	{ask: `DescribeTopicPartitions {Cursor: {Topic: <our-three|my-none|zzz|"">, Partition: 0}, Topics: [{Topic: our-three}]}`},

	{ask: `DescribeCluster {EndpointType: <1|0|2|3>}`},
	{ask: `DescribeCluster {IncludeClusterAuthorizedOperations: true, IncludeFencedBrokers: true}`},

	{ask: `CreateTopics {Topics: []}`},
	{ask: `CreateTopics {Topics: [{Topic: <my-new|""|.|..|a/b|a b|$long>, NumPartitions: <1|0|-1|-2>, ReplicationFactor: <1|0|-1|-2|2|32767>}]}`},
	{ask: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 0, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics/7 {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: <1|-1>, ReplicationFactor: 1}]}`, why: checkedOnly},
	{ask: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: <10001|2147483647>, ReplicationFactor: 1}]}`, why: tooMany},
	{ask: `CreateTopics {Topics: [{Topic: our-one, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics {Topics: [{Topic: <our-one|__consumer_offsets>, NumPartitions: <0|1>, ReplicationFactor: 3}]}`},
	{ask: `CreateTopics {Topics: [{Topic: a/b, NumPartitions: 0, ReplicationFactor: 9}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-new, NumPartitions: <1|2>, ReplicationFactor: 1}, {Topic: my-other, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-bad, NumPartitions: 0, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-a.b, NumPartitions: 1, ReplicationFactor: 1}]}
		CreateTopics {Topics: [{Topic: my-a_b, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-a.b, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-a_b, NumPartitions: 1, ReplicationFactor: 1}]}`, why: sameInMetrics},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: <-1|1>, ReplicationFactor: <-1|1>, ReplicaAssignment: [{Partition: <0|1|-1>, Replicas: <[1]|[]|[1, 1]|[2]|[-1]|[1, 2]>}]}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: [{Partition: 0, Replicas: [1]}, {Partition: <1|0|2>, Replicas: [1]}]}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: <retention.ms|foo.bar|"">, Value: <"1000"|~|""|x|"-1"|"-2"|"1 "|99999999999999999999>}]}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: cleanup.policy, Value: <"compact,delete"|~|""|x|"delete,delete">}]}]}`},
	{ask: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: retention.ms, Value: 1000}, {Name: retention.ms, Value: 2000}]}]}`},
	{ask: `CreateTopics {TimeoutMillis: <0|-1>, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}`, why: noTimeout},
	{ask: newTopic + `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{ask: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}
		Metadata/13 {Topics: [{Topic: my-new}]}`},

	{ask: `DeleteTopics {TopicNames: [], Topics: []}`},
	{ask: `DeleteTopics {TopicNames: [<my-none|""|a/b>], Topics: [{Topic: <my-none|""|a/b>}]}`},
	{ask: `DeleteTopics {TopicNames: [my-none, my-none], Topics: [{Topic: my-none}, {Topic: my-none}]}`},
	{ask: `DeleteTopics/6 {Topics: <[{TopicID: nobody}]|[{TopicID: nobody}, {TopicID: nobody}]|[{Topic: ~}]|[{Topic: my-none, TopicID: nobody}]>}`},
	{ask: newTopic + `DeleteTopics {TopicNames: [my-new, <my-none|my-new>], Topics: [{Topic: my-new}, {Topic: <my-none|my-new>}]}`},
	{ask: newTopic + `DeleteTopics/6 {Topics: [<{TopicID: my-new}|{Topic: my-new}, {TopicID: my-new}|{TopicID: my-new, Topic: my-new}|{TopicID: my-new}, {TopicID: my-new}>]}`},
	{ask: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		DeleteTopics {TopicNames: [my-new], Topics: [{Topic: my-new}]}`},
	{ask: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}]}]}`},
	{ask: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		Fetch {MaxBytes: 1000000, Topics: [{Topic: my-new, Partitions: [{PartitionMaxBytes: 1000000}]}]}`},

	{ask: `CreatePartitions {Topics: []}`},
	{ask: `CreatePartitions {Topics: [{Topic: <my-none|""|a/b>, Count: 2}]}`},
	{ask: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: <4|3|2|0|-1>}]}`},
	{ask: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 10004}]}`, why: tooManyAdded},
	{ask: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 4}, {Topic: our-three, Count: 5}]}`},
	{ask: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: <4|5>, Assignment: [{Replicas: <[1]|[]|[2]|[1, 1]|[1, 2]|[-1]>}]}]}`},
	{ask: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 4, Assignment: <[]|[{Replicas: [1]}, {Replicas: [1]}]>}]}`},
	{ask: newTopic + `CreatePartitions {Topics: [{Topic: my-new, Count: 3}, {Topic: my-none, Count: 3}]}`},
	{ask: newTopic + `CreatePartitions {Topics: [{Topic: my-new, Count: 3}]}
		Metadata {Topics: [{Topic: my-new}]}`},

	{ask: `ElectLeaders {ElectionType: <0|1|2|-1>, TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|""|a/b>, Partitions: <[0, 1]|[0, 0]|[99]|[-1]|[]>}]}`},
	{ask: `ElectLeaders {TimeoutMillis: 5000, Topics: [{Topic: our-three, Partitions: [0]}, {Topic: our-three, Partitions: [1]}]}`},
	{ask: `ElectLeaders {TimeoutMillis: 5000, Topics: []}`},
	{ask: `AlterPartitionAssignments {TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|"">, Partitions: [{Partition: <0|99|-1>, Replicas: <[1]|~|[]|[2]|[1, 1]|[1, 2]|[-1]>}]}]}`},
	{ask: `AlterPartitionAssignments {TimeoutMillis: 5000, Topics: <[]|[{Topic: our-three, Partitions: []}]|[{Topic: our-three, Partitions: [{Replicas: [1]}, {Replicas: [1]}]}]|[{Topic: our-three, Partitions: [{Replicas: [1]}]}, {Topic: our-three, Partitions: [{Partition: 1, Replicas: [1]}]}]>}`},
	{ask: `ListPartitionReassignments {TimeoutMillis: 5000, Topics: <~|[]>}`},
	{ask: `ListPartitionReassignments {TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|"">, Partitions: <[0]|[0, 0]|[99]|[]>}]}`},
}
