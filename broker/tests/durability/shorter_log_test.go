package durability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/recovery/metalog"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// commitOrders commits each group's offset in orders-0, without a leader epoch.
func commitOrders(t *testing.T, adm *kadm.Client, byGroup map[string]int64) {
	t.Helper()
	for group, at := range byGroup {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, at, -1)
		testenv.Eventually(t, "a commit succeeds", func() bool { return adm.CommitAllOffsets(harness.Context(t), group, offsets) == nil })
	}
}

// wantOrders checks the first offset in orders-0 that the coordinator gives a consumer of each group.
func wantOrders(t *testing.T, coordinator *harness.Broker, byGroup map[string]int64) {
	t.Helper()
	conn := harness.Dial(t, coordinator.Endpoint)
	for group, want := range byGroup {
		var resp wire.OffsetFetchResponse
		testenv.Eventually(t, "the coordinator responds", func() bool {
			conn.Call(5, &wire.OffsetFetchRequest{GroupID: group,
				Topics: []wire.OffsetFetchRequestTopic{{Name: "orders", PartitionIndexes: []int32{0}}}}, &resp)
			return resp.ErrorCode == wire.CodeNone
		})
		if got := resp.Topics[0].Partitions[0].CommittedOffset; got != want {
			t.Errorf("group %s continues at offset %d, want %d", group, got, want)
		}
	}
}

// A power cut takes the unflushed records of a relaxed topic, but not the positions of the groups that have consumed them.
func TestGroupsContinueAfterAPowerCut(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	var b *harness.Broker
	start := func() { b = harness.Start(t, dir, "offsets.topic.num.partitions=1") }
	cutPower := func() {
		survivor := harness.DiskOf(dir).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0)
		b.Stop()
		harness.MemDisks.Store(dir, survivor)
		start()
	}
	write := func(n int) {
		cl := b.Client(kgo.DefaultProduceTopic("orders"))
		for range n {
			harness.ProduceRecords(t, cl, kgo.StringRecord("v"))
		}
	}
	start()
	queue := harness.JoinShareGroup(b, "orders", "a", "b")
	harness.Must(t, b.AlterTopic("orders", "flush.messages=1000000"))
	write(3)
	queue.Fetch(5, "- - - [{0 4 1}]")
	queue.Fetch(0, "- - - []", wire.AcknowledgementBatch{LastOffset: 4, AcknowledgeTypes: []int8{1}})
	commitOrders(t, b.Admin(), map[string]int64{"current": 5, "behind": 1, "ahead": 1000})
	harness.Must(t, b.AlterTopic("orders", "mirror.enable=true"))
	commitOrders(t, b.Admin(), map[string]int64{"mirrored": 5})
	cutPower()
	end, _ := harness.Dial(t, b.Endpoint).Latest("orders")
	if end != 2 {
		t.Fatalf("%d records have survived", end)
	}
	wantOrders(t, b, map[string]int64{"mirrored": 5}) // Until the cutover, the mirror may copy the records again.
	harness.Must(t, b.AlterTopic("orders", "flush.messages=1"))
	harness.Must(t, b.AlterTopic("orders", "mirror.enable=false"))
	write(6)
	cutPower()
	wantOrders(t, b, map[string]int64{"current": end, "behind": 1, "ahead": 1000, "mirrored": end})
	queue = &harness.RawShareMember{RawConn: harness.Dial(t, b.Endpoint), Group: queue.Group, ID: queue.ID, Topic: queue.Topic}
	queue.Fetch(1, fmt.Sprintf("- - - [{%d %[1]d 1}]", end))
}

// joinAndCommit has a member of a group named after the topic commit offset 1. It returns the member's next commit.
func joinAndCommit(t *testing.T, coordinator *harness.Broker, topic string) *wire.OffsetCommitRequest {
	t.Helper()
	conn := harness.Dial(t, coordinator.Endpoint)
	var joined wire.ConsumerGroupHeartbeatResponse
	testenv.Eventually(t, "the member joins", func() bool {
		conn.Call(1, harness.ConsumerJoinRequest(topic, "m", topic), &joined)
		return joined.ErrorCode == wire.CodeNone
	})
	req := &wire.OffsetCommitRequest{GroupID: topic, MemberID: "m", GenerationID: joined.MemberEpoch,
		Topics: []wire.OffsetCommitRequestTopic{{Name: topic, Partitions: []wire.OffsetCommitRequestPartition{{CommittedLeaderEpoch: -1}}}}}
	advance(t, coordinator, req, wire.CodeNone)
	return req
}

// advance commits a member's next offset, as a client without KIP-320 does.
func advance(t *testing.T, coordinator *harness.Broker, req *wire.OffsetCommitRequest, want wire.ErrorCode) {
	t.Helper()
	req.Topics[0].Partitions[0].CommittedOffset++
	conn := harness.Dial(t, coordinator.Endpoint)
	var got wire.ErrorCode
	testenv.Eventually(t, "the coordinator accepts or refuses the member", func() bool {
		var resp wire.OffsetCommitResponse
		conn.Call(9, req, &resp)
		got = resp.Topics[0].Partitions[0].ErrorCode
		return got == wire.CodeNone || got == wire.CodeUnknownMemberID
	})
	if got != want {
		t.Fatalf("the commit of group %s gets %v, want %v", req.GroupID, got, want)
	}
}

var longSessions = []string{"offsets.topic.num.partitions=1", "group.consumer.session.timeout.ms=600000",
	"group.consumer.max.session.timeout.ms=600000"}

// The committed offsets survive, but a member may have read beyond them.
func TestMembersRejoinAfterAPossibleLoss(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, longSessions...)
	restart := func(fs disk.FS) {
		b.Stop()
		harness.MemDisks.Store(dir, fs)
		b = harness.Start(t, dir, longSessions...)
	}
	for _, topic := range []string{"flushed", "relaxed"} {
		b.CreateTopic(topic)
		harness.ProduceNumbered(t, b.Client(), topic, 0, 0, 5)
	}
	harness.Must(t, b.AlterTopic("relaxed", "flush.messages=1000000"))
	flushed, relaxed := joinAndCommit(t, b, "flushed"), joinAndCommit(t, b, "relaxed")
	restart(harness.DiskOf(dir))
	advance(t, b, relaxed, wire.CodeNone)

	restart(harness.DiskOf(dir).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0))
	restart(harness.DiskOf(dir))
	advance(t, b, flushed, wire.CodeNone)
	advance(t, b, relaxed, wire.CodeUnknownMemberID)

	markRepaired(t, dir)
	restart(harness.DiskOf(dir))
	advance(t, b, flushed, wire.CodeUnknownMemberID)
}

// crashRelaxed returns the disk of a broker that has lost power, and the next commit of a member. Only the broker's
// configuration has relaxed the durability, so later starts cannot tell that from their settings.
func crashRelaxed(t *testing.T) (*disk.Mem, *wire.OffsetCommitRequest) {
	t.Helper()
	mem := disk.NewMem()
	b := startOnDisk(t, mem)
	b.CreateTopic("t")
	harness.ProduceNumbered(t, b.Client(), "t", 0, 0, 5)
	b.Stop()
	b = startOnDisk(t, mem, "log.flush.interval.messages=1000000")
	defer b.Stop()
	member := joinAndCommit(t, b, "t")
	return flushedPart(mem), member
}

func startOnDisk(t *testing.T, fs disk.FS, set ...string) *harness.Broker {
	t.Helper()
	return harness.StartWith(t, broker.Options{FS: fs}, "/data", append(set, longSessions...)...)
}

func flushedPart(mem *disk.Mem) *disk.Mem { return mem.Crash(rand.New(rand.NewPCG(1, 1)), 0) }

// After a power cut, the operator removes the setting that relaxed the durability. The members rejoin only once.
func TestMembersRejoinAfterDurabilityIsRestored(t *testing.T) {
	t.Parallel()
	mem, member := crashRelaxed(t)
	b := startOnDisk(t, mem)
	advance(t, b, member, wire.CodeUnknownMemberID)
	member = joinAndCommit(t, b, "t")
	advance(t, startOnDisk(t, flushedPart(mem)), member, wire.CodeNone)
}

// The start after a power cut ends at any of its disk operations: by another power cut, or by a cancellation, which closes
// the engine cleanly.
func TestMembersRejoinAfterAnInterruptedStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	crashed, member := crashRelaxed(t)
	for _, powerCut := range []bool{true, false} {
		for at, reached := 1, true; reached; at += testenv.Size(3, 1) {
			ctx, cancel := context.WithCancel(t.Context())
			d := &harness.CutDisk{Inner: flushedPart(crashed), Rng: rand.New(rand.NewPCG(uint64(at), 1))}
			fs := victim.Around(d.Inner, func(c *victim.Call, do func() error) error {
				if d.Steps() >= at {
					if powerCut {
						d.Cut()
					}
					cancel()
				}
				return d.Around(c, do)
			})
			b, err := harness.TryStart(ctx, t, broker.Options{FS: fs}, "/data", longSessions...)
			reached = ctx.Err() != nil
			if err == nil {
				b.Stop()
			}
			cancel()
			d.Cut()
			t.Logf("operation %d, power cut %t: %v", at, powerCut, err)
			if !reached && at < 20 {
				t.Fatal("the test covers too little")
			}
			b = startOnDisk(t, d.Survivor())
			member.Topics[0].Partitions[0].CommittedOffset = 1
			advance(t, b, member, wire.CodeUnknownMemberID)
			b.Stop()
		}
	}
}

// The disk has space for the record of the start, but not for that of the loss.
func TestMembersRejoinIfTheLossCannotBeRecorded(t *testing.T) {
	t.Parallel()
	for _, repaired := range []bool{false, true} {
		mem, member := crashRelaxed(t)
		if repaired { // The mark is then the only evidence.
			b := startOnDisk(t, mem)
			advance(t, b, member, wire.CodeUnknownMemberID)
			member = joinAndCommit(t, b, "t")
			b.Stop()
			harness.Must(t, disk.ReplaceFile(mem, "/data/identity", []byte("restored\n")))
		}
		fillMetadataSegment(t, mem)
		b := startOnDisk(t, disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "create" && strings.Contains(name, metalog.Name) {
				return syscall.ENOSPC
			}
			return nil
		}))
		b.WantLog("cannot record that logs may have lost records")
		advance(t, b, member, wire.CodeUnknownMemberID)
		member = joinAndCommit(t, b, "t")
		b.Stop()
		advance(t, startOnDisk(t, mem), member, wire.CodeUnknownMemberID)
	}
}

// fillMetadataSegment leaves space for one small batch in the segment of a stopped broker's metadata log.
func fillMetadataSegment(t *testing.T, fs disk.FS) {
	t.Helper()
	e, err := engine.Open(t.Context(), engine.Options{FS: fs, Dir: "/data", CommitFileBytes: 1179648, CommitFiles: 2})
	harness.Must(t, err)
	defer func() { harness.Must(t, e.Close()) }()
	log, err := partition.Open(e, metalog.Name, 0, meta.LogOptions())
	harness.Must(t, err)
	store, err := meta.Open(t.Context(), log)
	harness.Must(t, err)
	pad := func(n int) {
		harness.Must(t, store.Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
			return []meta.Change{meta.SetBrokerSettings(999, map[string]string{"padding": strings.Repeat("x", n)})}, nil
		}))
	}
	const step, spare = 15_000, 120
	pad(step)
	left, last := int(meta.LogOptions().SegmentBytes)-spare, 0
	harness.Must(t, log.Replay(func(b batch.Batch) error {
		left, last = left-len(b), len(b)
		return nil
	}))
	for ; left >= 2*last; left -= last {
		pad(step)
	}
	pad(step + left - last)
}

// markRepaired leaves the mark of log repair, which cannot open a disk in memory.
func markRepaired(t *testing.T, dir string) {
	harness.Must(t, disk.ReplaceFile(harness.DiskOf(dir), dir+"/identity", []byte("restored\n")))
}

func TestMembersRejoinAfterAllReplicasLosePower(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, replicas := range [][]int32{{1}, {1, 2, 3}} {
		t.Run(fmt.Sprint(len(replicas)), func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, replicas, append([]string{"offsets.topic.replication.factor=1"}, longSessions...)...)
			adm := kadm.NewClient(c.Client())
			c.Write()
			commitOrders(t, adm, map[string]int64{"orders": 0})
			harness.Reassign(t, adm, "__consumer_offsets", 3)
			member := joinAndCommit(t, c.Brokers[2], "orders")
			restart := func(want wire.ErrorCode, disks ...*disk.Mem) {
				t.Helper()
				c.ReplaceDisks(disks...)
				c.Start(0, 1, 2)
				c.AwaitISR(len(replicas))
				c.Write()
				advance(t, c.Brokers[2], member, want)
			}
			restart(wire.CodeNone, c.Snapshot(0), c.Snapshot(1), c.Snapshot(2))
			harness.Must(t, harness.AlterTopic(t, kadm.NewClient(c.Client()), "orders", "flush.messages=1000000"))
			restart(wire.CodeNone, nil, nil, nil)
			restart(wire.CodeUnknownMemberID, c.Snapshot(0), c.Snapshot(1), c.Snapshot(2))
		})
	}
}

// The coordinator is on a broker of its own. It sees a clean failover, and is down while an unclean leader reuses offsets.
func TestGroupsContinueAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1", "offsets.topic.num.partitions=1",
		"offsets.topic.replication.factor=1", "auto.leader.rebalance.enable=false", "unclean.leader.election.enable=true")
	c.Add(harness.MemDir(t))
	adm := kadm.NewClient(c.Client())
	c.Write()
	commitOrders(t, adm, map[string]int64{"behind": 2})
	harness.Reassign(t, adm, "__consumer_offsets", 4)
	before := map[string]int64{"behind": 2, "current": 3, "ahead": 1000}
	commitOrders(t, adm, before)
	c.Brokers[0].Stop()
	c.Write()
	wantOrders(t, c.Brokers[3], before)

	commitOrders(t, adm, map[string]int64{"current": 6})
	harness.Dial(t, c.Brokers[3].Endpoint).Call(0, &wire.AlterShareGroupOffsetsRequest{GroupID: "queue",
		Topics: []wire.AlterShareGroupOffsetsRequestTopic{{Name: "orders",
			Partitions: []wire.AlterShareGroupOffsetsRequestPartition{{StartOffset: 6}}}}}, new(wire.AlterShareGroupOffsetsResponse))
	c.Brokers[3].Stop()
	c.Brokers[1].Stop()
	c.Start(0)
	c.Write()
	c.Write()
	c.Start(3)
	wantOrders(t, c.Brokers[3], before)
	c.AwaitLog("group=current topic=orders partition=0 from=6 to=3")
	c.AwaitLog("group=queue topic=orders partition=0 from=6 to=3")

	// The election alone makes a running coordinator rewind an idle group.
	commitOrders(t, adm, map[string]int64{"idle": 9})
	c.Brokers[0].Stop()
	c.Start(1)
	c.AwaitLog("group=idle topic=orders partition=0 from=9 to=6")
}
