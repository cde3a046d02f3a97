package durability

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// After a power cut of all brokers, the preferred leader returns from an old snapshot, and the third broker not at all.
func TestRolledBackReplicaIsNotElected(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3}, "min.insync.replicas=1")
	c.Write()
	old := c.Snapshot(0)
	c.Write()
	c.ReplaceDisks(old, snapshotWith(c, 1, c.Acked[len(c.Acked)-1]), c.Snapshot(2))
	c.StartSome(0, 1)
	c.AwaitISR(2)
	c.Verify()
}

// Recovery takes a corrupt last frame for a torn one. That replica must not lead alone, even after another restart.
func TestTornReplicaWaitsForTheOther(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2}, "replica.high.watermark.checkpoint.interval.ms=100")
	c.Write()
	testenv.Eventually(t, "the high watermark is checkpointed", func() bool {
		_, err := disk.ReadFile(harness.DiskOf(c.Dirs[0]), c.Dirs[0]+"/checkpoint.hwm", 1<<20)
		return err == nil
	})
	c.Write()
	c.ReplaceDisks(c.Snapshot(0), c.Snapshot(1), c.Snapshot(2))
	for _, name := range harness.LogFiles(t, c.Dirs[0], "commit", "") {
		content, _ := disk.ReadFile(harness.DiskOf(c.Dirs[0]), name, 1<<30) // otherwise nothing is discarded below
		if at := bytes.Index(content, []byte(c.Acked[len(c.Acked)-1])); at >= 0 {
			harness.FlipBit(t, harness.DiskOf(c.Dirs[0]), name, at)
		}
	}
	c.StartSome(0, 2)
	c.Brokers[0].WantLog("discarded an incomplete frame")
	c.AwaitLog("the replica on broker 1 may have lost records that brokers [2] have")
	c.ReplaceDisks(nil, nil, nil)
	c.StartSome(0, 2)
	c.AwaitLog("the replica on broker 1 may have lost records that brokers [2] have")
	c.Start(1)
	c.AwaitISR(2)
	c.Verify()
}

// booted is an in-memory disk whose page cache belongs to one boot of its machine.
type booted struct {
	*disk.Mem
	boot string
}

func (b booted) PageCacheID(string) string { return b.boot }

// All brokers are killed, and the other replica stays down. Even for a topic that does not flush each write, the first
// replica leads alone, unless its machine has rebooted.
func TestKilledReplicaIsNotSuspect(t *testing.T) {
	t.Parallel()
	for _, boot := range []string{"same", "next"} {
		t.Run(boot+" boot", func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1", "log.flush.interval.messages=10000")
			c.Brokers[0].Stop()
			mem := harness.DiskOf(c.Dirs[0]).(*disk.Mem)
			harness.MemDisks.Store(c.Dirs[0], booted{mem, "same"})
			c.Start(0)
			c.AwaitISR(2)
			c.Write()
			killed := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1) // with all unsynced writes
			c.ReplaceDisks(nil, c.Snapshot(1), c.Snapshot(2))
			harness.MemDisks.Store(c.Dirs[0], booted{killed, boot})
			c.StartSome(0, 2)
			if boot == "next" {
				c.AwaitLog("the replica on broker 1 may have lost records that brokers [2] have")
				return
			}
			testenv.Eventually(t, "broker 1 leads", func() bool { return c.AwaitISR(1).Leader == 1 })
			c.Verify()
		})
	}
}

// A replica returns from an old snapshot while the only other one is down, so it leads. The other keeps its records.
func TestFollowerKeepsCommittedRecords(t *testing.T) {
	t.Parallel()
	for _, conflict := range []bool{false, true} {
		t.Run(fmt.Sprint("conflict=", conflict), func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1",
				"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
			c.Write()
			old := c.Snapshot(0)
			c.Write()
			testenv.Eventually(t, "both replicas know the high watermark", func() bool { return highWatermarkOn(c.Cluster, 1) == 6 })
			c.ReplaceDisks(old, nil, nil)
			c.StartSome(0, 2)
			c.AwaitISR(1)
			if conflict {
				c.Acked = c.Acked[:3]
				c.Write()
				c.Write()
			}
			c.Start(1)
			c.Brokers[1].WantLog("refusing to truncate committed records", "high_watermark=6", "diverging_offset=3")
			if conflict {
				c.Brokers[1].WantLog("different committed records", "partition=orders-0")
				allow := []kadm.AlterConfig{{Name: "unclean.leader.election.enable", Value: new("true")}}
				if _, err := c.Brokers[0].Admin().AlterTopicConfigs(harness.Context(t), allow, "orders"); err != nil {
					t.Fatal(err)
				}
			}
			if at := c.AwaitISR(2); (at.Leader == 1) != conflict {
				t.Errorf("broker %d leads", at.Leader)
			}
			c.Verify()
		})
	}
}

// highWatermarkOn returns the high watermark that a broker's replica knows. It needs a rack-aware replica selector.
func highWatermarkOn(c *harness.Cluster, i int) int64 {
	conn, fetch := harness.Dial(c.T, c.Brokers[i].Endpoint), harness.FetchRequest("orders", 0, 0)
	fetch.MaxWaitMs, fetch.RackID = 0, fmt.Append(nil, "rack-", i+1)
	var resp wire.FetchResponse
	conn.Call(12, fetch, &resp)
	return resp.Topics[0].Partitions[0].HighWatermark
}

// An unclean election is the operator's decision to lose records, so the replica that has them truncates.
func TestUncleanElectionTruncates(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1")
	c.Write()
	c.Brokers[0].Stop()
	c.Write()
	c.Brokers[1].Stop()
	c.Start(0)
	c.AwaitLog("none of the eligible replicas [2] is available")
	var one kadm.TopicsSet
	one.Add("orders", 0)
	if r, err := c.Brokers[0].Admin().ElectLeaders(harness.Context(t), kadm.ElectLiveReplica, one); err != nil || r["orders"][0].Err != nil {
		t.Fatal(r, err)
	}
	c.Start(1)
	if at := c.AwaitISR(2); at.Leader != 1 || at.LeaderEpoch != 100_000 {
		t.Errorf("broker %d leads in epoch %d", at.Leader, at.LeaderEpoch)
	}
	c.Brokers[1].WantLog("truncated log", "old_end_offset=6", " end_offset=3")
}

// A replica returns with records that its leader has lost and overwritten. If the topic had agreed to lose them, they are
// set aside. Otherwise they stay, and cost the broker neither its readiness nor its other partitions.
func TestConflictDoesNotCostTheBroker(t *testing.T) {
	t.Parallel()
	for _, relaxed := range []bool{false, true} {
		t.Run(fmt.Sprint("relaxed=", relaxed), func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1", "leader.imbalance.check.interval.seconds=1",
				"http.listeners=http://127.0.0.1:0", "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
			adm := c.Brokers[2].Admin()
			harness.CreateReplicated(t, adm, 1, "other")
			harness.Reassign(t, adm, "other", 2, 3)
			c.Write()
			old := c.Snapshot(0)
			c.Write()
			testenv.Eventually(t, "both replicas know the high watermark", func() bool { return highWatermarkOn(c.Cluster, 1) == 6 })
			if relaxed { // only now, so that the snapshot has the first records
				harness.Must(t, harness.AlterTopic(t, adm, "orders", "flush.messages=10000"))
			}
			c.ReplaceDisks(old, nil, nil)
			c.StartSome(0, 2)
			c.AwaitISR(1)
			c.Acked = c.Acked[:3]
			c.Write()
			c.Start(1)
			if relaxed {
				c.AwaitISR(2)
				kept := harness.LogFiles(t, c.Dirs[1], "set-aside", "")
				if len(kept) != 1 || len(harness.LogFiles(t, c.Dirs[1], path.Join("set-aside", path.Base(kept[0])), ".log")) == 0 {
					t.Errorf("it has kept %v, want the old log", kept)
				}
			}
			c.Brokers[1].AwaitReason(200, "replica_conflict", !relaxed)
			adm = c.Brokers[1].Admin()
			testenv.Eventually(t, "broker 2 leads its other partition", func() bool {
				m, err := adm.Metadata(harness.Context(t), "other")
				return err == nil && m.Topics["other"].Partitions[0].Leader == 2
			})
			c.Verify()
		})
	}
}

// A reassignment removes a stopped replica, while the leader runs on an old snapshot. When that broker returns, it deletes its
// log only if the leader has the records.
func TestRemovedReplicaKeepsTheLastCopy(t *testing.T) {
	t.Parallel()
	for _, rolledBack := range []bool{false, true} {
		t.Run(fmt.Sprint("rolled back=", rolledBack), func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, []int32{1, 2}, "min.insync.replicas=1",
				"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
			c.Write()
			old := c.Snapshot(0)
			c.Write()
			testenv.Eventually(t, "both replicas know the high watermark", func() bool { return highWatermarkOn(c.Cluster, 1) == 6 })
			if !rolledBack {
				old = nil
			}
			c.ReplaceDisks(old, nil, nil)
			c.StartSome(0, 2)
			c.AwaitISR(1)
			harness.Reassign(t, c.Brokers[0].Admin(), "orders", 1, 3)
			c.Start(1)
			if !rolledBack {
				c.Brokers[1].WantLog("deleting the old copy of a log", "log=orders-0")
				c.Verify()
				return
			}
			c.Brokers[1].WantLog("the other replicas lack committed records", "partition=orders-0", "high_watermark=6")
			aside, _ := harness.DiskOf(c.Dirs[1]).ReadDir(path.Join(c.Dirs[1], "set-aside"))
			if len(aside) != 1 {
				t.Fatalf("set-aside/ has %v", aside)
			}
			segment := path.Join(c.Dirs[1], "set-aside", aside[0].Name, "00000000000000000000.log")
			if content, err := disk.ReadFile(harness.DiskOf(c.Dirs[1]), segment, 1<<30); !bytes.Contains(content, []byte(c.Acked[5])) {
				t.Errorf("the copy lacks the last acknowledged record: %v", err)
			}
		})
	}
}

// A replica crashes before it has checkpointed a high watermark in the new leader epoch, and is replaced. The leader has all
// its records, so its copy is not left to the operator.
func TestCrashedReplicaIsDeletedAfterItsMove(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 3}, "min.insync.replicas=1", "replica.high.watermark.checkpoint.interval.ms=3600000")
	adm := kadm.NewClient(c.Client())
	harness.Reassign(t, adm, "orders", 2, 3)
	c.Write()
	crashed := c.Snapshot(2)
	c.Brokers[2].Stop()
	harness.Reassign(t, adm, "orders", 2, 1)
	harness.MemDisks.Store(c.Dirs[2], crashed)
	c.Start(2)
	c.Brokers[2].WantLog("deleting the old copy of a log")
}
