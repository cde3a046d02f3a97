package durability

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// lostValue is acknowledged in the topic "later", which only the third broker's snapshot has.
const lostValue = "a record of the lost history"

// startDiverged restores three machines from snapshots taken at different times, and starts the two older ones. The third
// has a topic that their quorum lacks. Its creation is the last metadata entry, so no stored commit index covers it.
func startDiverged(t *testing.T) *harness.OrdersCluster {
	c := harness.StartOrders(t, []int32{1, 2, 3})
	c.Write()
	first, second := c.Snapshot(0), c.Snapshot(1)
	harness.CreateReplicated(t, c.Brokers[2].Admin(), 1, "later")
	cl := c.Client(kgo.DefaultProduceTopic("later"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	harness.Must(t, cl.ProduceSync(harness.Context(t), kgo.StringRecord(lostValue)).FirstErr())
	cl.Close()
	c.ReplaceDisks(first, second, snapshotWith(c, 2, lostValue, c.Acked[len(c.Acked)-1]))
	c.StartSome(0, 1)
	return c
}

// TestDivergedMemberRejoins also records what a power cut would leave at each file operation of the rejoin. Recovery must
// keep the records on each of those disks. The broker then starts on some of them, which takes a session timeout each; with
// -broker.cuts=-1, on all. By then a new topic has the lost one's name.
func TestDivergedMemberRejoins(t *testing.T) {
	t.Parallel()
	c := startDiverged(t)
	dir := c.Dirs[2]
	mem := harness.DiskOf(dir).(*disk.Mem)
	harness.Must(t, mem.Remove(path.Join(dir, "member"))) // as after an upgrade; the rejoin must write it first
	harness.Must(t, mem.SyncDir(dir))
	crashes := recordCrashes(c, 2, mem)
	wantLostValueSetAside(c, "without a crash")
	c.Brokers[2].WantLog("committed entries that the quorum")
	c.AwaitISR(3)
	c.Verify()

	for _, x := range crashes {
		fs := x.recovered(t, dir)
		for log, value := range map[string]string{"orders-0": c.Acked[len(c.Acked)-1], "later-0": lostValue} {
			if !logHolds(fs, path.Join(dir, log), value) && !setAsideHolds(fs, dir, log, value) {
				t.Fatalf("a crash before %s loses records of %s", x.before, log)
			}
		}
		if _, err := disk.ReadFile(fs, path.Join(dir, "member"), 1<<20); err != nil && setAsideHolds(fs, dir, "__cluster_metadata-0", "") {
			t.Fatalf("a crash before %s leaves no sign of the interrupted rejoin: %v", x.before, err)
		}
		if _, err := disk.ReadFile(fs, path.Join(dir, "orders-0", "log.diverged"), 1); err != nil &&
			setAsideHolds(fs, dir, "__cluster_metadata-0", "") && !setAsideHolds(fs, dir, "orders-0", "") {
			t.Fatalf("a crash before %s leaves a diverged replica unmarked: %v", x.before, err)
		}
	}

	// In between, the logs of the lost topic are live, but the metadata that knew it is gone.
	isReplaced := func(x crash) bool { return setAsideHolds(x.disk, dir, "__cluster_metadata-0", "") }
	replaced := slices.IndexFunc(crashes, isReplaced)
	kept := slices.IndexFunc(crashes, func(x crash) bool { return x.before == "mkdir "+path.Join(dir, "set-aside") && isReplaced(x) })
	if replaced < 0 || kept <= replaced {
		t.Fatalf("the metadata log is replaced at operation %d, and the next log is set aside at %d", replaced, kept)
	}
	harness.CreateReplicated(t, c.Brokers[0].Admin(), 1, "later")
	for n, x := range crashes {
		if n == replaced || n == kept || *cuts < 0 || n > 0 && n%testenv.Size(len(crashes), 15) == 0 {
			c.Brokers[2].Stop()
			harness.MemDisks.Store(dir, x.disk)
			c.Start(2)
			wantLostValueSetAside(c, "after a crash before "+x.before)
		}
	}
	c.AwaitISR(3)
	c.Verify()
}

// Both histories give the same leader epoch and offset to different records. Epochs cannot reveal that, so the diverged
// replica must not join the ISR as it is.
func TestDivergedReplicaStartsOver(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3})
	c.Write()
	const epoch = 6 // above those that a restart of all brokers takes
	writeInEpoch := func(value string) {
		cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer cl.Close()
		adm := kadm.NewClient(cl)
		testenv.Eventually(t, "the leader epoch is reached", func() bool {
			m, err := adm.Metadata(harness.Context(t), "orders")
			at := m.Topics["orders"].Partitions[0]
			if err != nil || at.Leader < 0 || at.LeaderEpoch >= epoch {
				return err == nil && at.Leader > 0
			}
			var req kadm.AlterPartitionAssignmentsReq
			req.Assign("orders", 0, map[bool][]int32{true: {2, 1, 3}, false: {1, 2, 3}}[at.Leader == 1])
			_, _ = adm.AlterPartitionAssignments(harness.Context(t), req) // repeated until it works
			_, _ = adm.ElectLeaders(harness.Context(t), kadm.ElectPreferredReplica, nil)
			return false
		})
		harness.Must(t, cl.ProduceSync(harness.Context(t), kgo.StringRecord(value)).FirstErr())
	}
	first, second := c.Snapshot(0), c.Snapshot(1)
	writeInEpoch(lostValue)
	c.ReplaceDisks(first, second, snapshotWith(c, 2, lostValue))
	c.StartSome(0, 1)
	c.AwaitISR(2)
	const value = "a record of the quorum's history"
	writeInEpoch(value)
	c.Acked = append(c.Acked, value)

	c.Start(2)
	c.AwaitISR(3)
	c.Brokers[2].Stop()
	fs, dir := harness.DiskOf(c.Dirs[2]), c.Dirs[2]
	if log := path.Join(dir, "orders-0"); logHolds(fs, log, lostValue) || !logHolds(fs, log, value) {
		t.Error("the replica has joined the ISR with other records than its leader")
	}
	if !setAsideHolds(fs, dir, "orders-0", lostValue) {
		t.Error("the record of the lost history was not kept")
	}
	c.Verify()
}

// wantLostValueSetAside fails unless the third broker has lostValue in set-aside/, and in no live log.
func wantLostValueSetAside(c *harness.OrdersCluster, when string) {
	c.T.Helper()
	fs, dir := harness.DiskOf(c.Dirs[2]), c.Dirs[2]
	if live, kept := logHolds(fs, path.Join(dir, "later-0"), lostValue), setAsideHolds(fs, dir, "later-0", lostValue); live || !kept {
		c.T.Fatalf("%s, the lost topic's record is in a live log: %t; set aside: %t", when, live, kept)
	}
}

// snapshotWith returns a snapshot of a broker's disk that has the values. Their acknowledgement does not prove that,
// because one of three replicas may flush later.
func snapshotWith(c *harness.OrdersCluster, i int, values ...string) (mem *disk.Mem) {
	c.T.Helper()
	for _, value := range values {
		testenv.Eventually(c.T, fmt.Sprintf("broker %d has flushed %q", i+1, value), func() bool {
			mem = c.Snapshot(i)
			logs, _ := mem.ReadDir(c.Dirs[i]) // the commit log is one of them
			return slices.ContainsFunc(logs, func(e disk.Entry) bool { return logHolds(mem, path.Join(c.Dirs[i], e.Name), value) })
		})
	}
	return mem
}

// logHolds reports whether a file in a log's directory contains a text.
func logHolds(fs disk.FS, log, text string) bool {
	files, _ := fs.ReadDir(log) // a missing log holds nothing
	return slices.ContainsFunc(files, func(f disk.Entry) bool {
		content, err := disk.ReadFile(fs, path.Join(log, f.Name), 1<<30)
		return err == nil && bytes.Contains(content, []byte(text))
	})
}

// setAsideHolds is logHolds for the copies of a log that a data directory has set aside.
func setAsideHolds(fs disk.FS, dir, log, text string) bool {
	kept, _ := fs.ReadDir(path.Join(dir, "set-aside"))
	return slices.ContainsFunc(kept, func(e disk.Entry) bool {
		return strings.HasPrefix(e.Name, log+".") && logHolds(fs, path.Join(dir, "set-aside", e.Name), text)
	})
}

// crash is what a power cut before a file operation leaves.
type crash struct {
	before string
	disk   *disk.Mem
}

// recovered returns a copy of the disk on which the engine has recovered.
func (x crash) recovered(t *testing.T, dir string) disk.FS {
	t.Helper()
	fs := x.disk.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	e, err := engine.Open(t.Context(), engine.Options{Dir: dir, FS: fs, Logger: slog.New(slog.DiscardHandler), ReserveBytes: -1,
		CommitFileBytes: 1179648, CommitFiles: 2}) // as in small
	if err != nil {
		t.Fatalf("after a crash before %s: %v", x.before, err)
	}
	harness.Must(t, e.Close())
	return fs
}

// recordCrashes starts a broker on mem, and returns a crash for each operation that changed the disk meanwhile.
func recordCrashes(c *harness.OrdersCluster, i int, mem *disk.Mem) (all []crash) {
	var mu sync.Mutex
	rng, started := rand.New(rand.NewPCG(testenv.Seed(0), 0)), false
	c.Disks[i] = disk.Inject(mem, func(op disk.Op, name string) error {
		mu.Lock()
		defer mu.Unlock()
		switch op {
		case "read", "size", "readdir", "open", "free", "lock", "map":
		default:
			if !started {
				all = append(all, crash{string(op) + " " + name, mem.Crash(rng, []float64{0, 0.5, 1}[rng.IntN(3)])})
			}
		}
		return nil
	})
	c.Start(i)
	mu.Lock()
	defer mu.Unlock()
	c.Disks[i], started = nil, true
	return all
}
