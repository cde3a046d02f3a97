package api

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// sampleRequests returns at least one request for each key. With prefix P, they name topic P-t with the given ID,
// classic group P-g, consumer group P-c, transactional ID P-x, user P-u, group P-re with a regex subscription, and the
// group and transactional ID "own".
func sampleRequests(p string, id wire.UUID) []wire.Message {
	t, g, c, x, u := p+"-t", p+"-g", p+"-c", p+"-x", p+"-u"
	member, fresh, pattern, setting, value, user := "m", p+"-new", p+".*", "retention.ms", "1000", "user"
	one := []int32{0}
	commit := []wire.OffsetCommitRequestTopic{{Name: t, TopicID: id, Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 1}}}}
	fetch := []wire.OffsetFetchRequestTopic{{Name: t, TopicID: id, PartitionIndexes: one}}
	adding := []wire.AddPartitionsToTxnRequestTopic{{Name: t, Partitions: one}}
	pending := []wire.TxnOffsetCommitRequestTopic{{Name: t, TopicID: id,
		Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 1}}}}
	return []wire.Message{
		produceRequest(t, id, x, true), produceRequest(t, id, "own", true), produceRequest(t, id, "", false),
		&wire.FetchRequest{ReplicaID: -1, MaxBytes: 1000, SessionEpoch: -1,
			Topics: []wire.FetchRequestTopic{{Name: []byte(t), TopicID: id,
				Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1000}}}}},
		&wire.ListOffsetsRequest{ReplicaID: -1,
			Topics: []wire.ListOffsetsRequestTopic{{Name: t,
				Partitions: []wire.ListOffsetsRequestPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}},
		&wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &t}}, AllowAutoTopicCreation: true,
			IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true},
		&wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{TopicID: id}}, IncludeTopicAuthorizedOperations: true},
		&wire.MetadataRequest{IncludeTopicAuthorizedOperations: true},
		&wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &fresh}}, AllowAutoTopicCreation: true},
		&wire.OffsetCommitRequest{GroupID: g, GenerationID: -1, Topics: commit},
		&wire.OffsetCommitRequest{GroupID: "own", GenerationID: -1, Topics: commit},
		&wire.OffsetFetchRequest{GroupID: g, Topics: fetch,
			Groups: []wire.OffsetFetchRequestGroup{{GroupID: g, MemberEpoch: -1, Topics: fetch}}},
		&wire.OffsetFetchRequest{GroupID: "own", Topics: fetch,
			Groups: []wire.OffsetFetchRequestGroup{{GroupID: "own", MemberEpoch: -1, Topics: fetch}}},
		&wire.OffsetFetchRequest{GroupID: "own", Groups: []wire.OffsetFetchRequestGroup{{GroupID: "own", MemberEpoch: -1}}},
		&wire.FindCoordinatorRequest{CoordinatorKey: g, CoordinatorKeys: []string{g}},
		&wire.FindCoordinatorRequest{CoordinatorKey: x, KeyType: wire.CoordinatorTransaction, CoordinatorKeys: []string{x}},
		&wire.JoinGroupRequest{GroupID: g, SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 10_000, MemberID: member,
			ProtocolType: "consumer", Protocols: []wire.JoinGroupRequestProtocol{{Name: "range"}}},
		&wire.HeartbeatRequest{GroupID: g, MemberID: member},
		&wire.LeaveGroupRequest{GroupID: g, MemberID: member, Members: []wire.LeaveGroupRequestMember{{MemberID: member}}},
		&wire.SyncGroupRequest{GroupID: g, MemberID: member, ProtocolType: &user, ProtocolName: &user},
		&wire.DescribeGroupsRequest{Groups: []string{g, c}, IncludeAuthorizedOperations: true},
		&wire.ListGroupsRequest{},
		&wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")},
		&wire.APIVersionsRequest{ClientSoftwareName: []byte("a"), ClientSoftwareVersion: []byte("1")},
		&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: t, NumPartitions: 1,
			ReplicationFactor: 1}}, ValidateOnly: true, TimeoutMs: 5000},
		&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: fresh, NumPartitions: 1,
			ReplicationFactor: 1}}, ValidateOnly: true},
		&wire.DeleteTopicsRequest{TopicNames: []string{t}, Topics: []wire.DeleteTopicsRequestTopic{{Name: &t}}, TimeoutMs: 5000},
		&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopic{{TopicID: id}}, TimeoutMs: 5000},
		&wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: t,
			Partitions: []wire.DeleteRecordsRequestPartition{{Offset: 0}}}}},
		&wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 1000, ProducerID: -1, ProducerEpoch: -1},
		&wire.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1},
		&wire.OffsetForLeaderEpochRequest{ReplicaID: -1,
			Topics: []wire.OffsetForLeaderEpochRequestTopic{{Name: t,
				Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1}}}}},
		&wire.AddPartitionsToTxnRequest{TransactionalID: x, Topics: adding,
			Transactions: []wire.AddPartitionsToTxnRequestTransaction{{TransactionalID: x, Topics: adding}}},
		&wire.AddPartitionsToTxnRequest{TransactionalID: "own", Topics: adding,
			Transactions: []wire.AddPartitionsToTxnRequestTransaction{{TransactionalID: "own", Topics: adding}}},
		&wire.AddOffsetsToTxnRequest{TransactionalID: x, GroupID: g},
		&wire.EndTxnRequest{TransactionalID: x},
		&wire.WriteTxnMarkersRequest{Markers: []wire.WriteTxnMarkersRequestMarker{{Topics: []wire.WriteTxnMarkersRequestTopic{{Name: t,
			PartitionIndexes: one}}}}},
		&wire.TxnOffsetCommitRequest{TransactionalID: x, GroupID: g, GenerationID: -1, Topics: pending},
		&wire.TxnOffsetCommitRequest{TransactionalID: "own", GroupID: "own", GenerationID: -1, Topics: pending},
		&wire.DescribeACLsRequest{ResourceType: acl.Any, PatternType: acl.Any, Operation: acl.Any, PermissionType: acl.Any},
		&wire.CreateACLsRequest{Creations: []wire.CreateACLsRequestCreation{{ResourceType: int8(acl.Topic),
			ResourceName: t, PatternType: int8(acl.Literal), Principal: "User:" + u, Host: "*",
			Operation: int8(acl.Read), PermissionType: int8(acl.Allow)}}},
		&wire.DeleteACLsRequest{Filters: []wire.DeleteACLsRequestFilter{{ResourceType: acl.Any, ResourceName: &t,
			PatternType: int8(acl.Match), Operation: acl.Any, PermissionType: acl.Any}}},
		&wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{{ResourceType: wire.ConfigResourceTopic,
			ResourceName: t},
			{ResourceType: wire.ConfigResourceGroup, ResourceName: g}, {ResourceType: wire.ConfigResourceBroker, ResourceName: "1"}}},
		&wire.AlterConfigsRequest{Resources: []wire.AlterConfigsRequestResource{{ResourceType: wire.ConfigResourceTopic,
			ResourceName: t, Configs: []wire.AlterConfigsRequestConfig{{Name: setting, Value: &value}}},
			{ResourceType: wire.ConfigResourceGroup, ResourceName: g},
			{ResourceType: wire.ConfigResourceBroker, ResourceName: "1"}}, ValidateOnly: true},
		&wire.AlterReplicaLogDirsRequest{Dirs: []wire.AlterReplicaLogDirsRequestDir{{Path: "/d",
			Topics: []wire.AlterReplicaLogDirsRequestTopic{{Name: t, Partitions: one}}}}},
		&wire.DescribeLogDirsRequest{}, &wire.DescribeLogDirsRequest{Topics: []wire.DescribeLogDirsRequestTopic{{Name: t, Partitions: one}}},
		&wire.SASLAuthenticateRequest{AuthBytes: []byte("x")},
		&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopic{{Name: t, Count: 9}}, ValidateOnly: true},
		&wire.CreateDelegationTokenRequest{OwnerPrincipalType: &user, OwnerPrincipalName: &u},
		&wire.RenewDelegationTokenRequest{}, &wire.ExpireDelegationTokenRequest{}, &wire.DescribeDelegationTokenRequest{},
		&wire.DeleteGroupsRequest{GroupIDs: []string{g, c}},
		&wire.ElectLeadersRequest{Topics: []wire.ElectLeadersRequestTopic{{Name: t, Partitions: one}}}, &wire.ElectLeadersRequest{},
		&wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{{ResourceType: wire.ConfigResourceTopic,
			ResourceName: t, Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: setting, Value: &value}}},
			{ResourceType: wire.ConfigResourceGroup, ResourceName: g},
			{ResourceType: wire.ConfigResourceBroker, ResourceName: "1"}}, ValidateOnly: true},
		&wire.AlterPartitionReassignmentsRequest{Topics: []wire.AlterPartitionReassignmentsRequestTopic{{Name: t,
			Partitions: []wire.AlterPartitionReassignmentsRequestPartition{{Replicas: []int32{1}}}}}},
		&wire.ListPartitionReassignmentsRequest{Topics: []wire.ListPartitionReassignmentsRequestTopic{{Name: t, PartitionIndexes: one}}},
		&wire.OffsetDeleteRequest{GroupID: g,
			Topics: []wire.OffsetDeleteRequestTopic{{Name: t, Partitions: []wire.OffsetDeleteRequestPartition{{}}}}},
		&wire.DescribeClientQuotasRequest{},
		&wire.DescribeClientQuotasRequest{Components: []wire.DescribeClientQuotasRequestComponent{{EntityType: user, Match: &u}}},
		&wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: user,
			EntityName: &u}},
			Ops: []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1}}}},
			ValidateOnly: true},
		&wire.DescribeUserSCRAMCredentialsRequest{},
		&wire.DescribeUserSCRAMCredentialsRequest{Users: []wire.DescribeUserSCRAMCredentialsRequestUser{{Name: u}}},
		&wire.AlterUserSCRAMCredentialsRequest{Deletions: []wire.AlterUserSCRAMCredentialsRequestDeletion{{Name: u, Mechanism: 2}}},
		&wire.DescribeQuorumRequest{Topics: []wire.DescribeQuorumRequestTopic{{Name: "__cluster_metadata",
			Partitions: []wire.DescribeQuorumRequestPartition{{}}}}},
		&wire.UpdateFeaturesRequest{FeatureUpdates: []wire.UpdateFeaturesRequestUpdate{{Feature: "group.version",
			MaxVersionLevel: 1, UpgradeType: 1}}, ValidateOnly: true},
		&wire.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: wire.EndpointBrokers},
		&wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: t, PartitionIndexes: one}}},
		&wire.UnregisterBrokerRequest{BrokerID: 9},
		&wire.DescribeTransactionsRequest{TransactionalIDs: []string{x}},
		&wire.ListTransactionsRequest{DurationFilterMs: -1},
		&wire.ConsumerGroupHeartbeatRequest{GroupID: c, MemberID: member, RebalanceTimeoutMs: 1000,
			SubscribedTopicNames: []string{t}, Topics: []wire.ConsumerGroupHeartbeatRequestTopic{}},
		&wire.ConsumerGroupHeartbeatRequest{GroupID: p + "-re", MemberID: member, RebalanceTimeoutMs: 1000,
			SubscribedTopicRegex: &pattern, Topics: []wire.ConsumerGroupHeartbeatRequestTopic{}},
		&wire.ConsumerGroupDescribeRequest{GroupIDs: []string{c, g}, IncludeAuthorizedOperations: true},
		&wire.ShareGroupHeartbeatRequest{GroupID: p + "-share", MemberID: member, SubscribedTopicNames: []string{t}},
		&wire.ShareGroupDescribeRequest{GroupIDs: []string{p + "-share", g}, IncludeAuthorizedOperations: true},
		&wire.ShareFetchRequest{GroupID: &g, MemberID: &member, Topics: []wire.ShareRequestTopic{
			{TopicID: id, Partitions: []wire.ShareRequestPartition{{}}}}},
		&wire.ShareAcknowledgeRequest{GroupID: &g, MemberID: &member, ShareSessionEpoch: 1, Topics: []wire.ShareRequestTopic{
			{TopicID: id, Partitions: []wire.ShareRequestPartition{{AcknowledgementBatches: []wire.AcknowledgementBatch{{}}}}}}},
		&wire.AlterShareGroupOffsetsRequest{GroupID: p + "-queue", Topics: []wire.AlterShareGroupOffsetsRequestTopic{
			{Name: t, Partitions: []wire.AlterShareGroupOffsetsRequestPartition{{}}}}},
		&wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroup{{GroupID: p + "-share"},
			{GroupID: p + "-queue", Topics: []wire.DescribeShareGroupOffsetsRequestTopic{{Name: t, Partitions: one}}}}},
		&wire.DeleteShareGroupOffsetsRequest{GroupID: p + "-queue", Topics: []wire.DeleteShareGroupOffsetsRequestTopic{{Name: t}}},
		&wire.ListConfigResourcesRequest{},
		&wire.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100},
		&wire.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100, Topics: []wire.DescribeTopicPartitionsRequestTopic{{Name: t}}},
		&wire.AddRaftVoterRequest{VoterID: 1}, &wire.RemoveRaftVoterRequest{VoterID: 1},
	}
}

// produceRequest returns a request with one batch, which may be transactional whether or not the request has an ID.
func produceRequest(topic string, id wire.UUID, transaction string, transactional bool) *wire.ProduceRequest {
	b := batch.Builder{ProducerID: 7, Sequenced: true, Transactional: transactional}
	b.Add(time.UnixMilli(1), nil, []byte("v"))
	req := &wire.ProduceRequest{Acks: -1,
		Topics: []wire.ProduceRequestTopic{{Name: []byte(topic), TopicID: id,
			Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}
	if transaction != "" {
		req.TransactionalID = []byte(transaction)
	}
	return req
}

// A served key without a sample request would escape the authorization tests.
func TestSampleRequestsCoverAllKeys(t *testing.T) {
	requested := map[wire.Key]bool{}
	for _, m := range sampleRequests("p", wire.UUID{1}) {
		requested[m.Key()] = true
	}
	for _, r := range Served() {
		if !requested[r.Key] {
			t.Errorf("%v has no sample request", r.Key)
		}
	}
}
