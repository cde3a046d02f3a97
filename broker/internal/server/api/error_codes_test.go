package api

import (
	"testing"

	"github.com/streambus/streambus/wire"
)

// The expected codes are Apache Kafka 4.4.0's for the same incomplete requests.
func TestErrorCodesMatchKafka(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	empty, x := "", "x"
	for _, c := range []struct {
		name string
		sent
		want wire.ErrorCode
	}{
		{"an id without an epoch", sent{4, &wire.InitProducerIDRequest{TransactionTimeoutMs: 1000, ProducerID: 5,
			ProducerEpoch: -1}}, wire.CodeInvalidRequest},
		{"an epoch without an id", sent{4, &wire.InitProducerIDRequest{TransactionTimeoutMs: 1000, ProducerID: -1,
			ProducerEpoch: 5}}, wire.CodeInvalidRequest},
		{"a transactional id without an epoch",
			sent{4, &wire.InitProducerIDRequest{TransactionalID: &x, TransactionTimeoutMs: 1000, ProducerID: 5,
				ProducerEpoch: -1}}, wire.CodeInvalidRequest},
		{"both", sent{4, &wire.InitProducerIDRequest{TransactionTimeoutMs: 1000, ProducerID: 5, ProducerEpoch: 5}}, wire.CodeNone},
		{"neither", sent{4, &wire.InitProducerIDRequest{TransactionTimeoutMs: 1000, ProducerID: -1, ProducerEpoch: -1}}, wire.CodeNone},
		{"no protocol names", sent{5, &wire.SyncGroupRequest{GroupID: "g", MemberID: "m"}}, wire.CodeInconsistentGroupProtocol},
		{"no protocol name", sent{5, &wire.SyncGroupRequest{GroupID: "g", MemberID: "m", ProtocolType: &x}},
			wire.CodeInconsistentGroupProtocol},
		{"no protocol type", sent{5, &wire.SyncGroupRequest{GroupID: "g", MemberID: "m", ProtocolName: &x}},
			wire.CodeInconsistentGroupProtocol},
		{"both names", sent{5, &wire.SyncGroupRequest{GroupID: "g", MemberID: "m", ProtocolType: &x, ProtocolName: &x}},
			wire.CodeUnknownMemberID},
		{"version without names", sent{4, &wire.SyncGroupRequest{GroupID: "g", MemberID: "m"}}, wire.CodeUnknownMemberID},
		{"an empty instance id", sent{1, &wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: "m",
			InstanceID: &empty, RebalanceTimeoutMs: 1000,
			SubscribedTopicNames: []string{"t"}, Topics: []wire.ConsumerGroupHeartbeatRequestTopic{}}}, wire.CodeInvalidRequest},
		{"group \"\"", sent{3, &wire.FindCoordinatorRequest{KeyType: wire.CoordinatorGroup}}, wire.CodeNone},
		{"transactional id \"\"", sent{3, &wire.FindCoordinatorRequest{KeyType: wire.CoordinatorTransaction}}, wire.CodeNone},
		{"unknown coordinator type", sent{3, &wire.FindCoordinatorRequest{KeyType: 9}}, wire.CodeInvalidRequest},
		{"existing topic, three replicas", creating("t", 1, 3), wire.CodeTopicAlreadyExists},
		{"existing topic, no partitions", creating("t", 0, 1), wire.CodeTopicAlreadyExists},
		{"existing topic, invalid setting",
			creating("t", 1, 1, wire.CreateTopicsRequestConfig{Name: "no.such", Value: &x}), wire.CodeTopicAlreadyExists},
		{"invalid name, three replicas", creating("a/b", 0, 3), wire.CodeInvalidTopicException},
		{"new topic, three replicas", creating("u", 1, 3), wire.CodeInvalidReplicationFactor},
	} {
		resp := wire.NewResponse(c.m.Key())
		f.call(t, c.version, c.m, resp)
		var got wire.ErrorCode
		switch m := resp.(type) {
		case *wire.InitProducerIDResponse:
			got = m.ErrorCode
		case *wire.SyncGroupResponse:
			got = m.ErrorCode
		case *wire.ConsumerGroupHeartbeatResponse:
			got = m.ErrorCode
		case *wire.FindCoordinatorResponse:
			got = m.ErrorCode
		case *wire.CreateTopicsResponse:
			got = m.Topics[0].ErrorCode
		}
		if got != c.want {
			t.Errorf("%v %d, %s: %v, want %v", c.m.Key(), c.version, c.name, got, c.want)
		}
	}
}

func creating(name string, partitions int32, replicas int16, settings ...wire.CreateTopicsRequestConfig) sent {
	return sent{5, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: name,
		NumPartitions: partitions, ReplicationFactor: replicas, Configs: settings}}}}
}

// AlterReplicaLogDirs accepts only the replica's current directory.
func TestOneLogDirectory(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	for version := int16(1); version <= 2; version++ {
		for path, want := range map[string][3]wire.ErrorCode{
			"/d":    {wire.CodeNone, wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicOrPartition},
			"/d/":   {wire.CodeNone, wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicOrPartition},
			"/else": {wire.CodeLogDirNotFound, wire.CodeLogDirNotFound, wire.CodeLogDirNotFound},
		} {
			var resp wire.AlterReplicaLogDirsResponse
			f.call(t, version, &wire.AlterReplicaLogDirsRequest{Dirs: []wire.AlterReplicaLogDirsRequestDir{
				{Path: path, Topics: []wire.AlterReplicaLogDirsRequestTopic{{Name: "t", Partitions: []int32{0, 9}},
					{Name: "none", Partitions: []int32{0}}}}}}, &resp)
			got := [3]wire.ErrorCode{resp.Results[0].Partitions[0].ErrorCode, resp.Results[0].Partitions[1].ErrorCode,
				resp.Results[1].Partitions[0].ErrorCode}
			if got != want {
				t.Errorf("version %d, to %s: %v, want %v", version, path, got, want)
			}
		}
	}
}

// Delegation token requests get Kafka's response for an unauthenticated connection.
func TestNoDelegationTokens(t *testing.T) {
	f := newFixture(t)
	var made wire.CreateDelegationTokenResponse
	f.call(t, 3, &wire.CreateDelegationTokenRequest{MaxLifetimeMs: -1}, &made)
	var renewed wire.RenewDelegationTokenResponse
	f.call(t, 2, &wire.RenewDelegationTokenRequest{HMAC: []byte("x")}, &renewed)
	var expired wire.ExpireDelegationTokenResponse
	f.call(t, 2, &wire.ExpireDelegationTokenRequest{HMAC: []byte("x")}, &expired)
	var all wire.DescribeDelegationTokenResponse
	f.call(t, 3, &wire.DescribeDelegationTokenRequest{}, &all)
	for _, code := range []wire.ErrorCode{made.ErrorCode, renewed.ErrorCode, expired.ErrorCode, all.ErrorCode} {
		if code != wire.CodeDelegationTokenRequestNotAllowed {
			t.Errorf("%v, %v, %v, %v", made.ErrorCode, renewed.ErrorCode, expired.ErrorCode, all.ErrorCode)
		}
	}
	if made.PrincipalName != "ANONYMOUS" || made.MaxTimestampMs != -1 {
		t.Errorf("%+v", made)
	}
}
