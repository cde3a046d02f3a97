package broker_test

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// lostValue is acknowledged in the topic "later", which only the third broker's snapshot has.
const lostValue = "a record of the lost history"

// startDiverged restores three machines from snapshots taken at different times, and starts the two older ones. The third
// has a topic that their quorum lacks. Its creation is the last metadata entry, so no stored commit index covers it.
func startDiverged(t *testing.T) *orders {
	c := startOrders(t, []int32{1, 2, 3})
	c.write()
	first, second := c.snapshot(0), c.snapshot(1)
	createReplicated(t, c.brokers[2].admin(), 1, "later")
	cl := c.client(kgo.DefaultProduceTopic("later"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(t, cl.ProduceSync(within(t, testTimeout), kgo.StringRecord(lostValue)).FirstErr())
	cl.Close()
	c.replaceDisks(first, second, c.snapshot(2))
	c.startSome(0, 1)
	return c
}

// TestDivergedMemberRejoins also records what a power cut would leave at each file operation of the rejoin. Recovery must
// keep the records on each of those disks. The broker then starts on some of them, which takes a session timeout each; with
// -broker.cuts=-1, on all. By then a new topic has the lost one's name.
func TestDivergedMemberRejoins(t *testing.T) {
	t.Parallel()
	c := startDiverged(t)
	dir := c.dirs[2]
	mem := diskOf(dir).(*disk.Mem)
	must(t, mem.Remove(path.Join(dir, "member"))) // as after an upgrade; the rejoin must write it first
	must(t, mem.SyncDir(dir))
	crashes := c.recordCrashes(2, mem)
	c.wantLostValueSetAside("without a crash")
	c.brokers[2].wantLog("committed entries that the quorum")
	c.await(3)
	c.verify()

	for _, x := range crashes {
		fs := x.recovered(t, dir)
		for log, value := range map[string]string{"orders-0": c.acked[len(c.acked)-1], "later-0": lostValue} {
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
	createReplicated(t, c.brokers[0].admin(), 1, "later")
	for n, x := range crashes {
		if n == replaced || n == kept || *cuts < 0 || n > 0 && n%testenv.Size(len(crashes), 15) == 0 {
			c.brokers[2].stop()
			memDisks.Store(dir, x.disk)
			c.start(2)
			c.wantLostValueSetAside("after a crash before " + x.before)
		}
	}
	c.await(3)
	c.verify()
}

// Both histories give the same leader epoch and offset to different records. Epochs cannot reveal that, so the diverged
// replica must not join the ISR as it is.
func TestDivergedReplicaStartsOver(t *testing.T) {
	t.Parallel()
	c := startOrders(t, []int32{1, 2, 3})
	c.write()
	const epoch = 6 // above those that a restart of all brokers takes
	writeInEpoch := func(value string) {
		cl := c.client(kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer cl.Close()
		adm := kadm.NewClient(cl)
		testenv.Eventually(t, "the leader epoch is reached", func() bool {
			m, err := adm.Metadata(within(t, testTimeout), "orders")
			at := m.Topics["orders"].Partitions[0]
			if err != nil || at.Leader < 0 || at.LeaderEpoch >= epoch {
				return err == nil && at.Leader > 0
			}
			var req kadm.AlterPartitionAssignmentsReq
			req.Assign("orders", 0, map[bool][]int32{true: {2, 1, 3}, false: {1, 2, 3}}[at.Leader == 1])
			_, _ = adm.AlterPartitionAssignments(within(t, testTimeout), req) // repeated until it works
			_, _ = adm.ElectLeaders(within(t, testTimeout), kadm.ElectPreferredReplica, nil)
			return false
		})
		must(t, cl.ProduceSync(within(t, testTimeout), kgo.StringRecord(value)).FirstErr())
	}
	first, second := c.snapshot(0), c.snapshot(1)
	writeInEpoch(lostValue)
	c.replaceDisks(first, second, c.snapshot(2))
	c.startSome(0, 1)
	c.await(2)
	const value = "a record of the quorum's history"
	writeInEpoch(value)
	c.acked = append(c.acked, value)

	c.start(2)
	c.await(3)
	c.brokers[2].stop()
	fs, dir := diskOf(c.dirs[2]), c.dirs[2]
	if log := path.Join(dir, "orders-0"); logHolds(fs, log, lostValue) || !logHolds(fs, log, value) {
		t.Error("the replica has joined the ISR with other records than its leader")
	}
	if !setAsideHolds(fs, dir, "orders-0", lostValue) {
		t.Error("the record of the lost history was not kept")
	}
	c.verify()
}

// wantLostValueSetAside fails unless the third broker has lostValue in set-aside/, and in no live log.
func (c *orders) wantLostValueSetAside(when string) {
	c.t.Helper()
	fs, dir := diskOf(c.dirs[2]), c.dirs[2]
	if live, kept := logHolds(fs, path.Join(dir, "later-0"), lostValue), setAsideHolds(fs, dir, "later-0", lostValue); live || !kept {
		c.t.Fatalf("%s, the lost topic's record is in a live log: %t; set aside: %t", when, live, kept)
	}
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
	must(t, e.Close())
	return fs
}

// recordCrashes starts a broker on mem, and returns a crash for each operation that changed the disk meanwhile.
func (c *orders) recordCrashes(i int, mem *disk.Mem) (all []crash) {
	var mu sync.Mutex
	rng, started := rand.New(rand.NewPCG(testenv.Seed(0), 0)), false
	c.disks[i] = disk.Inject(mem, func(op disk.Op, name string) error {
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
	c.start(i)
	mu.Lock()
	defer mu.Unlock()
	c.disks[i], started = nil, true
	return all
}
