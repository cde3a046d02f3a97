package groups

import (
	"fmt"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// topicIDOf looks up the id of a topic.
func topicIDOf(c *harness.RawConn, name string) wire.UUID {
	c.T.Helper()
	var resp wire.MetadataResponse
	c.Call(12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}}, &resp)
	return resp.Topics[0].TopicID
}

// classicMember creates a group in generation 1 with one member, whose assignment is "all".
func classicMember(c *harness.RawConn, group, protocol string, topics ...string) string {
	c.T.Helper()
	subscription := []byte{0, 0, 0, 0, 0, byte(len(topics))}
	for _, t := range topics {
		subscription = append(append(subscription, 0, byte(len(t))), t...)
	}
	subscription = append(subscription, 0xff, 0xff, 0xff, 0xff)
	join := &wire.JoinGroupRequest{GroupID: group, SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000, ProtocolType: "consumer",
		Protocols: []wire.JoinGroupRequestProtocol{{Name: protocol, Metadata: subscription}}}
	var joined wire.JoinGroupResponse
	c.Call(3, join, &joined)
	if joined.ErrorCode != wire.CodeNone || joined.GenerationID != 1 {
		c.T.Fatalf("%+v", joined)
	}
	var sync wire.SyncGroupResponse
	c.Call(5, &wire.SyncGroupRequest{GroupID: group, MemberID: joined.MemberID, GenerationID: 1,
		ProtocolType: new("consumer"), ProtocolName: &protocol,
		Assignments: []wire.SyncGroupRequestAssignment{{MemberID: joined.MemberID, Assignment: []byte("all")}}}, &sync)
	if sync.ErrorCode != wire.CodeNone {
		c.T.Fatalf("%+v", sync)
	}
	return joined.MemberID
}

// commitOffset commits an offset for partition 0 of topic t, which has the given ID, and returns the partition's error code.
func commitOffset(c *harness.RawConn, version int16, req *wire.OffsetCommitRequest, id wire.UUID, offset int64) wire.ErrorCode {
	c.T.Helper()
	req.Topics = []wire.OffsetCommitRequestTopic{{Name: "t", TopicID: id,
		Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: offset, CommittedLeaderEpoch: -1}}}}
	if version >= 10 {
		req.Topics[0].Name = ""
	}
	var resp wire.OffsetCommitResponse
	c.Call(version, req, &resp)
	if version >= 10 && resp.Topics[0].TopicID != id {
		c.T.Errorf("the response is for topic %v, want %v", resp.Topics[0].TopicID, id)
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

// fetchedOffsets fetches one group's offsets with version 8 or later.
func fetchedOffsets(c *harness.RawConn, version int16, g wire.OffsetFetchRequestGroup) wire.OffsetFetchResponseGroup {
	c.T.Helper()
	if version < 10 && g.MemberID == nil {
		g.MemberEpoch = -1
	}
	var resp wire.OffsetFetchResponse
	c.Call(version, &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroup{g}}, &resp)
	return resp.Groups[0]
}

func TestDescribeGroupsByVersion(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	member := classicMember(c, "g", "range", "t")
	for v := int16(0); v <= 6; v++ {
		var resp wire.DescribeGroupsResponse
		c.Call(v, &wire.DescribeGroupsRequest{Groups: []string{"g", "none", "g"}, IncludeAuthorizedOperations: true}, &resp)
		if len(resp.Groups) != 2 {
			t.Fatalf("version %d: %+v", v, resp)
		}
		g, none := resp.Groups[0], resp.Groups[1]
		if g.ErrorCode != 0 || g.GroupState != "Stable" || g.ProtocolData != "range" ||
			g.Members[0].MemberID != member || string(g.Members[0].MemberAssignment) != "all" ||
			g.Members[0].ClientHost != "/127.0.0.1" || (g.AuthorizedOperations == 1<<3|1<<6|1<<8|1<<10|1<<11) != (v >= 3) {
			t.Errorf("version %d: %+v", v, g)
		}
		if none.GroupState != "Dead" || (none.ErrorCode == wire.CodeGroupIDNotFound) != (v >= 6) ||
			(none.ErrorMessage != nil) != (v >= 6) || v < 6 && none.ErrorCode != 0 {
			t.Errorf("version %d: %+v", v, none)
		}
	}
}

func TestListGroupsByVersion(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	classicMember(c, "classic", "range", "t")
	var joined wire.ConsumerGroupHeartbeatResponse
	c.Call(1, harness.ConsumerJoinRequest("modern", "m", "t"), &joined)
	if code := commitOffset(c, 8, &wire.OffsetCommitRequest{GroupID: "simple", GenerationID: -1}, wire.UUID{}, 1); code != 0 {
		t.Fatal(code)
	}
	for v := int16(0); v <= 5; v++ {
		for _, one := range []struct {
			states, types []string
			want          string
		}{
			{nil, nil, "[classic/consumer/Stable/classic modern/consumer/Stable/consumer simple//Empty/classic]"},
			{[]string{"EMPTY", "Dead"}, nil, "[simple//Empty/classic]"},
			{nil, []string{"Consumer"}, "[modern/consumer/Stable/consumer]"},
			{[]string{"stable"}, []string{"classic", "share"}, "[classic/consumer/Stable/classic]"},
			{[]string{"no such state"}, nil, "[]"},
		} {
			if one.states != nil && v < 4 || one.types != nil && v < 5 {
				continue
			}
			var resp wire.ListGroupsResponse
			c.Call(v, &wire.ListGroupsRequest{StatesFilter: one.states, TypesFilter: one.types}, &resp)
			got := []string{}
			for _, g := range resp.Groups {
				if v >= 5 {
					got = append(got, g.GroupID+"/"+g.ProtocolType+"/"+g.GroupState+"/"+g.GroupType)
				}
			}
			if v < 5 && one.states == nil && (len(resp.Groups) != 3 || (resp.Groups[2].GroupState == "Empty") != (v >= 4)) {
				t.Errorf("version %d: %+v", v, resp)
			}
			if v >= 5 && fmt.Sprint(got) != one.want || resp.ErrorCode != 0 {
				t.Errorf("version %d, %v %v: %v, want %s", v, one.states, one.types, got, one.want)
			}
		}
	}
}

func TestConsumerGroupHeartbeatErrors(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "group.consumer.max.size=2", "group.consumer.assignors=range")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	instance, bad, uniform := "i", "(", "uniform"
	static := harness.ConsumerJoinRequest("g", "m1", "t")
	static.InstanceID = &instance
	var first wire.ConsumerGroupHeartbeatResponse
	c.Call(1, static, &first)
	if first.ErrorCode != 0 || *first.MemberID != "m1" || first.MemberEpoch != 1 ||
		first.HeartbeatIntervalMs != 5000 ||
		len(first.Assignment.Topics) != 1 || first.Assignment.Topics[0].TopicID != topicIDOf(c, "t") ||
		len(first.Assignment.Topics[0].Partitions) != 2 {
		t.Fatalf("%+v", first)
	}
	for name, one := range map[string]struct {
		version int16
		change  func(*wire.ConsumerGroupHeartbeatRequest)
		want    wire.ErrorCode
	}{
		"no group":  {1, func(r *wire.ConsumerGroupHeartbeatRequest) { r.GroupID = "" }, wire.CodeInvalidRequest},
		"no member": {1, func(r *wire.ConsumerGroupHeartbeatRequest) { r.MemberID = "" }, wire.CodeInvalidRequest},
		"no such epoch": {1, func(r *wire.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -3 },
			wire.CodeInvalidRequest},
		"nothing subscribed": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = nil }, wire.CodeInvalidRequest},
		"a regular expression": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = &bad }, wire.CodeInvalidRegularExpression},
		"unsupported assignor": {0,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.ServerAssignor = &uniform }, wire.CodeUnsupportedAssignor},
		"stranger": {0,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.MemberID, r.MemberEpoch = "x", 1 }, wire.CodeUnknownMemberID},
		"future epoch": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.MemberID, r.MemberEpoch = "m1", 9 }, wire.CodeFencedMemberEpoch},
		"another's instance": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.InstanceID = &instance }, wire.CodeUnreleasedInstanceID},
		"unknown member with an epoch": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.InstanceID, r.MemberEpoch = &instance, 1 }, wire.CodeFencedInstanceID},
		"leave an unknown group": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.GroupID, r.MemberEpoch = "none", -1 }, wire.CodeGroupIDNotFound},
		"static leave without an instance ID": {1,
			func(r *wire.ConsumerGroupHeartbeatRequest) { r.MemberID, r.MemberEpoch = "m1", -2 }, wire.CodeInvalidRequest},
	} {
		req := harness.ConsumerJoinRequest("g", "m9", "t")
		one.change(req)
		var resp wire.ConsumerGroupHeartbeatResponse
		c.Call(one.version, req, &resp)
		if resp.ErrorCode != one.want || resp.ErrorMessage == nil || resp.Assignment != nil {
			t.Errorf("%s: %+v, want %v", name, resp, one.want)
		}
	}
	var made, refused wire.ConsumerGroupHeartbeatResponse
	c.Call(0, harness.ConsumerJoinRequest("g", "", "t"), &made)
	if made.ErrorCode != 0 || made.MemberID == nil || *made.MemberID == "" {
		t.Errorf("version 0 generates no member ID: %+v", made)
	}
	c.Call(1, harness.ConsumerJoinRequest("g", "m3", "t"), &refused)
	if refused.ErrorCode != wire.CodeGroupMaxSizeReached {
		t.Errorf("one too many: %+v", refused)
	}
	var hb wire.HeartbeatResponse
	c.Call(4, &wire.HeartbeatRequest{GroupID: "g", MemberID: "m1", GenerationID: 1}, &hb)
	if hb.ErrorCode != wire.CodeUnknownMemberID {
		t.Errorf("a classic heartbeat from a KIP-848 member: %v", hb.ErrorCode)
	}
	leave := &wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: *made.MemberID, MemberEpoch: -1, RebalanceTimeoutMs: -1}
	var left wire.ConsumerGroupHeartbeatResponse
	c.Call(1, leave, &left)
	if left.ErrorCode != 0 || left.MemberEpoch != -1 || left.Assignment != nil {
		t.Errorf("leave: %+v", left)
	}
}

func TestConsumerGroupDescribeByVersion(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	classicMember(c, "classic", "range", "t")
	var joined wire.ConsumerGroupHeartbeatResponse
	c.Call(1, harness.ConsumerJoinRequest("g", "m", "t"), &joined)
	for v := int16(0); v <= 1; v++ {
		var resp wire.ConsumerGroupDescribeResponse
		c.Call(v, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{"g", "classic", "none", "", "g"},
			IncludeAuthorizedOperations: v == 1}, &resp)
		if len(resp.Groups) != 4 {
			t.Fatalf("%+v", resp)
		}
		g := resp.Groups[0]
		if g.ErrorCode != 0 || g.GroupState != "Stable" || g.GroupEpoch != 1 || len(g.Members) != 1 ||
			(g.AuthorizedOperations == 1<<3|1<<6|1<<8|1<<10|1<<11) != (v == 1) {
			t.Fatalf("version %d: %+v", v, g)
		}
		m := g.Members[0]
		if len(m.Assignment.Topics) != 1 || m.Assignment.Topics[0].Name != "t" ||
			len(m.TargetAssignment.Topics[0].Partitions) != 2 || (m.MemberType == wire.MemberTypeConsumer) != (v == 1) {
			t.Errorf("version %d: %+v", v, m)
		}
		for i, want := range []wire.ErrorCode{wire.CodeGroupIDNotFound, wire.CodeGroupIDNotFound, wire.CodeInvalidGroupID} {
			if g := resp.Groups[i+1]; g.ErrorCode != want || g.ErrorMessage == nil {
				t.Errorf("version %d: %+v, want %v", v, g, want)
			}
		}
	}
}

func TestDeleteGroupsByVersion(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	classicMember(c, "busy", "range", "t")
	for v := int16(0); v <= 2; v++ {
		if code := commitOffset(c, 8, &wire.OffsetCommitRequest{GroupID: "simple", GenerationID: -1}, wire.UUID{}, 1); code != 0 {
			t.Fatal(code)
		}
		var resp wire.DeleteGroupsResponse
		c.Call(v, &wire.DeleteGroupsRequest{GroupIDs: []string{"simple", "busy", "none", "simple"}}, &resp)
		got := map[string]wire.ErrorCode{}
		for _, g := range resp.Results {
			got[g.GroupID] = g.ErrorCode
		}
		if len(resp.Results) != 3 || got["simple"] != 0 || got["busy"] != wire.CodeNonEmptyGroup || got["none"] != wire.CodeGroupIDNotFound {
			t.Errorf("version %d: %+v", v, resp)
		}
		if all := fetchedOffsets(c, 8, wire.OffsetFetchRequestGroup{GroupID: "simple"}); len(all.Topics) != 0 {
			t.Errorf("version %d: remaining groups are %+v", v, all)
		}
	}
}

// FindCoordinator for share groups is an invalid request, like an unknown key type.
func TestOtherCoordinators(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	for _, kind := range []int8{wire.CoordinatorShare, 9} {
		var resp wire.FindCoordinatorResponse
		c.Call(6, &wire.FindCoordinatorRequest{KeyType: kind, CoordinatorKeys: []string{"g:AAAAAAAAAAAAAAAAAAAAAQ:0"}}, &resp)
		if got := resp.Coordinators[0]; got.ErrorCode != wire.CodeInvalidRequest || got.ErrorMessage == nil || got.NodeID != -1 {
			t.Errorf("type %d: %+v", kind, got)
		}
	}
}

// While the disk is busy, pipelined group requests and commits are still started, and none is acknowledged before it is
// durable. A deletion waits for earlier requests on its connection, so each gets its own.
func TestGroupRequestsArePipelined(t *testing.T) {
	t.Parallel()
	var gate sync.RWMutex // held by the test while the disk is busy
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if op == "sync" {
			gate.RLock()
			defer gate.RUnlock()
		}
		return nil
	})
	b := harness.StartWith(t, broker.Options{FS: fs}, "/data")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	member := classicMember(c, "old", "range", "t")
	simple := func(group string) *wire.OffsetCommitRequest {
		return &wire.OffsetCommitRequest{GroupID: group, GenerationID: -1, RetentionTimeMs: -1, Topics: []wire.OffsetCommitRequestTopic{
			{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 1, CommittedLeaderEpoch: -1}}}}}
	}
	var committed wire.OffsetCommitResponse
	c.Call(8, simple("deleted"), &committed)
	c.Call(8, simple("emptied"), &committed)
	gate.Lock()
	open := sync.OnceFunc(gate.Unlock)
	defer open()
	left := c.Send(5, &wire.LeaveGroupRequest{GroupID: "old", Members: []wire.LeaveGroupRequestMember{{MemberID: member}}})
	beat := c.Send(4, &wire.HeartbeatRequest{GroupID: "old", MemberID: member, GenerationID: 1})
	deleter, emptier := harness.Dial(t, b.Endpoint), harness.Dial(t, b.Endpoint)
	gone := deleter.Send(2, &wire.DeleteGroupsRequest{GroupIDs: []string{"deleted"}})
	forgotten := emptier.Send(0, &wire.OffsetDeleteRequest{GroupID: "emptied", Topics: []wire.OffsetDeleteRequestTopic{
		{Name: "t", Partitions: []wire.OffsetDeleteRequestPartition{{}}}}})
	commit := c.Send(8, simple("new"))
	joined := c.Send(1, harness.ConsumerJoinRequest("modern", "m", "t"))
	other := harness.Dial(t, b.Endpoint)
	testenv.Eventually(t, "begun", func() bool { // the last of them
		var d wire.ConsumerGroupDescribeResponse
		other.Call(1, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{"modern"}}, &d)
		return d.Groups[0].ErrorCode == wire.CodeNone
	})
	for group, want := range map[string]int{"deleted": 1, "emptied": 1, "new": 0} {
		if got := fetchedOffsets(other, 8, wire.OffsetFetchRequestGroup{GroupID: group}); len(got.Topics) != want {
			t.Errorf("%s: %+v before it is durable", group, got)
		}
	}
	open()
	var leave wire.LeaveGroupResponse
	c.Recv(5, left, &leave)
	if leave.ErrorCode != 0 || leave.Members[0].ErrorCode != 0 {
		t.Errorf("%+v", leave)
	}
	var hb wire.HeartbeatResponse
	c.Recv(4, beat, &hb)
	if hb.ErrorCode != wire.CodeUnknownMemberID {
		t.Errorf("%+v", hb)
	}
	var deleted wire.DeleteGroupsResponse
	deleter.Recv(2, gone, &deleted)
	if deleted.Results[0].ErrorCode != 0 {
		t.Errorf("%+v", deleted)
	}
	var emptied wire.OffsetDeleteResponse
	emptier.Recv(0, forgotten, &emptied)
	if emptied.ErrorCode != 0 || emptied.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("%+v", emptied)
	}
	c.Recv(8, commit, &committed)
	if committed.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("%+v", committed)
	}
	var kip848 wire.ConsumerGroupHeartbeatResponse
	c.Recv(1, joined, &kip848)
	if kip848.ErrorCode != 0 || kip848.MemberEpoch != 1 {
		t.Errorf("%+v", kip848)
	}
	for group, want := range map[string]int{"deleted": 0, "emptied": 0, "new": 1} {
		if got := fetchedOffsets(other, 8, wire.OffsetFetchRequestGroup{GroupID: group}); len(got.Topics) != want {
			t.Errorf("%s: %+v afterwards", group, got)
		}
	}
}

// A static member that leaves temporarily (epoch -2) regains its assignment under a new member ID, without a change of
// group epoch. Until it leaves, its instance ID cannot be taken.
func TestStaticConsumerRejoins(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	instance := "i"
	join := func(member string) (resp wire.ConsumerGroupHeartbeatResponse) {
		req := harness.ConsumerJoinRequest("g", member, "t")
		req.InstanceID = &instance
		c.Call(1, req, &resp)
		return resp
	}
	first := join("m1")
	if first.ErrorCode != 0 || len(first.Assignment.Topics) != 1 {
		t.Fatalf("%+v", first)
	}
	if got := join("m2"); got.ErrorCode != wire.CodeUnreleasedInstanceID {
		t.Errorf("while it is active: %+v", got)
	}
	leave := &wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: "m1", InstanceID: &instance,
		MemberEpoch: wire.MemberEpochLeaveStatic, RebalanceTimeoutMs: -1}
	var left wire.ConsumerGroupHeartbeatResponse
	c.Call(1, leave, &left)
	if left.ErrorCode != 0 || left.MemberEpoch != wire.MemberEpochLeaveStatic {
		t.Errorf("leave: %+v", left)
	}
	back := join("m2")
	if back.ErrorCode != 0 || back.MemberEpoch != first.MemberEpoch || len(back.Assignment.Topics) != 1 ||
		len(back.Assignment.Topics[0].Partitions) != 2 {
		t.Errorf("back: %+v", back)
	}
	var d wire.ConsumerGroupDescribeResponse
	c.Call(1, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{"g"}}, &d)
	if g := d.Groups[0]; g.GroupEpoch != 1 || len(g.Members) != 1 || g.Members[0].MemberID != "m2" || *g.Members[0].InstanceID != "i" {
		t.Errorf("%+v", g)
	}
}

// The metadata of a thousand members is written as one record, larger than a producer may write.
func TestALargeGroup(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.LargeBatches)
	conn := harness.Dial(t, b.Endpoint)
	join := &wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000,
		ProtocolType: "many", Protocols: []wire.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, 1200<<10)}}}
	var joined wire.JoinGroupResponse
	conn.Call(3, join, &joined)
	var synced wire.SyncGroupResponse
	conn.Call(3, &wire.SyncGroupRequest{GroupID: "g", MemberID: joined.MemberID, GenerationID: joined.GenerationID},
		&synced)
	if synced.ErrorCode != wire.CodeNone {
		t.Error(synced.ErrorCode)
	}
}
