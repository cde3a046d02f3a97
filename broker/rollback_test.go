package broker_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// orders is a cluster with one partition of that name, and the values that were acknowledged for it.
type orders struct {
	*testCluster
	acked []string
}

// startOrders starts a cluster, and puts the partition on some of its brokers.
func startOrders(t *testing.T, replicas []int32, set ...string) *orders {
	c := &orders{testCluster: startCluster(t, append([]string{"replica.fetch.backoff.ms=20", "replica.fetch.wait.max.ms=20"}, set...)...)}
	cl := c.client()
	defer cl.Close()
	awaitController(t, cl)
	createReplicated(t, kadm.NewClient(cl), 1, "orders")
	reassign(t, kadm.NewClient(cl), "orders", replicas...)
	return c
}

// write has three more values acknowledged.
func (c *orders) write() {
	c.t.Helper()
	cl := c.client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for range 3 {
		value := fmt.Sprint("order ", len(c.acked))
		if err := cl.ProduceSync(within(c.t, testTimeout), kgo.StringRecord(value)).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		c.acked = append(c.acked, value)
	}
}

// snapshot returns what a power cut would leave of a broker's disk now.
func (c *orders) snapshot(i int) *disk.Mem {
	return diskOf(c.dirs[i]).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0)
}

// replaceDisks stops all brokers, and gives them other disks; nil keeps one.
func (c *orders) replaceDisks(disks ...*disk.Mem) {
	for _, i := range []int{1, 2, 0} { // so that broker 1 is not fenced, and broker 3 has all that is committed meanwhile
		c.brokers[i].Disconnect()
	}
	for i, b := range c.brokers {
		if b.stop(); disks[i] != nil {
			memDisks.Store(c.dirs[i], disks[i])
		}
	}
}

// await waits until the partition has a leader and that many in-sync replicas.
func (c *orders) await(inSync int) (at kadm.PartitionDetail) {
	c.t.Helper()
	cl := c.client()
	defer cl.Close()
	testenv.Eventually(c.t, fmt.Sprintf("the partition has %d in-sync replicas", inSync), func() bool {
		m, err := kadm.NewClient(cl).Metadata(within(c.t, testTimeout), "orders")
		at = m.Topics["orders"].Partitions[0]
		return err == nil && at.Leader > 0 && len(at.ISR) == inSync
	})
	return at
}

// verify reads the acknowledged values.
func (c *orders) verify() {
	c.t.Helper()
	cl := c.client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	if got := values(c.t, cl, len(c.acked)); !slices.Equal(got, c.acked) {
		c.t.Errorf("read %q, want %q", got, c.acked)
	}
}

// logged waits until any broker logs a text.
func (c *orders) logged(text string) {
	c.t.Helper()
	testenv.Eventually(c.t, fmt.Sprintf("a broker logs %q", text), func() bool {
		return slices.ContainsFunc(c.brokers, func(b *inProcess) bool { return strings.Contains(b.logs.String(), text) })
	})
}

// After a power cut of all brokers, the preferred leader returns from an old snapshot, and the third broker not at all.
func TestRolledBackReplicaIsNotElected(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2, 3}, "min.insync.replicas=1")
	c.write()
	old := c.snapshot(0)
	c.write()
	c.replaceDisks(old, c.snapshot(1), c.snapshot(2))
	c.startSome(0, 1)
	c.await(2)
	c.verify()
}

// Recovery takes a corrupt last frame for a torn one. That replica must not lead alone, even after another restart.
func TestTornReplicaWaitsForTheOther(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2}, "replica.high.watermark.checkpoint.interval.ms=100")
	c.write()
	testenv.Eventually(t, "the high watermark is checkpointed", func() bool {
		_, err := disk.ReadFile(diskOf(c.dirs[0]), c.dirs[0]+"/checkpoint.hwm", 1<<20)
		return err == nil
	})
	c.write()
	c.replaceDisks(c.snapshot(0), c.snapshot(1), c.snapshot(2))
	for _, name := range logFiles(t, c.dirs[0], "commit", "") {
		content, _ := disk.ReadFile(diskOf(c.dirs[0]), name, 1<<30) // otherwise nothing is discarded below
		if at := bytes.Index(content, []byte(c.acked[len(c.acked)-1])); at >= 0 {
			flip(t, diskOf(c.dirs[0]), name, at)
		}
	}
	c.startSome(0, 2)
	c.brokers[0].wantLog("discarded an incomplete frame")
	c.logged("the replica on broker 1 may have lost records that brokers [2] have")
	c.replaceDisks(nil, nil, nil)
	c.startSome(0, 2)
	c.logged("the replica on broker 1 may have lost records that brokers [2] have")
	c.start(1)
	c.await(2)
	c.verify()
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
			c := startOrders(t, []int32{1, 2}, "min.insync.replicas=1", "log.flush.interval.messages=10000")
			c.brokers[0].stop()
			mem := diskOf(c.dirs[0]).(*disk.Mem)
			memDisks.Store(c.dirs[0], booted{mem, "same"})
			c.start(0)
			c.await(2)
			c.write()
			killed := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1) // with all unsynced writes
			c.replaceDisks(nil, c.snapshot(1), c.snapshot(2))
			memDisks.Store(c.dirs[0], booted{killed, boot})
			c.startSome(0, 2)
			if boot == "next" {
				c.logged("the replica on broker 1 may have lost records that brokers [2] have")
				return
			}
			testenv.Eventually(t, "broker 1 leads", func() bool { return c.await(1).Leader == 1 })
			c.verify()
		})
	}
}

// A replica returns from an old snapshot while the only other one is down, so it leads. The other keeps its records.
func TestFollowerKeepsCommittedRecords(t *testing.T) {
	t.Parallel()
	for _, conflict := range []bool{false, true} {
		t.Run(fmt.Sprint("conflict=", conflict), func(t *testing.T) {
			t.Parallel()
			c := startOrders(t, []int32{1, 2}, "min.insync.replicas=1",
				"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
			c.write()
			old := c.snapshot(0)
			c.write()
			testenv.Eventually(t, "both replicas know the high watermark", func() bool { return highWatermarkOn(c.testCluster, 1) == 6 })
			c.replaceDisks(old, nil, nil)
			c.startSome(0, 2)
			c.await(1)
			if conflict {
				c.acked = c.acked[:3]
				c.write()
				c.write()
			}
			c.start(1)
			c.brokers[1].wantLog("refusing to truncate committed records", "high_watermark=6", "diverging_offset=3")
			if conflict {
				c.brokers[1].wantLog("different committed records", "partition=orders-0")
				allow := []kadm.AlterConfig{{Name: "unclean.leader.election.enable", Value: new("true")}}
				if _, err := c.brokers[0].admin().AlterTopicConfigs(within(t, testTimeout), allow, "orders"); err != nil {
					t.Fatal(err)
				}
			}
			if at := c.await(2); (at.Leader == 1) != conflict {
				t.Errorf("broker %d leads", at.Leader)
			}
			c.verify()
		})
	}
}

// highWatermarkOn returns the high watermark that a broker's replica knows. It needs a rack-aware replica selector.
func highWatermarkOn(c *testCluster, i int) int64 {
	conn, fetch := dial(c.t, c.brokers[i].addr), fetchRequest("orders", 0, 0)
	fetch.MaxWaitMs, fetch.RackID = 0, fmt.Append(nil, "rack-", i+1)
	var resp wire.FetchResponse
	conn.call(12, fetch, &resp)
	return resp.Topics[0].Partitions[0].HighWatermark
}

// An unclean election is the operator's decision to lose records, so the replica that has them truncates.
func TestUncleanElectionTruncates(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2}, "min.insync.replicas=1")
	c.write()
	c.brokers[0].stop()
	c.write()
	c.brokers[1].stop()
	c.start(0)
	c.logged("none of the eligible replicas [2] is available")
	var one kadm.TopicsSet
	one.Add("orders", 0)
	if r, err := c.brokers[0].admin().ElectLeaders(within(t, testTimeout), kadm.ElectLiveReplica, one); err != nil || r["orders"][0].Err != nil {
		t.Fatal(r, err)
	}
	c.start(1)
	if at := c.await(2); at.Leader != 1 || at.LeaderEpoch != 100_000 {
		t.Errorf("broker %d leads in epoch %d", at.Leader, at.LeaderEpoch)
	}
	c.brokers[1].wantLog("truncated log", "old_end_offset=6", " end_offset=3")
}

// A replica returns with records that its leader has lost and overwritten. If the topic had agreed to lose them, they are
// set aside. Otherwise they stay, and cost the broker neither its readiness nor its other partitions.
func TestConflictDoesNotCostTheBroker(t *testing.T) {
	t.Parallel()
	for _, relaxed := range []bool{false, true} {
		t.Run(fmt.Sprint("relaxed=", relaxed), func(t *testing.T) {
			t.Parallel()
			c := startOrders(t, []int32{1, 2}, "min.insync.replicas=1", "leader.imbalance.check.interval.seconds=1",
				"http.listeners=http://127.0.0.1:0", "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
			adm := c.brokers[2].admin()
			createReplicated(t, adm, 1, "other")
			reassign(t, adm, "other", 2, 3)
			c.write()
			old := c.snapshot(0)
			c.write()
			testenv.Eventually(t, "both replicas know the high watermark", func() bool { return highWatermarkOn(c.testCluster, 1) == 6 })
			if relaxed { // only now, so that the snapshot has the first records
				must(t, alterWith(t, adm, "orders", "flush.messages=10000"))
			}
			c.replaceDisks(old, nil, nil)
			c.startSome(0, 2)
			c.await(1)
			c.acked = c.acked[:3]
			c.write()
			c.start(1)
			if relaxed {
				c.await(2)
				kept := logFiles(t, c.dirs[1], "set-aside", "")
				if len(kept) != 1 || len(logFiles(t, c.dirs[1], path.Join("set-aside", path.Base(kept[0])), ".log")) == 0 {
					t.Errorf("it has kept %v, want the old log", kept)
				}
			}
			c.brokers[1].awaitReason(200, "replica_conflict", !relaxed)
			adm = c.brokers[1].admin()
			testenv.Eventually(t, "broker 2 leads its other partition", func() bool {
				m, err := adm.Metadata(within(t, testTimeout), "other")
				return err == nil && m.Topics["other"].Partitions[0].Leader == 2
			})
			c.verify()
		})
	}
}
