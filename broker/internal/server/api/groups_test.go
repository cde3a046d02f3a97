package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// call serves one request and decodes the response.
func (f *fixture) call(t *testing.T, version int16, req, resp wire.Message) {
	t.Helper()
	out, ok := f.do(t.Context(), frameOf(version, req))
	if !ok || len(out) == 0 {
		t.Fatalf("%v %d: closed", req.Key(), version)
	}
	decodeResponse(t, out, version, resp)
}

// decodeResponse decodes the result of do.
func decodeResponse(t *testing.T, out []byte, version int16, resp wire.Message) {
	t.Helper()
	_, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], resp.Key(), version)
	if err == nil {
		err = wire.Decode(resp, version, body)
	}
	if err != nil {
		t.Fatalf("%v %d: %v", resp.Key(), version, err)
	}
}

// A closed coordinator reports COORDINATOR_NOT_AVAILABLE, in whichever field the version has for it.
func TestClosedCoordinatorInEveryVersion(t *testing.T) {
	f := newFixture(t)
	if _, err := f.Groups.Get(t.Context(), "g"); err != nil {
		t.Fatal(err)
	}
	f.Groups.Close()
	requested := []wire.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{3}}}
	reqs := []wire.Message{
		&wire.OffsetFetchRequest{GroupID: "g", Topics: requested, Groups: []wire.OffsetFetchRequestGroup{{GroupID: "g", Topics: requested}}},
		&wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 100, ProtocolType: "x",
			Protocols: []wire.JoinGroupRequestProtocol{{Name: "p"}}},
		&wire.HeartbeatRequest{GroupID: "g", MemberID: "m"},
		&wire.LeaveGroupRequest{GroupID: "g", MemberID: "m", Members: []wire.LeaveGroupRequestMember{{MemberID: "m"}}},
		&wire.SyncGroupRequest{GroupID: "g", MemberID: "m", ProtocolType: orNil("x"), ProtocolName: orNil("p")},
		&wire.DescribeGroupsRequest{Groups: []string{"g"}},
		&wire.ListGroupsRequest{},
		&wire.DeleteGroupsRequest{GroupIDs: []string{"g"}},
		&wire.OffsetDeleteRequest{GroupID: "g"},
		&wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: "m", RebalanceTimeoutMs: 100, SubscribedTopicNames: []string{"t"}},
		&wire.ConsumerGroupDescribeRequest{GroupIDs: []string{"g"}},
	}
	for _, req := range reqs {
		r := table[req.Key()]
		for v := r.min; v <= r.max; v++ {
			resp := wire.NewResponse(req.Key())
			f.call(t, v, req, resp)
			if codes := codesIn(resp, v); len(codes) == 0 ||
				slices.ContainsFunc(codes, func(c wire.ErrorCode) bool { return c != wire.CodeCoordinatorNotAvailable }) {
				t.Errorf("%v %d: %v in %+v", req.Key(), v, codes, resp)
			}
		}
	}
}

// codesIn returns the error codes that a client of that version reads.
func codesIn(m wire.Message, version int16) (codes []wire.ErrorCode) {
	switch m := m.(type) {
	case *wire.OffsetFetchResponse:
		if version >= 2 && version <= 7 {
			return []wire.ErrorCode{m.ErrorCode}
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
		for _, g := range m.Groups {
			codes = append(codes, g.ErrorCode)
		}
	case *wire.JoinGroupResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.HeartbeatResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.LeaveGroupResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.SyncGroupResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.DescribeGroupsResponse:
		for _, g := range m.Groups {
			codes = append(codes, g.ErrorCode)
		}
	case *wire.ListGroupsResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.DeleteGroupsResponse:
		for _, g := range m.Results {
			codes = append(codes, g.ErrorCode)
		}
	case *wire.OffsetDeleteResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.ConsumerGroupHeartbeatResponse:
		return []wire.ErrorCode{m.ErrorCode}
	case *wire.ConsumerGroupDescribeResponse:
		for _, g := range m.Groups {
			codes = append(codes, g.ErrorCode)
		}
	}
	return codes
}

// A group gets one result, however often a request names it.
func TestDuplicateGroupsGetOneResult(t *testing.T) {
	f := newFixture(t)
	many := slices.Repeat([]string{"a group with a name that is long"}, 1000)
	var described wire.DescribeGroupsResponse
	f.call(t, 5, &wire.DescribeGroupsRequest{Groups: many}, &described)
	var consumers wire.ConsumerGroupDescribeResponse
	f.call(t, 1, &wire.ConsumerGroupDescribeRequest{GroupIDs: many}, &consumers)
	var deleted wire.DeleteGroupsResponse
	f.call(t, 2, &wire.DeleteGroupsRequest{GroupIDs: many}, &deleted)
	groups := slices.Repeat([]wire.OffsetFetchRequestGroup{{GroupID: many[0]}}, len(many))
	groups[17].Topics = []wire.OffsetFetchRequestTopic{} // no topics, which differs from all topics
	var fetched wire.OffsetFetchResponse
	f.call(t, 9, &wire.OffsetFetchRequest{Groups: groups}, &fetched)
	if len(described.Groups) != 1 || len(consumers.Groups) != 1 || len(deleted.Results) != 1 || len(fetched.Groups) != 2 {
		t.Errorf("%d, %d, %d and %d results", len(described.Groups), len(consumers.Groups), len(deleted.Results), len(fetched.Groups))
	}
	if got := uniqueNames([]string{"b", "a", "b", "c", "a"}); !slices.Equal(got, []string{"b", "a", "c"}) {
		t.Errorf("%v", got)
	}
}

// Duplicate items do not make a response larger.
func TestDuplicatesDoNotGrowResponses(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.initProducer(t)
	name, id, note := "t", wire.UUID(f.Topics.Topic("t").ID), strings.Repeat("x", 4000)
	var committed wire.OffsetCommitResponse
	f.call(t, 8, &wire.OffsetCommitRequest{GroupID: "g", GenerationID: -1, Topics: []wire.OffsetCommitRequestTopic{
		{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 5, CommittedMetadata: &note}}}}}, &committed)
	if e := committed.Topics[0].Partitions[0].ErrorCode; e != wire.CodeNone {
		t.Fatal(e)
	}
	offsets := func(n int) []wire.OffsetFetchRequestTopic {
		return []wire.OffsetFetchRequestTopic{{Name: "t", TopicID: id, PartitionIndexes: make([]int32, n)}}
	}
	asks := map[string]func(n int) wire.Message{
		"offsets": func(n int) wire.Message {
			return &wire.OffsetFetchRequest{GroupID: "g", Topics: offsets(n),
				Groups: []wire.OffsetFetchRequestGroup{{GroupID: "g", Topics: offsets(n)}}}
		},
		"settings": func(n int) wire.Message {
			one := []wire.DescribeConfigsRequestResource{{ResourceType: wire.ConfigResourceBroker, ResourceName: "1"}}
			return &wire.DescribeConfigsRequest{Resources: slices.Repeat(one, n), IncludeSynonyms: true, IncludeDocumentation: true}
		},
		"producers": func(n int) wire.Message {
			return &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: "t",
				PartitionIndexes: make([]int32, n)}}}
		},
		"transactions": func(n int) wire.Message {
			return &wire.DescribeTransactionsRequest{TransactionalIDs: slices.Repeat([]string{"x"}, n)}
		},
		"sizes": func(n int) wire.Message {
			return &wire.DescribeLogDirsRequest{Topics: slices.Repeat([]wire.DescribeLogDirsRequestTopic{{Name: "t",
				Partitions: []int32{0}}}, n)}
		},
		"topics": func(n int) wire.Message {
			return &wire.MetadataRequest{Topics: slices.Repeat([]wire.MetadataRequestTopic{{Name: &name}}, n)}
		},
		"quorum": func(n int) wire.Message {
			one := wire.DescribeQuorumRequestTopic{Name: topics.MetadataTopic, Partitions: make([]wire.DescribeQuorumRequestPartition, n)}
			return &wire.DescribeQuorumRequest{Topics: []wire.DescribeQuorumRequestTopic{one}}
		},
	}
	for name, ask := range asks {
		r := table[ask(1).Key()]
		for v := r.min; v <= r.max; v++ {
			once, _ := f.do(t.Context(), frameOf(v, ask(1)))
			often, _ := f.do(t.Context(), frameOf(v, ask(100)))
			if len(once) == 0 || len(often) != len(once) {
				t.Errorf("%s, version %d: %d bytes for one item, %d for 100 duplicates", name, v, len(once), len(often))
			}
		}
	}
}

// A topic's partitions are scanned once, however often a request names it.
func TestDuplicateTopicsAreScannedOnce(t *testing.T) {
	testenv.SkipSlowRace(t)
	f := newFixture(t)
	name := "a-topic-of-many-partitions"
	f.create(t, name)
	const many = 300_000
	f.Store.Image().Topics.Get(name).Replicas = immutable.ListOf(make([]meta.Replicas, many)...)
	frame := frameOf(9, &wire.MetadataRequest{Topics: slices.Repeat([]wire.MetadataRequestTopic{{Name: &name}}, many)})
	done := make(chan bool, 1)
	go func() {
		_, ok := f.do(t.Context(), frame)
		done <- ok
	}()
	select {
	case ok := <-done:
		if !ok {
			t.Error("closed")
		}
	case <-time.After(time.Minute):
		t.Fatalf("no response in a minute; a quadratic scan takes %d steps", many*many)
	}
}

// Every kind of commit stores the topic ID, which distinguishes re-created topics.
func TestCommitsStoreTopicID(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	topic := f.Topics.Topic("t")
	code := wire.CodeNone
	for _, version := range []int16{8, 10} {
		var resp wire.OffsetCommitResponse
		f.call(t, version, &wire.OffsetCommitRequest{GroupID: "g", GenerationID: -1, Topics: []wire.OffsetCommitRequestTopic{
			{Name: "t", TopicID: wire.UUID(topic.ID),
				Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: int64(version)}}}}}, &resp)
		code = max(code, resp.Topics[0].Partitions[0].ErrorCode)
		f.committed(t, topic.ID, int64(version))
	}
	id, epoch := f.initProducer(t)
	f.call(t, 3, &wire.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, GroupID: "g"},
		new(wire.AddOffsetsToTxnResponse))
	var resp wire.TxnOffsetCommitResponse
	f.call(t, 3, &wire.TxnOffsetCommitRequest{TransactionalID: "x", GroupID: "g", ProducerID: id, ProducerEpoch: epoch,
		GenerationID: -1, Topics: []wire.TxnOffsetCommitRequestTopic{
			{Name: "t", Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 11}}}}}, &resp)
	if code = max(code, resp.Topics[0].Partitions[0].ErrorCode); code != wire.CodeNone {
		t.Fatal(code)
	}
	g, err := f.Groups.TryGet("g")
	done := partition.NewFuture()
	if err == nil {
		err = g.Offsets.Marker(group.Producer{ID: batch.ProducerID(id), Epoch: batch.ProducerEpoch(epoch)}, 0, 0, true, done)
	}
	if err != nil || done.Wait(t.Context()) != nil {
		t.Fatal(err)
	}
	f.committed(t, topic.ID, 11)
}

// committed checks that group g has exactly this committed offset.
func (f *fixture) committed(t *testing.T, topic meta.UUID, offset int64) {
	t.Helper()
	g, err := f.Groups.TryGet("g")
	if err != nil {
		t.Fatal(err)
	}
	if all := g.Offsets.All("g"); len(all) != 1 || meta.UUID(all[0].TopicID) != topic || int64(all[0].Offset) != offset {
		t.Errorf("%+v, want offset %d of topic %v", all, offset, topic)
	}
}
