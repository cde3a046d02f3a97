package api

import (
	"testing"

	"github.com/streambus/streambus/wire"
)

func TestAPIVersionsDetectsAMisroutedClient(t *testing.T) {
	f := newFixture(t)
	here := []byte(f.Store.Image().ClusterID.String())
	for _, c := range []struct {
		cluster []byte
		node    int32
		want    wire.ErrorCode
	}{
		{nil, -1, wire.CodeNone},
		{here, 1, wire.CodeNone},
		{here, 2, wire.CodeRebootstrapRequired},
		{[]byte("other"), 1, wire.CodeRebootstrapRequired},
		{[]byte{}, 1, wire.CodeRebootstrapRequired},
		{here, -1, wire.CodeInvalidRequest},
		{nil, 1, wire.CodeInvalidRequest},
	} {
		var resp wire.APIVersionsResponse
		f.call(t, 5, &wire.APIVersionsRequest{
			ClientSoftwareName: []byte("a"), ClientSoftwareVersion: []byte("1"), ClusterID: c.cluster, NodeID: c.node,
		}, &resp)
		if resp.ErrorCode != c.want || (len(resp.APIKeys) > 0) != (c.want == wire.CodeNone) {
			t.Errorf("cluster %q, node %d: %v with %d keys, want %v", c.cluster, c.node, resp.ErrorCode, len(resp.APIKeys), c.want)
		}
	}
}

func TestTxnOffsetCommitByTopicID(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	topic := wire.UUID(f.Topics.Topic("t").ID)
	id, epoch := f.initProducer(t)
	var joined wire.ConsumerGroupHeartbeatResponse
	f.call(t, 1, &wire.ConsumerGroupHeartbeatRequest{
		GroupID: "live", MemberID: "m", RebalanceTimeoutMs: 1000, SubscribedTopicNames: []string{"t"},
		Topics: []wire.ConsumerGroupHeartbeatRequestTopic{},
	}, &joined)
	for _, c := range []struct {
		version    int16
		group      string
		generation int32
		topic      wire.UUID
		want       wire.ErrorCode
	}{
		{6, "live", joined.MemberEpoch, topic, wire.CodeNone},
		{6, "live", joined.MemberEpoch, wire.UUID{1}, wire.CodeUnknownTopicID},
		{6, "live", joined.MemberEpoch, wire.UUID{}, wire.CodeUnknownTopicID},
		{6, "live", joined.MemberEpoch + 1, topic, wire.CodeStaleMemberEpoch},
		{5, "live", joined.MemberEpoch + 1, wire.UUID{}, wire.CodeIllegalGeneration},
		{6, "absent", 1, topic, wire.CodeGroupIDNotFound},
		{5, "absent", 1, wire.UUID{}, wire.CodeIllegalGeneration},
	} {
		var resp wire.TxnOffsetCommitResponse
		f.call(t, c.version, &wire.TxnOffsetCommitRequest{
			TransactionalID: "x", GroupID: c.group, ProducerID: id, ProducerEpoch: epoch, GenerationID: c.generation, MemberID: "m",
			Topics: []wire.TxnOffsetCommitRequestTopic{{Name: "t", TopicID: c.topic,
				Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 7}}}},
		}, &resp)
		if got := resp.Topics[0]; got.Partitions[0].ErrorCode != c.want || got.TopicID != c.topic {
			t.Errorf("%+v: %+v", c, got)
		}
	}
	var fetched wire.OffsetFetchResponse
	f.call(t, 7, &wire.OffsetFetchRequest{
		GroupID: "live", RequireStable: true, Topics: []wire.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{0}}},
	}, &fetched)
	if got := fetched.Topics[0].Partitions[0].ErrorCode; got != wire.CodeUnstableOffsetCommit {
		t.Errorf("the offset is not pending under the topic's name: %v", got)
	}
}

func TestDeleteGroupsExplainsErrors(t *testing.T) {
	var resp wire.DeleteGroupsResponse
	newFixture(t).call(t, 3, &wire.DeleteGroupsRequest{GroupIDs: []string{"absent"}}, &resp)
	if got := resp.Results[0]; got.ErrorCode != wire.CodeGroupIDNotFound || deref(got.ErrorMessage) == "" {
		t.Errorf("%+v", got)
	}
}
