package durability

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ledger is the topic "orders" with one partition, whose last record is balance=right.
type ledger struct {
	segmentedTopic
	admin *admin.Client
}

func newLedger(t *testing.T, replicas int16, topic map[string]*string, set ...string) *ledger {
	c := harness.StartCluster(t, append(set, "http.listeners=http://127.0.0.1:0")...)
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite())
	l, ctx := &ledger{segmentedTopic: segmentedTopic{t: t, c: c, adm: kadm.NewClient(cl)}}, harness.Context(t)
	if _, err := l.adm.CreateTopic(ctx, 1, replicas, topic, "orders"); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"first", "second", "right"} {
		if err := cl.ProduceSync(ctx, kgo.KeyStringRecord("balance", value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	l.admin = harness.Connect(t, c.Brokers[0].Endpoint)
	l.await(admin.ReplicasAgree, "")
	return l
}

// forge gives a broker another last record, with valid checksums and the same leader epoch.
func (l *ledger) forge(broker int32) {
	t, dir := l.t, l.c.Dirs[broker-1]
	l.c.Brokers[broker-1].Stop()
	e, err := engine.Open(t.Context(), engine.Options{Dir: dir, FS: harness.DiskOf(dir),
		CommitFileBytes: engine.CommitFileBytes(harness.DiskOf(dir), dir)})
	if err != nil {
		t.Fatal(err)
	}
	log, err := e.OpenLog("orders-0", engine.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	last, _, _ := log.MaxTimestamp()
	var b batch.Builder
	b.Add(time.Now(), []byte("balance"), []byte("wrong"))
	err = log.Truncate(log.EndOffset() - 1)
	_, appendErr := log.Append(b.Batch(), last.Epoch, nil)
	if err := errors.Join(err, appendErr, e.Close()); err != nil {
		t.Fatal(err)
	}
	l.c.Start(int(broker - 1))
	l.admin = harness.Connect(t, l.c.Brokers[broker-1].Endpoint)
	testenv.Eventually(t, "all replicas are in sync", func() bool { p := l.partition(); return len(p.ISR) == len(p.Replicas) })
}

// await compares the replicas until that has a result whose detail contains some text.
func (l *ledger) await(result, detail string) {
	l.t.Helper()
	testenv.Eventually(l.t, fmt.Sprintf("the result is %s: %s", result, detail), func() bool {
		all, err := l.admin.VerifyReplicas(harness.Context(l.t), nil, "orders")
		return err == nil && len(all) == 1 && all[0].Result == result && strings.Contains(all[0].Detail, detail)
	})
}

// has reports whether a directory of a broker holds a value.
func (l *ledger) has(broker int32, log, value string) bool {
	fs := harness.DiskOf(l.c.Dirs[broker-1])
	dir := path.Join(l.c.Dirs[broker-1], log)
	entries, _ := fs.ReadDir(dir)
	for _, e := range entries {
		if e.Dir && l.has(broker, path.Join(log, e.Name), value) {
			return true
		} else if f, err := fs.Open(path.Join(dir, e.Name)); err == nil && strings.HasSuffix(e.Name, ".log") {
			content := make([]byte, 4096)
			n, _ := f.ReadAt(content, 0)
			_ = f.Close()
			if strings.Contains(string(content[:n]), value) {
				return true
			}
		}
	}
	return false
}

// wantReplaced waits until a broker's forged log is replaced, and checks that no other was.
func (l *ledger) wantReplaced(broker int32) {
	l.t.Helper()
	testenv.Eventually(l.t, "the replica is copied again", func() bool { return l.has(broker, "orders-0", "right") })
	l.await(admin.ReplicasAgree, "")
	for id := int32(1); id <= 3; id++ {
		if kept := l.has(id, "set-aside", "balance"); kept != (id == broker) {
			l.t.Errorf("broker %d has set a log aside: %v", id, kept)
		}
	}
}

func TestBackgroundReplacesAnOutvotedFollower(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 3, map[string]*string{"cleanup.policy": new("compact")}, "replica.verification.interval.ms=100")
	follower := l.partition().Replicas[2]
	l.forge(follower)
	l.wantReplaced(follower)
}

func TestOutvotedLeaderIsReplacedOnDemand(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 3, nil, "replica.verification.interval.ms=0")
	leader := l.partition().Replicas[0]
	l.forge(leader)
	testenv.Eventually(t, "the forged replica leads", func() bool {
		_, _ = l.admin.ElectLeaders(harness.Context(t), false, "orders") // the next round repeats it
		return l.partition().Leader == leader
	})
	l.await(admin.ReplicasDiffer, fmt.Sprintf("outvote broker %d within offsets 0 to 2", leader))
	l.wantReplaced(leader)
}

func TestOutvotedReplicaStaysWhileTheISRNeedsIt(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 3, map[string]*string{"min.insync.replicas": new("3")})
	follower := l.partition().Replicas[2]
	l.forge(follower)
	l.await(admin.ReplicasDiffer, "outvote")
	testenv.Eventually(t, "the replica is held", func() bool { return l.logged(int(follower-1), "the ISR would fall below") })
	if p := l.partition(); len(p.ISR) != 3 || !l.has(follower, "orders-0", "wrong") {
		t.Fatalf("the replica was given up: %+v", p)
	}
	lower := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("2")}}
	if _, err := l.adm.AlterTopicConfigs(harness.Context(t), lower, "orders"); err != nil {
		t.Fatal(err)
	}
	l.wantReplaced(follower)
}

// crampedDisk reports a chosen amount of free space.
type crampedDisk struct {
	*disk.Mem
	free atomic.Int64
}

func (d *crampedDisk) Free(string) (int64, error) { return d.free.Load(), nil }

func TestOutvotedReplicaStaysWithoutRoomForACopy(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 3, nil, "replica.verification.interval.ms=0")
	follower := l.partition().Replicas[2]
	cramped := &crampedDisk{Mem: harness.DiskOf(l.c.Dirs[follower-1]).(*disk.Mem)}
	cramped.free.Store(1 << 40)
	harness.MemDisks.Store(l.c.Dirs[follower-1], cramped)
	l.forge(follower)
	cramped.free.Store(100)
	l.await(admin.ReplicasDiffer, "outvote")
	testenv.Eventually(t, "the replica is held", func() bool { return l.logged(int(follower-1), "no room for a second copy") })
	if p := l.partition(); len(p.ISR) != 3 || !l.has(follower, "orders-0", "wrong") {
		t.Fatalf("the replica was given up: %+v", p)
	}
	cramped.free.Store(1 << 40)
	l.wantReplaced(follower)
}

// Kafka's ReplicaVerificationTool reads every replica, with the replica ID -2.
func TestFollowersServeKafkasVerificationTool(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 3, nil)
	follower := harness.Dial(t, l.c.Brokers[l.partition().Replicas[2]-1].Endpoint)
	for replicaID, want := range map[int32]wire.ErrorCode{-1: wire.CodeNotLeaderOrFollower, -2: wire.CodeNone} {
		req, resp := harness.FetchRequest("orders", 0, 0), new(wire.FetchResponse)
		req.ReplicaID = replicaID
		follower.Call(10, req, resp) // From version 11 on, a follower serves any consumer.
		got := resp.Topics[0].Partitions[0]
		if got.ErrorCode != want || bytes.Contains(got.Records, []byte("right")) != (want == wire.CodeNone) {
			t.Errorf("replica ID %d: %d bytes and %v, want %v", replicaID, len(got.Records), got.ErrorCode, want)
		}
	}
}

// Two replicas differ. Neither the brokers nor a reassignment delete one, until the operator chooses.
func TestNothingIsDeletedWithoutAMajority(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 2, nil)
	replicas := l.partition().Replicas
	right, wrong := replicas[0], replicas[1]
	l.forge(wrong)
	l.await(admin.ReplicasDiffer, "no majority")
	leader := l.c.Brokers[l.partition().Leader-1]
	reported := func(partitions string) bool {
		_, ready := harness.HTTPGet(t, leader.HTTPAddr(), "/readyz")
		_, metrics := harness.HTTPGet(t, leader.HTTPAddr(), "/metrics")
		return harness.Sample(t, metrics, "streambus_partitions_divergent") == partitions &&
			strings.Contains(ready, "replicas of orders-0 have different contents") == (partitions != "0")
	}
	o, err := l.admin.Overview(harness.Context(t))
	if !reported("1") || !strings.Contains(strings.Join(o.Remarks, " "), "have different contents") {
		t.Errorf("the health, the metric or the overview does not show the difference: %v, %v", o.Remarks, err)
	}
	var shrink kadm.AlterPartitionAssignmentsReq
	shrink.Assign("orders", 0, []int32{wrong})
	if moves, err := l.adm.AlterPartitionAssignments(harness.Context(t), shrink); err != nil || moves.Error() != nil {
		t.Fatal(moves, err)
	}
	testenv.Eventually(t, "the reassignment is held", func() bool {
		return strings.Contains(leader.Logs.String(), "a reassignment keeps its old replicas until those that stay are verified")
	})
	if p := l.partition(); len(p.ISR) != 2 || !l.has(right, "orders-0", "right") || !l.has(wrong, "orders-0", "wrong") {
		t.Fatalf("a replica was given up: %+v", p)
	}
	l.c.Brokers[wrong-1].Stop()
	harness.RemoveLog(t, l.c.Dirs[wrong-1], "orders-0")
	l.c.Start(int(wrong - 1))
	testenv.Eventually(t, "the reassignment completes", func() bool { return slices.Equal(l.partition().Replicas, []int32{wrong}) })
	testenv.Eventually(t, "the right record is kept", func() bool { return l.has(wrong, "orders-0", "right") && reported("0") })
}

// The replica that would stay differs only behind an open transaction.
func TestReassignmentVerifiesAboveTheLastStableOffset(t *testing.T) {
	t.Parallel()
	l := newLedger(t, 2, map[string]*string{"cleanup.policy": new("compact")})
	open := l.c.Client(kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	harness.Must(t, open.BeginTransaction())
	harness.ProduceRecords(t, open, kgo.KeyStringRecord("pending", "1"))
	harness.ProduceRecords(t, l.c.Client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite()),
		kgo.KeyStringRecord("balance", "later"))
	l.await(admin.ReplicasAgree, "")
	right, wrong := l.partition().Replicas[0], l.partition().Replicas[1]
	l.forge(wrong)
	var shrink kadm.AlterPartitionAssignmentsReq
	shrink.Assign("orders", 0, []int32{wrong})
	if moves, err := l.adm.AlterPartitionAssignments(harness.Context(t), shrink); err != nil || moves.Error() != nil {
		t.Fatal(moves, err)
	}
	testenv.Eventually(t, "the reassignment is held or complete", func() bool {
		return l.logged(int(right-1), "within offsets 3 to 4") || len(l.partition().Replicas) == 1
	})
	if p := l.partition(); len(p.Replicas) != 2 || !l.has(right, "orders-0", "later") {
		t.Fatalf("the only replica with an acknowledged record was given up: %+v", p)
	}
}

// Nobody has read the corrupt segment of the one replica that stays.
func TestReassignmentRepairsTheReplicaThatStays(t *testing.T) {
	t.Parallel()
	o := newSegmentedTopic(t)
	stays := o.partition().Replicas[2]
	i := int(stays) - 1
	testenv.Eventually(t, "the segments are sealed", func() bool { return len(harness.LogFiles(t, o.c.Dirs[i], "orders-0", ".seal")) >= 3 })
	o.c.Brokers[i].Stop()
	o.flip(i, 1, 70_000)
	o.c.Start(i)
	var shrink kadm.AlterPartitionAssignmentsReq
	shrink.Assign("orders", 0, []int32{stays})
	if moves, err := o.adm.AlterPartitionAssignments(harness.Context(t), shrink); err != nil || moves.Error() != nil {
		t.Fatal(moves, err)
	}
	testenv.Eventually(t, "the reassignment completes", func() bool { return len(o.partition().Replicas) == 1 })
	if !o.logged(i, patchedLine) {
		t.Fatal("the other replicas were deleted before this one was repaired")
	}
	o.read()
}
