package broker_test

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
)

// The simulator takes what replicas report in an election from its model. This test takes each fact from a real broker.
// The partition's only eligible replica is down, so nothing repairs the other or admits it to the ISR.
func TestElectionFacts(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	for name, x := range map[string]struct {
		happens func(c *harness.OrdersCluster) // to broker 1, which is stopped before and afterwards
		differs func(*decisions.Log)
	}{
		"intact": {func(*harness.OrdersCluster) {}, func(*decisions.Log) {}},
		"corrupt": {func(c *harness.OrdersCluster) {
			segment := harness.LogFiles(c.T, c.Dirs[0], "orders-0", ".log")[0]
			content, err := disk.ReadFile(harness.DiskOf(c.Dirs[0]), segment, 1<<20)
			if err != nil {
				c.T.Fatal(err)
			}
			harness.FlipBit(c.T, harness.DiskOf(c.Dirs[0]), segment, len(content)/2)
		}, func(l *decisions.Log) { l.Partial = true }},
		"in its initial sync": {beginInitialSync, func(*decisions.Log) {}},
		"missing": {func(c *harness.OrdersCluster) { harness.RemoveLog(c.T, c.Dirs[0], "orders-0") },
			func(l *decisions.Log) { *l = decisions.Log{Offline: true} }},
		"rolled back": {func(c *harness.OrdersCluster) {
			old := c.Snapshot(0) // of a clean shutdown, so only the quorum can tell that it is old
			c.Start(0)
			harness.CreateReplicated(c.T, c.Brokers[0].Admin(), 1, "later")
			c.Brokers[0].Stop()
			harness.MemDisks.Store(c.Dirs[0], old)
		}, func(l *decisions.Log) { l.Suspect = true }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.StartOrders(t, []int32{1}, "min.insync.replicas=1")
			c.Add(harness.MemDir(t))
			adm := c.Brokers[1].Admin()
			harness.Reassign(t, adm, "orders", 1, 4)
			epoch := c.AwaitISR(2).LeaderEpoch
			c.Write()
			var start kadm.Offsets
			start.AddOffset("orders", 0, 1, -1)
			if deleted, err := adm.DeleteRecords(harness.Context(t), start); err != nil || deleted.Error() != nil {
				t.Fatal(deleted, err)
			}
			want := c.Brokers[0].ElectionReport("orders")
			if int32(want.LastEpoch) != epoch || want != (decisions.Log{LastEpoch: want.LastEpoch, Start: 1, End: 3, Committed: 3}) {
				t.Fatalf("in leader epoch %d, the leader reports %+v", epoch, want)
			}
			c.Brokers[0].Stop()
			c.Write()
			c.Brokers[3].Stop()

			x.happens(c)
			c.Start(0)
			x.differs(&want)
			var got decisions.Log
			testenv.Eventually(t, "broker 1 reports", func() bool {
				got = c.Brokers[0].ElectionReport("orders")
				return got != decisions.Log{}
			})
			if got != want {
				t.Errorf("broker 1 reports %+v, want %+v", got, want)
			}
		})
	}
}

// beginInitialSync leaves broker 1's log as a stop during its initial sync does.
func beginInitialSync(c *harness.OrdersCluster) {
	fs := harness.DiskOf(c.Dirs[0])
	e, err := engine.Open(c.T.Context(), engine.Options{FS: fs, Dir: c.Dirs[0], CommitFileBytes: engine.CommitFileBytes(fs, c.Dirs[0])})
	if err != nil {
		c.T.Fatal(err)
	}
	l, err := e.OpenLog("orders-0", engine.LogOptions{Replicated: true})
	if err == nil {
		err = l.BeginInitialSync(0)
	}
	if closed := e.Close(); err != nil || closed != nil {
		c.T.Fatal(err, closed)
	}
}
