package clients

// oddAdmin covers configs, quotas, users and other admin requests.
var oddAdmin = []odd{
	{steps: `ApiVersions/3 {ClientSoftwareName: a, ClientSoftwareVersion: 1}`, deviation: servedKeys},
	{steps: `ApiVersions/5 {ClientSoftwareName: a, ClientSoftwareVersion: 1, ClusterID: other, NodeID: <1|-1>}`},
	{steps: `ApiVersions/5 {ClientSoftwareName: a, ClientSoftwareVersion: 1, NodeID: 1}`},
	{steps: `ApiVersions/3 {ClientSoftwareName: <""|"a b">, ClientSoftwareVersion: <""|"-1">}`},
	{steps: `SASLHandshake {Mechanism: <PLAIN|"">}`},
	{steps: `SASLAuthenticate {SASLAuthBytes: <x|"">}`},

	{steps: `DescribeACLs {ResourceType: <1|2|99>, ResourcePatternType: <1|3>, Operation: 1, PermissionType: 1}`},
	{steps: `DescribeACLs {ResourceType: <0|1>, ResourcePatternType: 0, Operation: 0, PermissionType: 0}`, deviation: clearError},
	{steps: `CreateACLs {Creations: <[]|[{ResourceType: 2, ResourceName: a, ResourcePatternType: 3, Principal: "User:a", Host: "*", Operation: 3, PermissionType: 3}]>}`},
	{steps: `DeleteACLs {Filters: <[]|[{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}]>}`},

	{steps: `DescribeConfigs {Resources: [{ResourceType: <2|0|1|3|99>, ResourceName: <our-three|my-none|""|a/b>, ConfigNames: <[retention.ms]|[foo.bar]|[""]|[retention.ms, retention.ms]>}]}`},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 2, ResourceName: our-three, ConfigNames: []}]}`, deviation: ownSettings},
	{steps: `DescribeConfigs {IncludeSynonyms: true, IncludeDocumentation: true, Resources: [{ResourceType: 2, ResourceName: our-three, ConfigNames: [cleanup.policy, max.message.bytes]}]}`},
	{steps: `DescribeConfigs {IncludeSynonyms: true, Resources: [{ResourceType: 2, ResourceName: our-three, ConfigNames: [retention.ms]}]}`, deviation: ownSettings},
	{steps: `DescribeConfigs {Resources: []}`},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 2, ResourceName: our-three, ConfigNames: [retention.ms]}, {ResourceType: 2, ResourceName: our-three, ConfigNames: [retention.ms]}]}`, deviation: onceDescribed},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 4, ResourceName: <"1"|""|"2"|x|"-1">, ConfigNames: [message.max.bytes]}]}`},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 8, ResourceName: "1", ConfigNames: [message.max.bytes]}]}`, deviation: notConfigured},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 8, ResourceName: <""|"2"|x>, ConfigNames: [message.max.bytes]}]}`},
	{steps: `DescribeConfigs {Resources: [{ResourceType: <16|32>, ResourceName: my-none}]}`, deviation: notConfigured},
	{steps: `DescribeConfigs {Resources: [{ResourceType: 32, ResourceName: ""}]}`},

	{steps: `AlterConfigs {Resources: [{ResourceType: <2|0|1|99>, ResourceName: <my-none|""|a/b>, Configs: []}]}`},
	{steps: `AlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 2, ResourceName: our-three, Configs: [{Name: <retention.ms|foo.bar|"">, Value: <"1"|~|""|x>}]}]}`},
	{steps: `AlterConfigs {ValidateOnly: true, Resources: <[]|[{ResourceType: 2, ResourceName: our-three, Configs: [{Name: retention.ms, Value: "1"}, {Name: retention.ms, Value: "2"}]}]>}`},
	{steps: `AlterConfigs {ValidateOnly: true, Resources: [{ResourceType: <4|8>, ResourceName: <"1"|"2"|x>, Configs: []}]}`},

	{steps: `IncrementalAlterConfigs {Resources: [{ResourceType: <2|0|1|99>, ResourceName: <my-none|""|a/b>, Configs: <[]|[{Name: retention.ms, Value: "1"}]>}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 2, ResourceName: our-three, Configs: [{Op: <0|1|2|3>, Name: <retention.ms|foo.bar|"">, Value: <"1"|~|""|x>}]}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 2, ResourceName: our-three, Configs: [{Op: 0, Name: cleanup.policy, Value: <compact|""|~|x>}]}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 2, ResourceName: our-three, Configs: [{Op: 2, Name: cleanup.policy, Value: <compact|delete|~|x>}]}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 2, ResourceName: our-three, Configs: [{Op: 3, Name: cleanup.policy, Value: <compact|delete|""|~|x>}]}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: <[]|[{ResourceType: 2, ResourceName: our-three, Configs: [{Name: retention.ms, Value: "1"}, {Op: 1, Name: retention.ms}]}]|[{ResourceType: 2, ResourceName: our-three, Configs: []}, {ResourceType: 2, ResourceName: our-three, Configs: []}]>}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 4, ResourceName: <"1"|""|"2"|x>, Configs: [{Name: <log.retention.ms|node.id>, Value: "1000"}]}]}`},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 4, ResourceName: "1", Configs: [{Name: foo.bar, Value: "1000"}]}]}`, deviation: rejectsInvalid},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 8, ResourceName: "1", Configs: [{Name: log.retention.ms, Value: "1000"}]}]}`, deviation: notConfigured},
	{steps: `IncrementalAlterConfigs {ValidateOnly: true, Resources: [{ResourceType: 32, ResourceName: <my-group|"">, Configs: [{Name: <consumer.session.timeout.ms|foo.bar>, Value: <"45000"|"1"|x>}]}]}`},

	{steps: `ListConfigResources/1 {ResourceTypes: <[4]|[16]|[32]|[0]|[99]>}`},
	{steps: `ListConfigResources/1 {ResourceTypes: [8]}`, deviation: notConfigured},

	{steps: `DescribeLogDirs {Topics: <[]|[{Topic: our-one, Partitions: [0]}]|[{Topic: our-one, Partitions: [9]}]|[{Topic: our-one, Partitions: []}]|[{Topic: my-none, Partitions: [0]}]|[{Topic: our-one, Partitions: [0, 0]}]>}`},

	{steps: `AlterReplicaLogDirs {Dirs: <[]|[{Dir: /no/such, Topics: [{Topic: our-one, Partitions: [0]}]}]|[{Dir: "", Topics: [{Topic: our-one, Partitions: [0]}]}]|[{Dir: relative, Topics: [{Topic: our-one, Partitions: [0, 9]}]}]|[{Dir: /no/such, Topics: [{Topic: my-none, Partitions: [0]}]}]>}`},
	{steps: `CreateDelegationToken {MaxLifetimeMillis: <-1|0|1000>, Renewers: <[]|[{PrincipalType: User, PrincipalName: a}]|[{PrincipalType: nonsense, PrincipalName: ""}]>}`},
	{steps: `RenewDelegationToken {HMAC: <x|"">, RenewTimeMillis: <-1|0>}`},
	{steps: `ExpireDelegationToken {HMAC: <x|"">, ExpiryPeriodMillis: <-1|0>}`},
	{steps: `DescribeDelegationToken {Owners: <~|[]|[{PrincipalType: User, PrincipalName: a}]>}`},

	{steps: `DescribeClientQuotas {Strict: <true|false>, Components: [{EntityType: <user|nonsense|"">, MatchType: <0|1|2|3>, Match: <my-none|"">}]}`},
	{steps: `DescribeClientQuotas {Strict: true, Components: <[{EntityType: user, MatchType: 0}]|[{EntityType: user, MatchType: 1}]|[{EntityType: user, MatchType: 0, Match: a}, {EntityType: user, MatchType: 0, Match: a}]|[{EntityType: ip, MatchType: 0, Match: 10.0.0.1}, {EntityType: user, MatchType: 0, Match: a}]>}`},
	{steps: `AlterClientQuotas {ValidateOnly: true, Entries: [{Entity: [{Type: <user|nonsense|ip|"">, Name: <my-user|""|~>}], Ops: [{Key: <producer_byte_rate|request_percentage|connection_creation_rate|foo|"">, Value: <1|0|-1|0.5|Inf>}]}]}`},
	{steps: `AlterClientQuotas {ValidateOnly: true, Entries: [{Entity: [{Type: user, Name: my-user}], Ops: [{Key: producer_byte_rate, Value: NaN}]}]}`},
	{steps: `AlterClientQuotas {ValidateOnly: true, Entries: [{Entity: [{Type: user, Name: a}, {Type: user, Name: b}], Ops: [{Key: producer_byte_rate, Value: 1}]}]}`, deviation: rejectsInvalid},
	{steps: `AlterClientQuotas {ValidateOnly: true, Entries: [{Entity: [{Type: user, Name: a}], Ops: [{Key: producer_byte_rate, Value: 1}]}, {Entity: [{Type: user, Name: a}], Ops: [{Key: producer_byte_rate, Value: 2}]}]}`, deviation: resultPerDuplicate},
	{steps: `AlterClientQuotas {ValidateOnly: true, Entries: <[]|[{Entity: [], Ops: []}]|[{Entity: [{Type: user, Name: a}], Ops: []}]|[{Entity: [{Type: ip, Name: 10.0.0.1}, {Type: user, Name: a}], Ops: [{Key: connection_creation_rate, Value: 1}]}]|[{Entity: [{Type: user, Name: a}], Ops: [{Key: producer_byte_rate, Value: 1}, {Key: producer_byte_rate, Value: 2}]}]>}`},
	{steps: `AlterClientQuotas {Entries: [{Entity: [{Type: user, Name: my-user}], Ops: [{Key: producer_byte_rate, Remove: true}]}]}`},
	{steps: `AlterClientQuotas {Entries: [{Entity: [{Type: user, Name: my-user}], Ops: [{Key: foo, Remove: true}]}]}`, deviation: rejectsInvalid},
	{steps: `AlterClientQuotas {Entries: [{Entity: [{Type: user, Name: my-user}], Ops: [{Key: producer_byte_rate, Value: 1}]}]}
		DescribeClientQuotas {Components: [{EntityType: user, MatchType: 0, Match: my-user}]}`},

	{steps: `DescribeUserSCRAMCredentials {Users: <[{Name: my-none}]|[{Name: ""}]|[{Name: my-none}, {Name: my-none}]>}`},
	{steps: `AlterUserSCRAMCredentials {Deletions: [{Name: <my-none|"">, Mechanism: <1|0|3>}]}`},
	{steps: `AlterUserSCRAMCredentials {Upsertions: [{Name: <my-user|"">, Mechanism: <1|0|3>, Iterations: <4096|4095|16385|0>, Salt: <salt|"">, SaltedPassword: <12345678901234567890123456789012|short>}]}`},
	{steps: `AlterUserSCRAMCredentials {Upsertions: [{Name: my-user, Mechanism: 1, Iterations: 4096, Salt: salt}]}`, deviation: clearError},
	{steps: `AlterUserSCRAMCredentials <{Deletions: [], Upsertions: []}|{Deletions: [{Name: my-none, Mechanism: 1}, {Name: my-none, Mechanism: 1}]}|{Deletions: [{Name: my-none, Mechanism: 1}, {Name: my-none, Mechanism: 2}]}|{Deletions: [{Name: my-user, Mechanism: 1}], Upsertions: [{Name: my-user, Mechanism: 1, Iterations: 4096, Salt: salt, SaltedPassword: 12345678901234567890123456789012}]}>`},

	{steps: `DescribeQuorum/0 {Topics: [{Topic: __cluster_metadata, Partitions: [{Partition: 0}]}]}`},
	{steps: `DescribeQuorum/2 {Topics: [{Topic: __cluster_metadata, Partitions: [{Partition: 0}]}]}`, deviation: oneListener},
	{steps: `DescribeQuorum {Topics: [{Topic: <our-one|"">, Partitions: [{Partition: 0}]}]}`},
	{steps: `DescribeQuorum {Topics: [{Topic: __cluster_metadata, Partitions: <[{Partition: 1}]|[]>}]}`},
	{steps: `DescribeQuorum {Topics: []}`},

	{steps: `UpdateFeatures {ValidateOnly: true, TimeoutMillis: 5000, FeatureUpdates: [{Feature: <transaction.version|nonsense|"">, MaxVersionLevel: <2|99|1|0|-1>, UpgradeType: <1|2|3|4>}]}`},
	{steps: `UpdateFeatures {ValidateOnly: true, TimeoutMillis: 5000, FeatureUpdates: <[]|[{Feature: transaction.version, MaxVersionLevel: 1, UpgradeType: 2}]>}`},
	{steps: `UpdateFeatures {ValidateOnly: true, TimeoutMillis: 5000, FeatureUpdates: [{Feature: transaction.version, MaxVersionLevel: 2, UpgradeType: 1}, {Feature: transaction.version, MaxVersionLevel: 2, UpgradeType: 1}]}`, deviation: rejectsInvalid},

	{steps: `UnregisterBroker {BrokerID: <99|-1>}`},
	{steps: `AddRaftVoter {TimeoutMillis: 5000, VoterID: <99|-1>, Listeners: <[]|[{Name: CONTROLLER, Host: localhost, Port: 9}]>}`},
	{steps: `RemoveRaftVoter {VoterID: <99|-1>}`},
}
