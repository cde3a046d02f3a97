package protocol

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

func hex(n int32, rest ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(n)), rest...)
}

func TestBadInputClosesThatConnectionOnly(t *testing.T) {
	t.Parallel()
	header := []byte{0, 3, 0, 1, 0, 0, 0, 9, 0, 1, 'c'} // Metadata 1
	cases := map[string]struct {
		send     []byte
		half     bool   // the client disconnects mid-frame
		wantText string // in the broker's log
	}{
		"no header at all":               {hex(0), false, "malformed"},
		"half a header":                  {hex(4, 0, 3, 0, 1), false, "malformed"},
		"negative size":                  {hex(-1), false, "invalid size prefix"},
		"size above the limit":           {hex(1048589), false, "invalid size prefix"},
		"another protocol":               {[]byte("SSH-2.0-OpenSSH_9.2\r\n"), false, "an SSH handshake"},
		"unknown key":                    {hex(10, 0, 99, 0, 0, 0, 0, 0, 1, 0, 0), false, "unknown API key"},
		"negative key":                   {hex(10, 255, 255, 0, 0, 0, 0, 0, 1, 0, 0), false, "unknown API key"},
		"unknown version":                {hex(10, 0, 3, 0, 99, 0, 0, 0, 1, 0, 0), false, "unsupported version"},
		"produce 0":                      {hex(10, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0), false, "unsupported version"},
		"client id too long":             {hex(10, 0, 3, 0, 1, 0, 0, 0, 1, 127, 255), false, "malformed"},
		"lying array length":             {hex(15, append(bytes.Clone(header), 127, 255, 255, 255)...), false, "Metadata 1"},
		"empty body":                     {hex(11, header...), false, "Metadata 1"},
		"half a prefix, then disconnect": {[]byte{0, 0}, true, ""},
		"half a frame, then disconnect":  {hex(1000, header...), true, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			// one broker each, because these log lines are rate-limited
			b := harness.Start(t, harness.MemDir(t), "socket.request.max.bytes=1048588")
			good := harness.Dial(t, b.Endpoint)
			good.CreateTopic("t", 1)
			before := len(b.Logs.String())
			bad := harness.Dial(t, b.Endpoint)
			bad.SendBytes(c.send)
			if c.half {
				if err := bad.Conn.(*net.TCPConn).CloseWrite(); err != nil {
					t.Fatal(err)
				}
			}
			bad.WantClosed()
			logged := b.Logs.String()[before:]
			// other lines may be logged meanwhile
			if !strings.Contains(logged, c.wantText) || c.wantText != "" && strings.Count(logged, " remote=") != 1 {
				t.Errorf("logged, want one line about the client with %q:\n%s", c.wantText, logged)
			}
			var resp wire.MetadataResponse
			good.Call(1, &wire.MetadataRequest{}, &resp)
			if len(resp.Topics) == 0 {
				t.Error("another connection gets an empty response")
			}
		})
	}
}

func TestAPIVersionsOfAnUnknownVersion(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.SendBytes(hex(10, 0, 18, 0, 99, 0, 0, 0, 42, 0, 0))
	var resp wire.APIVersionsResponse
	c.Recv(0, 42, &resp)
	if resp.ErrorCode != wire.CodeUnsupportedVersion || len(resp.APIKeys) != 1 ||
		resp.APIKeys[0] != (wire.Range{Key: wire.KeyAPIVersions, Max: 5}) {
		t.Errorf("%+v", resp)
	}
	// the connection stays usable
	c.Call(3, &wire.APIVersionsRequest{ClientSoftwareName: []byte("raw"), ClientSoftwareVersion: []byte("1.0")}, &resp)
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		levels[string(f.Name)] = f.MaxVersionLevel
	}
	if resp.ErrorCode != wire.CodeNone || levels["metadata.version"] != 25 || levels["transaction.version"] != 2 ||
		levels["group.version"] != 1 {
		t.Errorf("%+v", resp)
	}
	for _, f := range resp.SupportedFeatures {
		if f.MinVersion == 0 {
			t.Errorf("KAFKA-17011: feature %s with minimum 0", f.Name)
		}
	}
	for name, bad := range map[string][]byte{"no name": {}, "a space": []byte("a b")} {
		c.Call(3, &wire.APIVersionsRequest{ClientSoftwareName: bad, ClientSoftwareVersion: []byte("1")},
			&resp)
		if resp.ErrorCode != wire.CodeInvalidRequest {
			t.Errorf("%s: %v", name, resp.ErrorCode)
		}
	}
}

func TestResponsesInOrderAndNoneWaitsForAnother(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	f := c.Send(11, harness.FetchRequest("t", 0, 0)) // blocks forever unless the produce request behind it is started
	p := c.Send(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "v")))
	var sent []int32
	for range 40 {
		sent = append(sent, c.Send(1, &wire.MetadataRequest{}))
	}
	var fetched wire.FetchResponse
	c.Recv(11, f, &fetched)
	if got := fetched.Topics[0].Partitions[0]; got.HighWatermark != 1 || len(got.Records) == 0 {
		t.Errorf("%+v", got)
	}
	var produced wire.ProduceResponse
	c.Recv(9, p, &produced)
	var m wire.MetadataResponse
	for _, corr := range sent {
		c.Recv(1, corr, &m)
	}
}

func TestInvalidAcks(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	req := harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "v"))
	req.Acks = 2
	var resp wire.ProduceResponse
	c.Call(9, req, &resp)
	if resp.Topics[0].Partitions[0].ErrorCode != wire.CodeInvalidRequiredAcks {
		t.Errorf("acks 2: %+v", resp)
	}
	req.Acks = 0
	c.Send(9, req) // no response
	var m wire.MetadataResponse
	c.Call(1, &wire.MetadataRequest{}, &m)
	bad := harness.ProduceRequest("nowhere", 0, harness.Batch(-1, 0, 0, "v"))
	bad.Acks = 0
	c.Send(9, bad)
	c.WantClosed()
}

// A consumer with a backlog does not wait for min bytes where its read is short: at the end of a segment, between direct and
// buffered writes, or before a batch that does not fit. If it did, this test would hang.
func TestShortReadsDoNotWaitForMinBytes(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	b.CreateTopic("t", "segment.bytes=1048576")
	c := harness.Dial(t, b.Endpoint)
	const rounds, last = 6, 2
	sizes := []int{100, 10_000, 60_000, 400_000}
	for range rounds {
		for _, size := range sizes {
			c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, strings.Repeat("x", size))), &wire.ProduceResponse{})
		}
	}
	for offset := range int64((rounds - last) * len(sizes)) {
		r := harness.FetchRequest("t", 0, offset)
		r.MinBytes, r.Topics[0].Partitions[0].PartitionMaxBytes, r.MaxWaitMs = 900_000, 900_000, 3_600_000
		var resp wire.FetchResponse
		c.Call(11, r, &resp)
		if p := resp.Topics[0].Partitions[0]; len(p.Records) == 0 {
			t.Errorf("no records at offset %d: %v", offset, p.ErrorCode)
		}
	}
}

func TestFetchRules(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	var produced wire.ProduceResponse
	one := harness.Batch(-1, 0, 0, strings.Repeat("x", 1000))
	for i := range int32(6) {
		c.Call(9, harness.ProduceRequest("t", i%2, bytes.Clone(one)), &produced)
	}
	var resp wire.FetchResponse
	part := func(i int) wire.FetchResponsePartition { return resp.Topics[0].Partitions[i] }
	both := func(change func(r *wire.FetchRequest)) {
		t.Helper()
		r := harness.FetchRequest("t", 0, 0)
		r.Topics[0].Partitions = append(r.Topics[0].Partitions, r.Topics[0].Partitions[0])
		r.Topics[0].Partitions[1].PartitionIndex = 1
		change(r)
		resp.Reset()
		c.Call(11, r, &resp)
	}
	both(func(*wire.FetchRequest) {})
	if len(part(0).Records) != 3*len(one) || len(part(1).Records) != 3*len(one) || part(0).HighWatermark != 3 ||
		part(0).LastStableOffset != 3 || resp.SessionID != 0 {
		t.Errorf("all: %+v", resp)
	}
	both(func(r *wire.FetchRequest) { r.MaxBytes = 1 })
	if len(part(0).Records) != len(one) || len(part(1).Records) != 0 {
		t.Errorf("max bytes 1: %d and %d bytes, want one batch of %d and nothing", len(part(0).Records), len(part(1).Records), len(one))
	}
	both(func(r *wire.FetchRequest) { r.MaxBytes = int32(4 * len(one)) })
	if len(part(0).Records) != 3*len(one) || len(part(1).Records) != len(one) {
		t.Errorf("max bytes for four: %d and %d", len(part(0).Records), len(part(1).Records))
	}
	both(func(r *wire.FetchRequest) {
		r.Topics[0].Partitions[0].PartitionMaxBytes = 1
		r.Topics[0].Partitions[1].PartitionMaxBytes = 1
	})
	if len(part(0).Records) != len(one) || len(part(1).Records) != 0 {
		t.Errorf("partition max bytes 1: %d and %d", len(part(0).Records), len(part(1).Records))
	}
	began := time.Now()
	both(func(r *wire.FetchRequest) { r.MinBytes, r.MaxWaitMs = 1<<20, 150 })
	if waited := time.Since(began); waited < 150*time.Millisecond || len(part(0).Records) == 0 {
		t.Errorf("min bytes never reached: %v, %d bytes", waited, len(part(0).Records))
	}
	// Errors are returned immediately, even below min bytes.
	for name, c := range map[string]struct {
		change func(p *wire.FetchRequestPartition)
		want   wire.ErrorCode
	}{
		"beyond the end":    {func(p *wire.FetchRequestPartition) { p.FetchOffset = 4 }, wire.CodeOffsetOutOfRange},
		"before the start":  {func(p *wire.FetchRequestPartition) { p.FetchOffset = -1 }, wire.CodeOffsetOutOfRange},
		"no such partition": {func(p *wire.FetchRequestPartition) { p.PartitionIndex = 2 }, wire.CodeUnknownTopicOrPartition},
		"newer epoch":       {func(p *wire.FetchRequestPartition) { p.CurrentLeaderEpoch = 1 }, wire.CodeUnknownLeaderEpoch},
	} {
		both(func(r *wire.FetchRequest) { c.change(&r.Topics[0].Partitions[1]); r.MinBytes = 1 << 20 })
		if part(1).ErrorCode != c.want || part(0).ErrorCode != wire.CodeNone {
			t.Errorf("%s: %v, want %v", name, part(1).ErrorCode, c.want)
		}
	}
	both(func(r *wire.FetchRequest) { r.ReplicaID = 1 })
	if resp.ErrorCode != wire.CodeClusterAuthorizationFailed {
		t.Errorf("as a follower: %v", resp.ErrorCode)
	}
	both(func(r *wire.FetchRequest) { r.SessionID, r.SessionEpoch = 7, 1 })
	if resp.ErrorCode != wire.CodeFetchSessionIDNotFound {
		t.Errorf("with a session: %v", resp.ErrorCode)
	}
}

func TestFencedLeaderEpoch(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	harness.Dial(t, b.Endpoint).CreateTopic("t", 1)
	b.Stop()
	b = harness.Start(t, dir) // a restart bumps the epoch
	r := harness.FetchRequest("t", 0, 0)
	r.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
	var resp wire.FetchResponse
	harness.Dial(t, b.Endpoint).Call(11, r, &resp)
	if resp.Topics[0].Partitions[0].ErrorCode != wire.CodeFencedLeaderEpoch {
		t.Errorf("%+v", resp)
	}
}

func TestJoinNeedsAMemberIDSinceVersion4(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	join := &wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 10_000, ProtocolType: "sr",
		Protocols: []wire.JoinGroupRequestProtocol{{Name: "v0", Metadata: []byte("me")}}}
	var resp wire.JoinGroupResponse
	c.Call(4, join, &resp)
	if resp.ErrorCode != wire.CodeMemberIDRequired || !strings.HasPrefix(resp.MemberID, "raw-") {
		t.Fatalf("v4: %+v", resp)
	}
	join.MemberID = resp.MemberID
	c.Call(4, join, &resp)
	if resp.ErrorCode != wire.CodeNone || resp.Leader != join.MemberID ||
		resp.GenerationID != 1 || string(resp.Members[0].Metadata) != "me" {
		t.Fatalf("v4 with the id: %+v", resp)
	}
	join.GroupID, join.MemberID = "g3", ""
	c.Call(3, join, &resp)
	if resp.ErrorCode != wire.CodeNone || resp.MemberID == "" {
		t.Errorf("v3: %+v", resp)
	}
	join.GroupID = ""
	c.Call(4, join, &resp)
	if resp.ErrorCode != wire.CodeInvalidGroupID {
		t.Errorf("no group: %+v", resp)
	}
	var beat wire.HeartbeatResponse
	c.Call(3, &wire.HeartbeatRequest{GroupID: "nobody", MemberID: "x"}, &beat)
	if beat.ErrorCode != wire.CodeUnknownMemberID {
		t.Errorf("heartbeat to no group: %+v", beat)
	}
	var left wire.LeaveGroupResponse
	c.Call(1, &wire.LeaveGroupRequest{GroupID: "g", MemberID: "x"}, &left)
	if left.ErrorCode != wire.CodeUnknownMemberID {
		t.Errorf("LeaveGroup v1 of a non-member: %+v", left)
	}
	c.Call(4, &wire.LeaveGroupRequest{GroupID: "g", Members: []wire.LeaveGroupRequestMember{{MemberID: "x"}}},
		&left)
	if left.ErrorCode != wire.CodeNone || left.Members[0].ErrorCode != wire.CodeUnknownMemberID {
		t.Errorf("LeaveGroup v4 of a non-member: %+v", left)
	}
}

func TestShutdownCompletesParkedRequests(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), fmt.Sprint("group.initial.rebalance.delay.ms=", harness.Forever.Milliseconds()))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	f := c.Send(11, harness.FetchRequest("t", 0, 0))
	j := c.Send(0, &wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 60_000, ProtocolType: "x",
		Protocols: []wire.JoinGroupRequestProtocol{{Name: "p"}}})
	simple := harness.Dial(t, b.Endpoint) // commits succeed until the join has started, and with it the fetch before it
	commit := new(wire.OffsetCommitRequest)
	commit.Default()
	commit.GroupID, commit.Topics = "g", []wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{}}}}
	for committed := new(wire.OffsetCommitResponse); ; {
		simple.Call(8, commit, committed)
		if committed.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
			break
		}
	}
	b.Stop() // closes connections whose requests do not complete in time
	var fetched wire.FetchResponse
	c.Recv(11, f, &fetched)
	var joined wire.JoinGroupResponse
	c.Recv(0, j, &joined)
	if joined.ErrorCode != wire.CodeCoordinatorNotAvailable {
		t.Errorf("%+v", joined)
	}
	c.WantClosed()
}

func TestOffsetCommitRules(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	commit := func(version int16, change func(*wire.OffsetCommitRequest)) wire.ErrorCode {
		t.Helper()
		req := new(wire.OffsetCommitRequest)
		req.Default()
		req.GroupID = "g"
		req.Topics = []wire.OffsetCommitRequestTopic{{Name: "t",
			Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 5, CommittedLeaderEpoch: -1}}}}
		change(req)
		var resp wire.OffsetCommitResponse
		c.Call(version, req, &resp)
		return resp.Topics[0].Partitions[0].ErrorCode
	}
	long := strings.Repeat("m", 4097)
	for name, c := range map[string]struct {
		change func(*wire.OffsetCommitRequest)
		want   wire.ErrorCode
	}{
		"simple consumer": {func(*wire.OffsetCommitRequest) {}, wire.CodeNone},
		"no such generation": {func(r *wire.OffsetCommitRequest) { r.GroupID, r.GenerationID, r.MemberID = "none", 3, "m" },
			wire.CodeIllegalGeneration},
		"no such topic": {func(r *wire.OffsetCommitRequest) { r.Topics[0].Name = "u" }, wire.CodeUnknownTopicOrPartition},
		"no such partition": {func(r *wire.OffsetCommitRequest) { r.Topics[0].Partitions[0].PartitionIndex = 1 },
			wire.CodeUnknownTopicOrPartition},
		"metadata is too large": {func(r *wire.OffsetCommitRequest) { r.Topics[0].Partitions[0].CommittedMetadata = &long },
			wire.CodeOffsetMetadataTooLarge},
	} {
		for _, version := range []int16{2, 5, 6, 8} {
			if got := commit(version, c.change); got != c.want {
				t.Errorf("%s, version %d: %v, want %v", name, version, got, c.want)
			}
		}
	}
	var got wire.OffsetFetchResponse
	c.Call(8, &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroup{
		{GroupID: "g"}, {GroupID: "nobody"},
		{GroupID: "nobody", Topics: []wire.OffsetFetchRequestTopic{{Name: "t", PartitionIndexes: []int32{0}}}}}}, &got)
	if p := got.Groups[0].Topics[0].Partitions[0]; p.CommittedOffset != 5 || p.ErrorCode != 0 {
		t.Errorf("g: %+v", got)
	}
	if len(got.Groups[1].Topics) != 0 || got.Groups[1].ErrorCode != 0 {
		t.Errorf("all offsets of an unknown group: %+v", got.Groups[1])
	}
	if p := got.Groups[2].Topics[0].Partitions[0]; p.CommittedOffset != -1 || p.ErrorCode != 0 || p.Metadata == nil || *p.Metadata != "" {
		t.Errorf("one offset of an unknown group: %+v", p)
	}
}

func TestMetadataVersions(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "auto.create.topics.enable=true")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	var resp wire.MetadataResponse
	ask := func(version int16, req *wire.MetadataRequest) []wire.MetadataResponseTopic {
		t.Helper()
		c.Call(version, req, &resp)
		if len(resp.Brokers) != 1 || version >= 2 && (resp.ClusterID == nil || len(*resp.ClusterID) != 22) {
			t.Errorf("version %d: %+v", version, resp)
		}
		return resp.Topics
	}
	name := func(s string) *string { return &s }
	for v := int16(0); v <= 13; v++ {
		if got := ask(v, &wire.MetadataRequest{}); len(got) != 1 || len(got[0].Partitions) != 2 || got[0].Partitions[1].LeaderID != 1 {
			t.Errorf("version %d, all: %+v", v, got)
		}
		if v >= 1 {
			if got := ask(v, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{}}); len(got) != 0 {
				t.Errorf("version %d, none: %+v", v, got)
			}
		}
		got := ask(v, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: name("t")},
			{Name: name("bad name")}}, AllowAutoTopicCreation: false})
		if got[0].ErrorCode != 0 || got[1].ErrorCode != wire.CodeInvalidTopicException {
			t.Errorf("version %d, by name: %+v", v, got)
		}
	}
	id := ask(12, &wire.MetadataRequest{})[0].TopicID
	got := ask(12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{TopicID: id}, {TopicID: wire.UUID{1}}},
		IncludeTopicAuthorizedOperations: true})
	if *got[0].Name != "t" || got[0].TopicAuthorizedOperations != 3576 || got[1].ErrorCode != wire.CodeUnknownTopicID {
		t.Errorf("by id: %+v", got)
	}
	got = ask(13, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{TopicID: id, Name: name("")},
		{TopicID: wire.UUID{1}, Name: name("new")}}, AllowAutoTopicCreation: true})
	if *got[0].Name != "t" || got[1].ErrorCode != wire.CodeUnknownTopicID || got[1].Name != nil {
		t.Errorf("by id, with a name that is ignored: %+v", got)
	}
	if got := ask(4, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: name("new")}},
		AllowAutoTopicCreation: false}); got[0].ErrorCode != wire.CodeUnknownTopicOrPartition {
		t.Errorf("new, without auto-creation: %+v", got)
	}
	if got := ask(4, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: name("new")}},
		AllowAutoTopicCreation: true}); got[0].ErrorCode != 0 || len(got[0].Partitions) != 1 {
		t.Errorf("new, with auto-creation: %+v", got)
	}
}

func TestFindCoordinatorVersions(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	for v := int16(0); v <= 6; v++ {
		var resp wire.FindCoordinatorResponse
		c.Call(v, &wire.FindCoordinatorRequest{CoordinatorKey: "g", CoordinatorKeys: []string{"g", ""}}, &resp)
		switch {
		case v < 4 && (resp.ErrorCode != 0 || resp.NodeID != 1 || resp.Host != "127.0.0.1"):
			t.Errorf("version %d: %+v", v, resp)
		case v >= 4 && (resp.Coordinators[0].ErrorCode != 0 || resp.Coordinators[0].Port == 0 || resp.Coordinators[1].ErrorCode != 0):
			t.Errorf("version %d: %+v", v, resp)
		}
	}
}

// librdkafka 2.16 requests metadata for all topics with a four-byte null instead of a one-byte one.
func TestTrailingRequestBytesAreIgnored(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	body := []byte{0, 0, 0, 0, 1, 0, 0}
	frame := append([]byte{0, 3, 0, 13, 0, 0, 0, 42, 0, 1, 'c', 0}, body...)
	c.SendBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	var resp wire.MetadataResponse
	c.Recv(13, 42, &resp)
	if len(resp.Topics) != 1 {
		t.Errorf("%+v", resp)
	}
}
