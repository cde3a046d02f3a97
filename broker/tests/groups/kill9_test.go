//go:build e2e

package groups

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// After a kill, members of both protocols keep their assignments, and acknowledged offset commits survive.
func TestGroupsSurviveKill9(t *testing.T) {
	t.Parallel()
	dir, listener := t.TempDir(), fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", freeport.Find(t, 1)[0])
	p := harness.SpawnBroker(t, dir, listener, harness.FastHeartbeats...)
	p.WaitReady()
	c := harness.Dial(t, p.Endpoint)
	c.CreateTopic("t", 2)
	id := topicIDOf(c, "t")
	classic := classicMember(c, "old", "range", "t")
	beat := harness.ConsumerJoinRequest("new", "m1", "t")
	var joined wire.ConsumerGroupHeartbeatResponse
	c.Call(1, beat, &joined)
	if joined.ErrorCode != 0 || joined.Assignment == nil || len(joined.Assignment.Topics) != 1 {
		t.Fatalf("%+v", joined)
	}
	for name, req := range map[string]*wire.OffsetCommitRequest{
		"old": {GroupID: "old", MemberID: classic, GenerationID: 1},
		"new": {GroupID: "new", MemberID: "m1", GenerationID: joined.MemberEpoch},
	} {
		if code := commitOffset(c, 10, req, id, 7); code != wire.CodeNone {
			t.Fatal(name, code)
		}
	}
	for range 3 {
		p.Kill()
		p = harness.SpawnBroker(t, dir, listener, harness.FastHeartbeats...)
		p.WaitReady()
		c = harness.Dial(t, p.Endpoint)
		var hb wire.HeartbeatResponse
		c.Call(4, &wire.HeartbeatRequest{GroupID: "old", MemberID: classic, GenerationID: 1}, &hb)
		if hb.ErrorCode != wire.CodeNone {
			t.Errorf("classic: %v", hb.ErrorCode)
		}
		var sync wire.SyncGroupResponse
		c.Call(4, &wire.SyncGroupRequest{GroupID: "old", MemberID: classic, GenerationID: 1},
			&sync)
		if sync.ErrorCode != 0 || string(sync.Assignment) != "all" {
			t.Errorf("classic: %+v", sync)
		}
		again := &wire.ConsumerGroupHeartbeatRequest{GroupID: "new", MemberID: "m1", MemberEpoch: joined.MemberEpoch,
			RebalanceTimeoutMs: -1}
		var resp wire.ConsumerGroupHeartbeatResponse
		c.Call(1, again, &resp)
		if resp.ErrorCode != 0 || resp.MemberEpoch != joined.MemberEpoch {
			t.Errorf("KIP-848: %+v", resp)
		}
		for _, g := range []string{"old", "new"} {
			if got := fetchedOffsets(c, 8, wire.OffsetFetchRequestGroup{GroupID: g}); len(got.Topics) != 1 ||
				got.Topics[0].Partitions[0].CommittedOffset != 7 {
				t.Errorf("%s: %+v", g, got)
			}
		}
	}
}

// TestKIP848ConsumersSurviveKill9 checks the same with a real client.
func TestKIP848ConsumersSurviveKill9(t *testing.T) {
	t.Parallel()
	dir, listener := t.TempDir(), fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", freeport.Find(t, 1)[0])
	p := harness.SpawnBroker(t, dir, listener, harness.FastHeartbeats...)
	p.WaitReady()
	if _, err := kadm.NewClient(harness.Client(t, p.Endpoint)).CreateTopic(t.Context(), 4, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	fillT(t, p.Endpoint, 8)
	m := kip848Member(t, p.Endpoint, "one")
	if got := harness.ReadValues(t, m, 8); len(got) != 8 {
		t.Fatal(got)
	}
	if err := m.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := awaitStable(t, p.Endpoint, 1)
	p.Kill()
	p = harness.SpawnBroker(t, dir, listener, harness.FastHeartbeats...)
	p.WaitReady()
	fillT(t, p.Endpoint, 4)
	for got := 0; got < 4; {
		f := m.PollFetches(harness.Context(t))
		got += len(f.Records())
		if err := f.Err(); errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kerr.UnknownMemberID) {
			t.Fatalf("after %d of 4 records: %v", got, err)
		}
	}
	after := awaitStable(t, p.Endpoint, 1)
	if after.Members[0].MemberID != before.Members[0].MemberID || after.Epoch != before.Epoch {
		t.Errorf("before %+v, after %+v", before, after)
	}
}

func TestMembersSurviveBrokerRestart(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), freeport.Find(t, 1)[0]
	listener := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", port)
	p := harness.SpawnBroker(t, dir, listener)
	p.WaitReady()
	addr := p.Endpoint
	producer := harness.Client(t, addr, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m := (&harness.Broker{T: t, Endpoint: addr}).GroupMember("m")
	if got := harness.ReadValues(t, m, 1); got[0] != "one" {
		t.Fatal(got)
	}
	if err := m.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.Kill()
	p = harness.SpawnBroker(t, dir, listener)
	p.WaitReady()
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("two")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for { // still a member, in the same generation
		f := m.PollFetches(harness.Context(t))
		if recs := f.Records(); len(recs) > 0 {
			if len(recs) > 1 || string(recs[0].Value) != "two" {
				t.Errorf("%d records, the first %q; want two and no duplicates", len(recs), recs[0].Value)
			}
			return
		}
		if err := f.Err(); errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kerr.UnknownMemberID) ||
			errors.Is(err, kerr.IllegalGeneration) {
			t.Fatalf("no more records arrive: %v", err)
		}
	}
}
