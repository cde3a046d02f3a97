package groups

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// OffsetCommit and OffsetFetch support member epochs from version 9 and topic IDs from version 10.
func TestOffsetsByTopicIDAndEpoch(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	id, unknown := topicIDOf(c, "t"), wire.UUID{1, 2, 3}
	var joined wire.ConsumerGroupHeartbeatResponse
	c.Call(1, harness.ConsumerJoinRequest("g", "m", "t"), &joined)
	for name, one := range map[string]struct {
		version int16
		req     wire.OffsetCommitRequest
		id      wire.UUID
		want    wire.ErrorCode
	}{
		"by a member": {9,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "m", GenerationID: 1}, id, wire.CodeNone},
		"by topic id": {10,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "m", GenerationID: 1}, id, wire.CodeNone},
		"by an unknown id": {10,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "m", GenerationID: 1}, unknown, wire.CodeUnknownTopicID},
		"of a stale epoch": {9,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "m", GenerationID: 0}, id, wire.CodeStaleMemberEpoch},
		"by a non-member": {9,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "x", GenerationID: 1}, id, wire.CodeUnknownMemberID},
		"without epochs": {8,
			wire.OffsetCommitRequest{GroupID: "g", MemberID: "m", GenerationID: 1}, id, wire.CodeUnsupportedVersion},
		"to an unknown group": {9,
			wire.OffsetCommitRequest{GroupID: "none", MemberID: "m", GenerationID: 1}, id, wire.CodeGroupIDNotFound},
		"to an unknown group, with generations": {8,
			wire.OffsetCommitRequest{GroupID: "none", MemberID: "m", GenerationID: 1}, id, wire.CodeIllegalGeneration},
	} {
		if got := commitOffset(c, one.version, &one.req, one.id, 7); got != one.want {
			t.Errorf("%s: %v, want %v", name, got, one.want)
		}
	}
	m, x := "m", "x"
	asked := []wire.OffsetFetchRequestTopic{{Name: "t", TopicID: id, PartitionIndexes: []int32{0}}}
	for name, one := range map[string]struct {
		version int16
		req     wire.OffsetFetchRequestGroup
		want    wire.ErrorCode
	}{
		"all topics":        {9, wire.OffsetFetchRequestGroup{GroupID: "g", MemberEpoch: -1}, wire.CodeNone},
		"all topics, by id": {10, wire.OffsetFetchRequestGroup{GroupID: "g", MemberEpoch: -1}, wire.CodeNone},
		"by a member":       {9, wire.OffsetFetchRequestGroup{GroupID: "g", MemberID: &m, MemberEpoch: 1, Topics: asked}, wire.CodeNone},
		"by id":             {10, wire.OffsetFetchRequestGroup{GroupID: "g", MemberID: &m, MemberEpoch: 1, Topics: asked}, wire.CodeNone},
		"of a stale epoch": {9, wire.OffsetFetchRequestGroup{GroupID: "g", MemberID: &m, MemberEpoch: 0, Topics: asked},
			wire.CodeStaleMemberEpoch},
		"by a non-member": {10, wire.OffsetFetchRequestGroup{GroupID: "g", MemberID: &x, MemberEpoch: 1}, wire.CodeUnknownMemberID},
	} {
		got := fetchedOffsets(c, one.version, one.req)
		switch {
		case got.ErrorCode != one.want:
			t.Errorf("%s: %+v, want %v", name, got, one.want)
		case one.want != 0 && len(got.Topics) != 0:
			t.Errorf("%s: topics returned with an error: %+v", name, got)
		case one.want == 0 && (len(got.Topics) != 1 || got.Topics[0].Partitions[0].CommittedOffset != 7 ||
			(got.Topics[0].TopicID == id) != (one.version >= 10)):
			t.Errorf("%s: %+v", name, got)
		}
	}
	asked[0].TopicID = unknown
	if got := fetchedOffsets(c, 10, wire.OffsetFetchRequestGroup{GroupID: "g", MemberEpoch: -1,
		Topics: asked}); got.ErrorCode != 0 || got.Topics[0].TopicID != unknown ||
		got.Topics[0].Partitions[0].ErrorCode != wire.CodeUnknownTopicID || got.Topics[0].Partitions[0].CommittedOffset != -1 {
		t.Errorf("an unknown id: %+v", got)
	}
}

// OffsetFetch supports require_stable (KIP-447) from version 7.
func TestPendingOffsetsAreUnstable(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	txn := "x"
	var init wire.InitProducerIDResponse
	c.Call(4, &wire.InitProducerIDRequest{TransactionalID: &txn, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}, &init)
	var added wire.AddOffsetsToTxnResponse
	c.Call(3, &wire.AddOffsetsToTxnRequest{TransactionalID: txn, ProducerID: init.ProducerID,
		ProducerEpoch: init.ProducerEpoch, GroupID: "g"}, &added)
	var pending wire.TxnOffsetCommitResponse
	c.Call(3, &wire.TxnOffsetCommitRequest{TransactionalID: txn, ProducerID: init.ProducerID,
		ProducerEpoch: init.ProducerEpoch, GroupID: "g", GenerationID: -1,
		Topics: []wire.TxnOffsetCommitRequestTopic{{Name: "t",
			Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 5}}}}}, &pending)
	if init.ErrorCode != 0 || added.ErrorCode != 0 || pending.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v %+v %+v", init, added, pending)
	}
	at := func(v int16, stable bool) (wire.ErrorCode, int64) {
		asked := []wire.OffsetFetchRequestTopic{{Name: "t", TopicID: topicIDOf(c, "t"), PartitionIndexes: []int32{0}}}
		var resp wire.OffsetFetchResponse
		c.Call(v, &wire.OffsetFetchRequest{GroupID: "g", Topics: asked, RequireStable: stable,
			Groups: []wire.OffsetFetchRequestGroup{{GroupID: "g", MemberEpoch: -1, Topics: asked}}}, &resp)
		if v >= 8 {
			resp.Topics = resp.Groups[0].Topics
		}
		p := resp.Topics[0].Partitions[0]
		return p.ErrorCode, p.CommittedOffset
	}
	for v := int16(1); v <= 10; v++ {
		if code, offset := at(v, false); code != 0 || offset != -1 {
			t.Errorf("version %d: %v, %d", v, code, offset)
		}
		if code, offset := at(v, true); (code == wire.CodeUnstableOffsetCommit) != (v >= 7) || offset != -1 {
			t.Errorf("version %d, stable: %v, %d", v, code, offset)
		}
	}
	var ended wire.EndTxnResponse
	c.Call(3, &wire.EndTxnRequest{TransactionalID: txn, ProducerID: init.ProducerID,
		ProducerEpoch: init.ProducerEpoch, Committed: true}, &ended)
	if ended.ErrorCode != 0 {
		t.Fatalf("%+v", ended)
	}
	testenv.Eventually(t, "committed", func() bool {
		code, offset := at(7, true)
		return code == 0 && offset == 5
	})
}
