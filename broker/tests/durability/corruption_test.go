package durability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// segmentedTopic is the topic "orders", with one partition of several segments on three brokers.
type segmentedTopic struct {
	t       *testing.T
	c       *harness.Cluster
	adm     *kadm.Client
	records []*kgo.Record
}

func newSegmentedTopic(t *testing.T) *segmentedTopic {
	c := harness.StartCluster(t, "leader.imbalance.check.interval.seconds=1",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(10_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	o, ctx := &segmentedTopic{t: t, c: c, adm: kadm.NewClient(cl)}, harness.Context(t)
	if _, err := o.adm.CreateTopic(ctx, 1, 3, map[string]*string{"segment.bytes": new("100000")}, "orders"); err != nil {
		t.Fatal(err)
	}
	for n := range 400 {
		o.records = append(o.records, kgo.StringRecord(fmt.Sprintf("%04d%s", n, strings.Repeat("x", 1000))))
	}
	if err := cl.ProduceSync(ctx, o.records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	// A replica that stops earlier writes no state snapshot, and then cannot open a corrupt segment to patch it.
	for i := range c.Brokers {
		testenv.Eventually(t, "each replica knows the high watermark", func() bool { return highWatermarkOn(c, i) == 400 })
	}
	return o
}

func (o *segmentedTopic) partition() kadm.PartitionDetail {
	m, err := o.adm.Metadata(harness.Context(o.t), "orders")
	if err != nil {
		o.t.Fatal(err)
	}
	return m.Topics["orders"].Partitions[0]
}

// flip flips a bit in one of a broker's segments, or in the last.
func (o *segmentedTopic) flip(broker, segment, at int) {
	files := harness.LogFiles(o.t, o.c.Dirs[broker], "orders-0", ".log")
	harness.FlipBit(o.t, harness.DiskOf(o.c.Dirs[broker]), files[min(segment, len(files)-1)], at)
}

// read consumes all records, which must be unchanged.
func (o *segmentedTopic) read() {
	o.t.Helper()
	reader, ctx := o.c.Client(kgo.ConsumeTopics("orders")), harness.Context(o.t)
	defer reader.Close()
	for n := 0; n < len(o.records); {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if string(r.Value) != string(o.records[n].Value) {
				o.t.Fatalf("record %d is %.20s…", n, r.Value)
			}
			n++
		})
		if ctx.Err() != nil {
			o.t.Fatalf("%d records are read", n)
		}
	}
}

func (o *segmentedTopic) logged(broker int, text string) bool {
	return strings.Contains(o.c.Brokers[broker].Logs.String(), text)
}

const (
	patchedLine  = "repaired corrupt records"
	replacedLine = "it is corrupt; it is replicated again"
)

// A corrupt range is patched, and only a log that does not open is replaced. Consumers notice neither.
func TestCorruptReplicaIsRepaired(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		damage      func(o *segmentedTopic, broker int)
		want, never string
	}{
		"a sealed segment":    {func(o *segmentedTopic, i int) { o.flip(i, 0, 50_000) }, patchedLine, replacedLine},
		"the active segment":  {func(o *segmentedTopic, i int) { o.flip(i, 100, 500) }, patchedLine, replacedLine},
		"a missing directory": {func(o *segmentedTopic, i int) { harness.RemoveLog(o.t, o.c.Dirs[i], "orders-0") }, replacedLine, patchedLine},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newSegmentedTopic(t)
			i := int(o.partition().Replicas[0]) - 1
			o.c.Brokers[i].Stop()
			x.damage(o, i)
			o.c.Start(i)
			leads := func() bool { p := o.partition(); return int(p.Leader) == i+1 && len(p.ISR) == 3 }
			testenv.Eventually(t, "the broker leads again", leads)
			testenv.Eventually(t, "the replica is repaired", func() bool { // the client may try the previous leader first
				o.read()
				return o.logged(i, x.want)
			})
			testenv.Eventually(t, "the broker leads again", leads)
			found := strings.Count(o.c.Brokers[i].Logs.String(), "level=ERROR")
			o.read()
			if again := strings.Count(o.c.Brokers[i].Logs.String(), "level=ERROR"); again != found || o.logged(i, x.never) {
				t.Errorf("records are still corrupt, or the broker logged %q", x.never)
			}
		})
	}
}

// The leader's verification is no reason to delete a corrupt log: its disk may fail before the replacement is complete.
func TestCorruptLogIsKeptUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	o := newSegmentedTopic(t)
	i := int(o.partition().Replicas[1]) - 1
	o.c.Brokers[i].Stop()
	files := harness.LogFiles(t, o.c.Dirs[i], "orders-0", ".log")
	if err := harness.DiskOf(o.c.Dirs[i]).Remove(files[len(files)-1]); err != nil {
		t.Fatal(err)
	}
	o.c.Start(i)
	testenv.Eventually(t, "the replica is replaced", func() bool { return o.logged(i, replacedLine) })
	if !o.logged(i, "set replica aside") {
		t.Fatal("the corrupt log was not set aside")
	}
	testenv.Eventually(t, "the old copy is deleted", func() bool { return o.logged(i, "deleting the old copy of a log") })
	if got := highWatermarkOn(o.c, i); got != 400 {
		t.Errorf("the old copy is deleted when its replacement has %v records", got)
	}
}

// Each replica is corrupt at the start of another segment, which opening the log notices.
func TestThreeCorruptReplicasBecomeIntact(t *testing.T) {
	t.Parallel()
	o := newSegmentedTopic(t)
	testenv.Eventually(t, "the segments are sealed", func() bool {
		return !slices.ContainsFunc(o.c.Dirs[:], func(dir string) bool { return len(harness.LogFiles(t, dir, "orders-0", ".seal")) < 3 })
	})
	for i := range 3 {
		o.c.Brokers[i].Stop()
	}
	for i := range 3 {
		o.flip(i, i, 1000)
	}
	o.c.StartAll()
	o.read()
	for i := range 3 {
		testenv.Eventually(t, "the replica is repaired", func() bool { return o.logged(i, patchedLine) })
		if o.logged(i, replacedLine) {
			t.Errorf("broker %d has emptied its replica", i+1)
		}
	}
}

// All replicas are corrupt in the same batch, so no repair helps. None is removed until those records are deleted.
func TestReassignmentWaitsForAnIntactReplica(t *testing.T) {
	t.Parallel()
	o, ctx := newSegmentedTopic(t), harness.Context(t)
	testenv.Eventually(t, "the segments are sealed", func() bool {
		return !slices.ContainsFunc(o.c.Dirs[:], func(dir string) bool { return len(harness.LogFiles(t, dir, "orders-0", ".seal")) < 3 })
	})
	for i := range 3 {
		o.c.Brokers[i].Stop()
		o.flip(i, 0, 1000)
	}
	o.c.StartAll()
	testenv.Eventually(t, "the controller knows that broker 1 is corrupt", func() bool {
		const line = `until a new one is intact" broker=1`
		return len(o.partition().ISR) == 3 && (o.logged(0, line) || o.logged(1, line) || o.logged(2, line))
	})
	var shrink kadm.AlterPartitionAssignmentsReq
	shrink.Assign("orders", 0, []int32{1})
	if moves, err := o.adm.AlterPartitionAssignments(ctx, shrink); err != nil || moves.Error() != nil {
		t.Fatal(moves, err)
	}
	var all kadm.Offsets
	all.AddOffset("orders", 0, int64(len(o.records)), -1)
	if running, err := o.adm.ListPartitionReassignments(ctx, all.TopicsSet()); err != nil || len(running.Sorted()) != 1 {
		t.Fatalf("the reassignment does not wait: %v, %v", running, err)
	}
	testenv.Eventually(t, "the reassignment completes", func() bool {
		_, _ = o.adm.DeleteRecords(ctx, all) // the next round repeats it
		return len(o.partition().Replicas) == 1
	})
}

func TestStandaloneBrokerRepairsFromTheBucket(t *testing.T) {
	t.Parallel()
	const keepLocal = "log.local.retention.ms=-2"
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), keepLocal)
	harness.CreateTopic(t, b.Adm, "t", 1)
	harness.ProduceNumbered(t, b.Producer, "t", 0, 0, 100)
	b.Raw.AwaitOffset("t", 0, harness.LatestTiered, 99)
	b.Stop()
	harness.FlipBit(t, harness.DiskOf(b.Dir), harness.LogFiles(t, b.Dir, "t-0", ".log")[0], 65)
	b = harness.StartTiered(t, b.Dir, b.Store, keepLocal)
	testenv.Eventually(t, "the records are served again", func() bool { return b.Raw.FetchCode("t", 0) == wire.CodeNone })
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 0, 100)
	if !strings.Contains(b.Logs.String(), patchedLine) {
		t.Error("nothing was repaired")
	}
}
