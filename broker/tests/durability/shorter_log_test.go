package durability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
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
	for group, want := range byGroup {
		if got := fetchOffset(t, coordinator, group, "orders"); got != want {
			t.Errorf("group %s continues at offset %d, want %d", group, got, want)
		}
	}
}

func fetchOffset(t *testing.T, coordinator *harness.Broker, group, topic string) int64 {
	t.Helper()
	conn := harness.Dial(t, coordinator.Endpoint)
	var resp wire.OffsetFetchResponse
	testenv.Eventually(t, "the coordinator responds", func() bool {
		conn.Call(5, &wire.OffsetFetchRequest{GroupID: group,
			Topics: []wire.OffsetFetchRequestTopic{{Name: topic, PartitionIndexes: []int32{0}}}}, &resp)
		return resp.ErrorCode == wire.CodeNone
	})
	return resp.Topics[0].Partitions[0].CommittedOffset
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

// join has a member join a new group, and returns its commit request.
func join(t *testing.T, coordinator *harness.Broker, topic string) *wire.OffsetCommitRequest {
	t.Helper()
	conn, group := harness.Dial(t, coordinator.Endpoint), fmt.Sprint("group-", groups.Add(1))
	var joined wire.ConsumerGroupHeartbeatResponse
	testenv.Eventually(t, "the member joins", func() bool {
		conn.Call(1, harness.ConsumerJoinRequest(group, "m", topic), &joined)
		return joined.ErrorCode == wire.CodeNone
	})
	return &wire.OffsetCommitRequest{GroupID: group, MemberID: "m", GenerationID: joined.MemberEpoch,
		Topics: []wire.OffsetCommitRequestTopic{{Name: topic, Partitions: []wire.OffsetCommitRequestPartition{{CommittedLeaderEpoch: -1}}}}}
}

var groups atomic.Int32

// commitAs commits an offset of a member from join, as a client without KIP-320 does.
func commitAs(t *testing.T, coordinator *harness.Broker, member *wire.OffsetCommitRequest, offset int64) {
	t.Helper()
	member.Topics[0].Partitions[0].CommittedOffset = offset
	conn := harness.Dial(t, coordinator.Endpoint)
	testenv.Eventually(t, "the coordinator accepts the member's commit", func() bool {
		var resp wire.OffsetCommitResponse
		conn.Call(9, member, &resp)
		code := resp.Topics[0].Partitions[0].ErrorCode
		if code == wire.CodeUnknownMemberID {
			t.Fatal("the coordinator has removed the member")
		}
		return code == wire.CodeNone
	})
}

// wantLoss checks whether the coordinator knows that a topic's leader epoch has begun with a possible loss. Only then does it
// rewind a member's first commit that has no epoch and lies beyond the log.
func wantLoss(t *testing.T, coordinator *harness.Broker, topic string, want bool) {
	t.Helper()
	member := join(t, coordinator, topic)
	commitAs(t, coordinator, member, 1000)
	if got := fetchOffset(t, coordinator, member.GroupID, topic); (got < 1000) != want {
		t.Fatalf("a commit of 1000 in %s continues at %d; want a rewind: %t", topic, got, want)
	}
}

var longSessions = []string{"offsets.topic.num.partitions=1", "group.consumer.session.timeout.ms=600000",
	"group.consumer.max.session.timeout.ms=600000"}

func TestAPossibleLossIsRecordedAndRemovesNoMember(t *testing.T) {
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
	member := join(t, b, "relaxed")
	commitAs(t, b, member, 1)
	restart(harness.DiskOf(dir))
	wantLoss(t, b, "relaxed", false)

	restart(flushedPart(harness.DiskOf(dir).(*disk.Mem)))
	wantLoss(t, b, "flushed", false)
	wantLoss(t, b, "relaxed", true)
	commitAs(t, b, member, 2)

	markRepaired(t, dir)
	restart(harness.DiskOf(dir))
	wantLoss(t, b, "flushed", true)
	commitAs(t, b, member, 3)
}

// crashRelaxed returns the disk of a broker that has lost power. Only the broker's configuration has relaxed the durability,
// so later starts cannot tell that from their settings.
func crashRelaxed(t *testing.T) *disk.Mem {
	t.Helper()
	mem := disk.NewMem()
	b := startOnDisk(t, mem)
	b.CreateTopic("t")
	harness.ProduceNumbered(t, b.Client(), "t", 0, 0, 5)
	b.Stop()
	b = startOnDisk(t, mem, "log.flush.interval.messages=1000000")
	defer b.Stop()
	wantLoss(t, b, "t", false)
	return flushedPart(mem)
}

func startOnDisk(t *testing.T, fs disk.FS, set ...string) *harness.Broker {
	t.Helper()
	return harness.StartWith(t, broker.Options{FS: fs}, "/data", append(set, longSessions...)...)
}

func flushedPart(mem *disk.Mem) *disk.Mem { return mem.Crash(rand.New(rand.NewPCG(1, 1)), 0) }

// After a power cut, the operator removes the setting that relaxed the durability.
func TestALossIsRecordedOnceAfterDurabilityIsRestored(t *testing.T) {
	t.Parallel()
	mem := crashRelaxed(t)
	wantLoss(t, startOnDisk(t, mem), "t", true)
	wantLoss(t, startOnDisk(t, flushedPart(mem)), "t", false)
}

// The start after a power cut ends at any of its disk operations: by another power cut, or by a cancellation, which closes
// the engine cleanly.
func TestALossIsRecordedAfterAnInterruptedStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	crashed := crashRelaxed(t)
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
			survivor := d.Survivor()
			startOnDisk(t, survivor).Stop()
			withMetadata(t, survivor, func(_ *partition.Partition, store *meta.Store) {
				if i := store.Image(); i.LastLoss(meta.PartitionID{Topic: i.Topics.Get("t").ID}) == 0 {
					t.Fatal("the metadata has no loss")
				}
			})
		}
	}
}

// The disk has space for the record of the start, but not for that of the loss.
func TestALossCountsIfItCannotBeRecorded(t *testing.T) {
	t.Parallel()
	for _, repaired := range []bool{false, true} {
		mem := crashRelaxed(t)
		if repaired { // The mark is then the only evidence.
			startOnDisk(t, mem).Stop()
			harness.Must(t, disk.ReplaceFile(mem, "/data/identity", []byte("restored\n")))
		}
		withMetadata(t, mem, func(log *partition.Partition, store *meta.Store) { fillSegment(t, log, store) })
		b := startOnDisk(t, disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "create" && strings.Contains(name, metalog.Name) {
				return syscall.ENOSPC
			}
			return nil
		}))
		b.WantLog("cannot record that logs may have lost records")
		wantLoss(t, b, "t", true)
		b.Stop()
		wantLoss(t, startOnDisk(t, mem), "t", true)
	}
}

// withMetadata opens the metadata of a stopped broker.
func withMetadata(t *testing.T, fs disk.FS, use func(*partition.Partition, *meta.Store)) {
	t.Helper()
	e, err := engine.Open(t.Context(), engine.Options{FS: fs, Dir: "/data", CommitFileBytes: 1179648, CommitFiles: 2})
	harness.Must(t, err)
	defer func() { harness.Must(t, e.Close()) }()
	log, err := partition.Open(e, metalog.Name, 0, meta.LogOptions())
	harness.Must(t, err)
	store, err := meta.Open(t.Context(), log)
	harness.Must(t, err)
	use(log, store)
}

// fillSegment leaves space for one small batch in the segment of a metadata log.
func fillSegment(t *testing.T, log *partition.Partition, store *meta.Store) {
	t.Helper()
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

func TestALossIsRecordedAfterAllReplicasLosePower(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, replicas := range [][]int32{{1}, {1, 2, 3}} {
		t.Run(fmt.Sprint(len(replicas)), func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, replicas, "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1",
				"auto.leader.rebalance.enable=false")
			adm := kadm.NewClient(c.Client())
			c.Write()
			commitOrders(t, adm, map[string]int64{"orders": 0})
			harness.Reassign(t, adm, "__consumer_offsets", 3)
			restart := func(loss bool, disks ...*disk.Mem) {
				t.Helper()
				c.ReplaceDisks(disks...)
				c.Start(0, 1, 2)
				c.AwaitISR(len(replicas))
				c.Write()
				wantLoss(t, c.Brokers[2], "orders", loss)
			}
			restart(false, c.Snapshot(0), c.Snapshot(1), c.Snapshot(2))
			harness.Must(t, harness.AlterTopic(t, kadm.NewClient(c.Client()), "orders", "flush.messages=1000000"))
			restart(false, nil, nil, nil)
			restart(true, c.Snapshot(0), c.Snapshot(1), c.Snapshot(2))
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
