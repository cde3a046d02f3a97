package clients

// newTopic is a setup step that creates a topic with two partitions.
const newTopic = `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 2, ReplicationFactor: 1, Configs: [{Name: retention.ms, Value: -1}]}]}
`

// edgeTopics covers topic metadata, creation, expansion and deletion.
var edgeTopics = []edgeCase{
	{steps: `Metadata {Topics: [{Topic: <our-one|a/b|""|.|..|$long>}]}`},
	{steps: `Metadata {Topics: [{Topic: our-one}, {Topic: <our-three|our-one>}]}`},
	{steps: `Metadata/<4|8|10|13> {Topics: [{Topic: my-none}]}`},
	{steps: `Metadata/<3|4|13> {AllowAutoTopicCreation: true, Topics: [{Topic: my-new}]}`, deviation: autoCreated},
	{steps: `Metadata {AllowAutoTopicCreation: true, Topics: [{Topic: <a/b|""|..>}]}`},
	{steps: `Metadata/<11|12> {Topics: [{TopicID: <our-one|nobody>}]}`},
	{steps: `Metadata/12 {Topics: [{TopicID: our-one, Topic: <our-one|our-three|my-none>}]}`},
	{steps: `Metadata/12 {Topics: [{TopicID: our-one}, {Topic: our-three}]}`, deviation: namesAndIDs},
	{steps: `Metadata/12 {Topics: [{Topic: ~}]}`, deviation: clearError},
	{steps: `Metadata/12 {Topics: [{TopicID: nobody}, {TopicID: nobody}]}`},
	{steps: `Metadata/<8|13> {IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true, Topics: [{Topic: our-one}, {Topic: my-none}]}`},

	{steps: `DescribeTopicPartitions {Topics: [{Topic: <our-one|my-none|a/b>}]}`},
	{steps: `DescribeTopicPartitions {Topics: [{Topic: ""}]}`, deviation: clearError},
	{steps: `DescribeTopicPartitions {Topics: [{Topic: our-three}, {Topic: our-one}, {Topic: our-one}]}`},
	{steps: `DescribeTopicPartitions {ResponsePartitionLimit: <2000|0|-1|1|2|2147483647>, Topics: [{Topic: our-three}, {Topic: our-one}]}`},
	{steps: `DescribeTopicPartitions {Cursor: {Topic: our-three, Partition: <0|1|3|99|-1>}, Topics: [{Topic: our-three}, {Topic: our-one}]}`},
	{steps: `DescribeTopicPartitions {Cursor: {Topic: our-three, Partition: -1}, Topics: []}`},
	{steps: `DescribeTopicPartitions {Cursor: {Topic: <our-three|my-none|zzz|"">, Partition: 0}, Topics: [{Topic: our-three}]}`},

	{steps: `DescribeCluster {EndpointType: <1|0|2|3>}`},
	{steps: `DescribeCluster {IncludeClusterAuthorizedOperations: true, IncludeFencedBrokers: true}`},

	{steps: `CreateTopics {Topics: []}`},
	{steps: `CreateTopics {Topics: [{Topic: <my-new|""|.|..|a/b|a b|$long>, NumPartitions: <1|0|-1|-2>, ReplicationFactor: <1|0|-1|-2|2|32767>}]}`},
	{steps: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 0, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics/7 {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: <1|-1>, ReplicationFactor: 1}]}`,
		deviation: checkedOnly},
	{steps: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: <10001|2147483647>, ReplicationFactor: 1}]}`,
		deviation: tooMany},
	{steps: `CreateTopics {Topics: [{Topic: our-one, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics {Topics: [{Topic: <our-one|__consumer_offsets>, NumPartitions: <0|1>, ReplicationFactor: 3}]}`},
	{steps: `CreateTopics {Topics: [{Topic: a/b, NumPartitions: 0, ReplicationFactor: 9}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-new, NumPartitions: <1|2>, ReplicationFactor: 1}, {Topic: my-other, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-bad, NumPartitions: 0, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-a.b, NumPartitions: 1, ReplicationFactor: 1}]}
		CreateTopics {Topics: [{Topic: my-a_b, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-a.b, NumPartitions: 1, ReplicationFactor: 1}, {Topic: my-a_b, NumPartitions: 1, ReplicationFactor: 1}]}`,
		deviation: sameInMetrics},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: <-1|1>, ReplicationFactor: <-1|1>, ReplicaAssignment: [{Partition: <0|1|-1>, Replicas: <[1]|[]|[1, 1]|[2]|[-1]|[1, 2]>}]}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: [{Partition: 0, Replicas: [1]}, {Partition: <1|0|2>, Replicas: [1]}]}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: <retention.ms|foo.bar|"">, Value: <"1000"|~|""|x|"-1"|"-2"|"1 "|99999999999999999999>}]}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: cleanup.policy, Value: <"compact,delete"|~|""|x|"delete,delete">}]}]}`},
	{steps: `CreateTopics {Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1, Configs: [{Name: retention.ms, Value: 1000}, {Name: retention.ms, Value: 2000}]}]}`},
	{steps: `CreateTopics {TimeoutMillis: <0|-1>, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}`, deviation: noTimeout},
	{steps: newTopic + `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}`},
	{steps: `CreateTopics {ValidateOnly: true, Topics: [{Topic: my-new, NumPartitions: 1, ReplicationFactor: 1}]}
		Metadata/13 {Topics: [{Topic: my-new}]}`},

	{steps: `DeleteTopics {TopicNames: [], Topics: []}`},
	{steps: `DeleteTopics {TopicNames: [<my-none|""|a/b>], Topics: [{Topic: <my-none|""|a/b>}]}`},
	{steps: `DeleteTopics {TopicNames: [my-none, my-none], Topics: [{Topic: my-none}, {Topic: my-none}]}`},
	{steps: `DeleteTopics/6 {Topics: <[{TopicID: nobody}]|[{TopicID: nobody}, {TopicID: nobody}]|[{Topic: ~}]|[{Topic: my-none, TopicID: nobody}]>}`},
	{steps: newTopic + `DeleteTopics {TopicNames: [my-new, <my-none|my-new>], Topics: [{Topic: my-new}, {Topic: <my-none|my-new>}]}`},
	{steps: newTopic + `DeleteTopics/6 {Topics: [<{TopicID: my-new}|{Topic: my-new}, {TopicID: my-new}|{TopicID: my-new, Topic: my-new}|{TopicID: my-new}, {TopicID: my-new}>]}`},
	{steps: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		DeleteTopics {TopicNames: [my-new], Topics: [{Topic: my-new}]}`},
	{steps: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		Produce {Acks: -1, TimeoutMillis: 5000, Topics: [{Topic: my-new, Partitions: [{Records: $records}]}]}`},
	{steps: newTopic + `DeleteTopics {Topics: [{Topic: my-new}]}
		Fetch {MaxBytes: 1000000, Topics: [{Topic: my-new, Partitions: [{PartitionMaxBytes: 1000000}]}]}`},

	{steps: `CreatePartitions {Topics: []}`},
	{steps: `CreatePartitions {Topics: [{Topic: <my-none|""|a/b>, Count: 2}]}`},
	{steps: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: <4|3|2|0|-1>}]}`},
	{steps: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 10004}]}`, deviation: tooManyAdded},
	{steps: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 4}, {Topic: our-three, Count: 5}]}`},
	{steps: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: <4|5>, Assignment: [{Replicas: <[1]|[]|[2]|[1, 1]|[1, 2]|[-1]>}]}]}`},
	{steps: `CreatePartitions {ValidateOnly: true, Topics: [{Topic: our-three, Count: 4, Assignment: <[]|[{Replicas: [1]}, {Replicas: [1]}]>}]}`},
	{steps: newTopic + `CreatePartitions {Topics: [{Topic: my-new, Count: 3}, {Topic: my-none, Count: 3}]}`},
	{steps: newTopic + `CreatePartitions {Topics: [{Topic: my-new, Count: 3}]}
		Metadata {Topics: [{Topic: my-new}]}`},

	{steps: `ElectLeaders {ElectionType: <0|1|2|-1>, TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|""|a/b>, Partitions: <[0, 1]|[0, 0]|[99]|[-1]|[]>}]}`},
	{steps: `ElectLeaders {TimeoutMillis: 5000, Topics: [{Topic: our-three, Partitions: [0]}, {Topic: our-three, Partitions: [1]}]}`},
	{steps: `ElectLeaders {TimeoutMillis: 5000, Topics: []}`},
	{steps: `AlterPartitionAssignments {TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|"">, Partitions: [{Partition: <0|99|-1>, Replicas: <[1]|~|[]|[2]|[1, 1]|[1, 2]|[-1]>}]}]}`},
	{steps: `AlterPartitionAssignments {TimeoutMillis: 5000, Topics: <[]|[{Topic: our-three, Partitions: []}]|[{Topic: our-three, Partitions: [{Replicas: [1]}, {Replicas: [1]}]}]|[{Topic: our-three, Partitions: [{Replicas: [1]}]}, {Topic: our-three, Partitions: [{Partition: 1, Replicas: [1]}]}]>}`},
	{steps: `ListPartitionReassignments {TimeoutMillis: 5000, Topics: <~|[]>}`},
	{steps: `ListPartitionReassignments {TimeoutMillis: 5000, Topics: [{Topic: <our-three|my-none|"">, Partitions: <[0]|[0, 0]|[99]|[]>}]}`},
}
