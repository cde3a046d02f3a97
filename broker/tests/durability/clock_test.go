package durability

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

const year = 365 * 24 * time.Hour

// startWithClock starts a broker whose clock can be skewed and which checks retention frequently.
func startWithClock(t *testing.T, dir string) (*harness.FaultInjector, *harness.Broker) {
	b, own := harness.NewFailpoints(t, harness.NoFault)
	br := harness.StartWith(t, broker.Options{Failpoints: own}, dir, "log.retention.check.interval.ms=10",
		"offsets.retention.check.interval.ms=10")
	b.Recv()
	return b, br
}

// Clock jumps of seconds to a year, forward and back, lose nothing: offsets stay in order, retention and offset expiry
// delete nothing recent, members stay in their group, and an open transaction commits. Records get the producer's
// timestamp or the broker's current time.
func TestClockJumps(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b, br := startWithClock(t, dir)
	br.CreateTopic("sent", "retention.ms=1800000", "message.timestamp.after.max.ms=9223372036854775807")
	br.CreateTopic("appended", "retention.ms=7200000", "message.timestamp.type=LogAppendTime")
	br.CreateTopic("aside", "message.timestamp.after.max.ms=9223372036854775807")
	ctx := harness.Context(t)
	adm := br.Admin()
	var simple kadm.Offsets
	simple.Add(kadm.Offset{Topic: "aside", Partition: 0, At: 7, LeaderEpoch: -1})
	if err := adm.CommitAllOffsets(ctx, "simple", simple); err != nil {
		t.Fatal(err)
	}
	var lost atomic.Int64
	out := func(context.Context, *kgo.Client, map[string][]int32) { lost.Add(1) }
	member := br.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("sent"), kgo.SessionTimeout(time.Minute),
		kgo.HeartbeatInterval(50*time.Millisecond),
		kgo.OnPartitionsLost(out), kgo.OnPartitionsRevoked(out), kgo.DisableAutoCommit())
	writer := br.Client(kgo.TransactionalID("t"), kgo.DefaultProduceTopic("aside"), kgo.TransactionTimeout(time.Minute))
	plain := br.Client(kgo.ConsumeTopics("sent", "appended"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))

	var want []time.Time // the broker's time at each append
	write := func(skew time.Duration) {
		t.Helper()
		for _, topic := range []string{"sent", "appended"} {
			r := kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%d ", len(want)), Timestamp: time.Now()}
			if err := plain.ProduceSync(ctx, &r).FirstErr(); err != nil || r.Offset != int64(len(want)) {
				t.Fatalf("%s, %v ahead: offset %d, want %d; %v", topic, skew, r.Offset, len(want), err)
			}
		}
		want = append(want, time.Now().Add(skew))
	}
	write(0)
	if member.PollFetches(ctx).NumRecords() == 0 {
		t.Fatal("the member reads nothing")
	}
	skews := []time.Duration{3 * time.Second, -3 * time.Second, 50 * time.Minute, 3 * time.Hour, -3 * time.Hour, year, -year}
	for _, skew := range skews {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := writer.ProduceSync(ctx, &kgo.Record{Value: []byte("in")}).FirstErr(); err != nil {
			t.Fatalf("before the clock is %v ahead: %v", skew, err)
		}
		b.Skew(skew)
		for range 3 {
			write(skew)
		}
		if err := writer.ProduceSync(ctx, &kgo.Record{Value: []byte("in")}).FirstErr(); err != nil {
			t.Errorf("with the clock %v ahead, in a transaction: %v", skew, err)
		}
		if err := writer.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Errorf("with the clock %v ahead the transaction does not commit: %v", skew, err)
		}
		b.Skew(skew) // wait for another retention check
		b.Skew(0)
		write(0)
		offsets, err := adm.FetchOffsets(ctx, "simple")
		if o, ok := offsets.Lookup("aside", 0); err != nil || !ok || o.At != 7 {
			t.Errorf("after the clock was %v ahead: committed offsets are %+v, %v", skew, o, err)
		}
	}
	br.WantLog("the wall clock has jumped")
	br.WantLog("retention follows the wall clock again")
	if n := lost.Load(); n > 0 {
		t.Errorf("the member lost its partitions %d times", n)
	}
	if got := harness.ReadAll(t, br, "aside", kgo.ReadCommitted()); len(got) != 2*len(skews) {
		t.Errorf("%d records are committed, want %d", len(got), 2*len(skews))
	}

	seen := map[string]int{}
	for seen["sent"] < len(want) || seen["appended"] < len(want) {
		f := plain.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%v of %d records: %v", seen, len(want), err)
		}
		f.EachRecord(func(r *kgo.Record) {
			i := seen[r.Topic]
			seen[r.Topic]++
			if r.Offset != int64(i) || !strings.HasPrefix(string(r.Value), fmt.Sprint(i, " ")) {
				t.Errorf("%s: record %d is at %d: %.10s", r.Topic, i, r.Offset, r.Value)
				return
			}
			at := want[i]
			if r.Topic == "sent" && i > 0 && time.Since(r.Timestamp) > 2*time.Minute ||
				r.Topic == "appended" && at.Sub(r.Timestamp).Abs() > time.Minute {
				t.Errorf("%s: record %d has the time %v, when the clock said %v", r.Topic, i, r.Timestamp, at)
			}
		})
	}
	// A timestamp lookup finds the first record that is not older, even if timestamps are out of order.
	for _, ago := range []time.Duration{2 * year, 4 * time.Hour, time.Hour, -time.Hour, -4 * time.Hour, -2 * year} {
		at := time.Now().Add(-ago)
		first := int64(slices.IndexFunc(want, func(w time.Time) bool { return !w.Before(at) }))
		if first < 0 {
			first = int64(len(want))
		}
		if got, err := adm.ListOffsetsAfterMilli(ctx, at.UnixMilli(), "appended"); err != nil {
			t.Error(err)
		} else if o, _ := got.Lookup("appended", 0); o.Offset != first {
			t.Errorf("the first record of the time %v is at %d, want %d", at, o.Offset, first)
		}
	}
}

// As in Kafka, records too far in the future are rejected until the clock is right. A start with the clock behind,
// and its correction, delete nothing.
func TestClockIsBehindAProducer(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b, br := startWithClock(t, dir)
	br.CreateTopic("t")
	br.CreateTopic("appended", "message.timestamp.type=LogAppendTime")
	c := br.Client()
	produce := func() error {
		return c.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr()
	}
	b.Skew(-50 * time.Minute)
	if err := produce(); err != nil {
		t.Errorf("within the hour: %v", err)
	}
	b.Skew(-2 * time.Hour)
	if err := produce(); err != kerr.InvalidTimestamp {
		t.Errorf("%v, want INVALID_TIMESTAMP", err)
	}
	b.Skew(0)
	if err := produce(); err != nil {
		t.Error(err)
	}
	br.Stop()
	b, own := harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=-%s", year))
	br = harness.StartWith(t, broker.Options{Failpoints: own}, dir, "log.retention.check.interval.ms=10",
		"offsets.retention.check.interval.ms=10")
	b.Recv()
	var committed kadm.Offsets
	committed.Add(kadm.Offset{Topic: "t", Partition: 0, At: 1, LeaderEpoch: -1})
	harness.Must(t, br.Admin().CommitAllOffsets(harness.Context(t), "g", committed))
	harness.Must(t, br.Client().ProduceSync(harness.Context(t), &kgo.Record{Topic: "appended"}).FirstErr())
	b.Skew(-year)
	if got := harness.ReadAll(t, br, "t", kgo.ReadUncommitted()); len(got) != 2 {
		t.Errorf("%d records after a start with the clock a year behind, want 2", len(got))
	}
	b.Skew(0)
	if got := harness.ReadAll(t, br, "t", kgo.ReadUncommitted()); len(got) != 2 {
		t.Errorf("%d records after the clock was corrected, want 2", len(got))
	}
	if got := harness.ReadAll(t, br, "appended", kgo.ReadUncommitted()); len(got) != 1 {
		t.Errorf("after the correction, %d records are left that the broker had stamped a year ago, want 1", len(got))
	}
	offsets, err := br.Admin().FetchOffsets(harness.Context(t), "g")
	if o, ok := offsets.Lookup("t", 0); err != nil || !ok || o.At != 1 {
		t.Errorf("after the correction, the offsets that were committed before it are %+v, %v", offsets, err)
	}
}

// A standalone broker that starts a year ahead, twice, keeps its records, its bucket's objects and its groups' offsets.
func TestStandaloneStartWithTheClockAhead(t *testing.T) {
	t.Parallel()
	dir, store, ctx := harness.MemDir(t), harness.FaultyDir(t), harness.Context(t)
	tiered := harness.StartTiered(t, dir, store, "remote.backup.interval.ms=10")
	tiered.RemoteTopic("t", 10)
	var committed kadm.Offsets
	committed.Add(kadm.Offset{Topic: "t", Partition: 0, At: 7, LeaderEpoch: -1})
	harness.Must(t, tiered.Adm.CommitAllOffsets(ctx, "g", committed))
	first := harness.AwaitBackup(t, store, map[string]int64{"t": 10}).ID
	testenv.Eventually(t, "another backup follows, because the last one never expires", func() bool {
		return harness.AwaitBackup(t, store, nil).ID != first
	})
	tiered.Stop()
	for run := range 2 {
		faults, own := harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
		b := harness.StartOverridden(t, override.Parts{Bucket: store}, broker.Options{Failpoints: own}, dir,
			append(slices.Clone(harness.EagerTiering), "log.retention.ms=604800000", "remote.backup.interval.ms=10",
				"offsets.retention.check.interval.ms=10")...)
		faults.Recv()
		b.WantLog("the wall clock is far ahead of the last run")
		end := 20 + 10*run
		harness.ProduceNumbered(t, b.Client(harness.ManualPartitions), "t", 0, end-10, end)
		raw := harness.Dial(t, b.Endpoint)
		raw.AwaitOffset("t", 0, harness.EarliestLocal, int64(end)) // so retention has run in both tiers
		if start := raw.OffsetAt("t", 0, harness.EarliestOffset); start != 0 {
			t.Fatalf("the records below offset %d have expired, although the retention time is a week", start)
		}
		if at := harness.AwaitBackup(t, store, map[string]int64{"t": int64(end)}).ID.At(); time.Until(at) < year/2 {
			t.Errorf("a backup is dated %v, and would be misdated after real downtime", at)
		}
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 0, end)
		offsets, err := b.Admin().FetchOffsets(ctx, "g")
		if o, ok := offsets.Lookup("t", 0); err != nil || !ok || o.At != 7 {
			t.Errorf("committed offsets are %+v, %v", o, err)
		}
		if _, err := backup.Read(ctx, store, first); err != nil {
			t.Errorf("the backup of the first run: %v", err)
		}
		b.Stop()
	}
}

// Brokers that share a wrong clock do not confirm it for each other.
func TestClusterStartWithAllClocksAhead(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3}, "log.retention.check.interval.ms=10")
	c.Write()
	c.ReplaceDisks(nil, nil, nil)
	var faults [3]*harness.FaultInjector
	for i := range faults {
		faults[i], c.Failpoints[i] = harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
	}
	c.StartAll()
	c.AwaitISR(3)
	for _, f := range faults {
		f.Recv()
		f.Skew(year) // waits for a retention check
	}
	c.Verify()
}

// A broker that returns after a week does not wait a day to count it, because the others have kept running.
func TestPeersConfirmDowntime(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "log.retention.check.interval.ms=10")
	c.Brokers[0].Stop()
	fs := harness.DiskOf(c.Dirs[0])
	_ = fs.Remove(c.Dirs[0] + "/checkpoint.clock") // a short run writes none
	f, err := fs.Open(c.Dirs[0] + "/checkpoint")
	harness.Must(t, err)
	harness.Must(t, errors.Join(disk.SetModified(f, time.Now().AddDate(0, 0, -7)), f.Close()))
	c.Start(0)
	c.Brokers[0].WantLog("the wall clock is far ahead of the last run")
	c.Brokers[0].WantLog("retention follows the wall clock again")
}

// A new machine whose clock is a year behind has no earlier time of its own. It stamps even its first record by the others'
// time, whether it bootstraps the cluster or joins it, and also after a restart in which no majority can agree.
func TestNewBrokerWithTheClockBehind(t *testing.T) {
	t.Parallel()
	for slow, name := range []string{"bootstraps", "joins"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, harness.MemDir, "log.message.timestamp.type=LogAppendTime", "broker.session.timeout.ms=6000")
			setClockBack := func() {
				_, c.Failpoints[slow] = harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=-%s", year))
			}
			wantTrueTime := func(offset int64) {
				t.Helper()
				cl := c.Brokers[slow].Client(kgo.DefaultProduceTopic("t"))
				defer cl.Close()
				harness.Must(t, cl.ProduceSync(harness.Context(t), kgo.StringRecord("x")).FirstErr())
				newest, err := kadm.NewClient(cl).ListMaxTimestampOffsets(harness.Context(t), "t")
				harness.Must(t, err)
				if got := newest["t"][0]; got.Offset != offset || time.Since(time.UnixMilli(got.Timestamp)) > time.Hour {
					t.Errorf("offset %d does not have the true time; the newest record is %+v", offset, got)
				}
			}
			setClockBack()
			c.StartAll()
			harness.CreateReplicated(t, c.Brokers[slow].Admin(), 1, "t")
			harness.Reassign(t, c.Brokers[slow].Admin(), "t", int32(slow+1))
			wantTrueTime(0)

			// It also validates a producer's timestamp by the others' time.
			_, err := c.Brokers[slow].Admin().CreateTopic(harness.Context(t), 1, 1, map[string]*string{"message.timestamp.type": new("CreateTime")}, "sent")
			harness.Must(t, err)
			harness.Reassign(t, c.Brokers[slow].Admin(), "sent", int32(slow+1))
			harness.Must(t, c.Brokers[slow].Client().ProduceSync(harness.Context(t), &kgo.Record{Topic: "sent"}).FirstErr())

			harness.AwaitController(t, c.Client())
			for _, b := range c.Brokers {
				b.Stop()
			}
			setClockBack()
			c.Start(0, 1)
			wantTrueTime(1)
		})
	}
}

// Whatever the broker writes has its clock's time, which in a cluster is the majority's.
func TestOneClockDatesEverything(t *testing.T) {
	t.Parallel()
	faults, own := harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=-%s", year))
	b := harness.StartWith(t, broker.Options{Failpoints: own}, harness.MemDir(t), "log.message.timestamp.type=LogAppendTime",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	faults.Recv()
	ctx := harness.Context(t)
	b.CreateTopic("out")
	b.CreateTopic("dlq.jobs", "errors.deadletterqueue.group.enable=true", "message.timestamp.type=CreateTime")
	harness.ConfigureShareGroup(t, b.Client(), "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	worker := harness.JoinShareGroup(b, "workers", "job")
	worker.Fetch(1, "- - - [{0 0 1}]")
	worker.Fetch(0, "- - - []", harness.Acknowledgement(0, wire.AcknowledgeReject))
	writer := b.Client(kgo.TransactionalID("t"), kgo.DefaultProduceTopic("out"))
	harness.Must(t, errors.Join(writer.BeginTransaction(), writer.ProduceSync(ctx, &kgo.Record{}).FirstErr(), writer.EndTransaction(ctx, kgo.TryCommit)))
	var committed kadm.Offsets
	committed.Add(kadm.Offset{Topic: "out", At: 1, LeaderEpoch: -1})
	harness.Must(t, b.Admin().CommitAllOffsets(ctx, "g", committed))

	missing := map[string]int{"out": 2, "dlq.jobs": 1, "__consumer_offsets": 2, "__transaction_state": 2} // out has a marker
	reader := b.Client(kgo.ConsumeTopics(slices.Collect(maps.Keys(missing))...), kgo.KeepControlRecords())
	for slices.Max(slices.Collect(maps.Values(missing))) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v records are missing: %v", missing, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			missing[r.Topic]--
			if (time.Since(r.Timestamp) - year).Abs() > time.Hour {
				t.Errorf("offset %d of %s is dated %v", r.Offset, r.Topic, r.Timestamp)
			}
		})
	}
}

func confirmTime(t *testing.T, b *harness.Broker, ahead time.Duration) error {
	a, err := admin.Connect(admin.Options{Brokers: []string{b.Address("PLAINTEXT").String()}})
	harness.Must(t, err)
	defer a.Close()
	_, err = a.ConfirmTime(harness.Context(t), time.Now().Add(ahead))
	return err
}

// An operator ends the wait after downtime, as far as the operator's clock confirms it.
func TestConfirmTime(t *testing.T) {
	t.Parallel()
	faults, b := startWithClock(t, harness.MemDir(t))
	b.CreateTopic("t", "retention.ms=3600000")
	harness.Must(t, b.Client().ProduceSync(harness.Context(t), &kgo.Record{Topic: "t"}).FirstErr())
	if err := confirmTime(t, b, 2*year); err == nil || !strings.Contains(err.Error(), "ahead of the broker's time") {
		t.Fatalf("confirming a time in the future: %v", err)
	}
	faults.Skew(year)
	harness.Must(t, confirmTime(t, b, 0))
	faults.Skew(year) // waits for a retention check
	raw := harness.Dial(t, b.Endpoint)
	if raw.OffsetAt("t", 0, harness.EarliestOffset) != 0 {
		t.Fatal("the record has expired by a time that was not confirmed")
	}
	harness.Must(t, confirmTime(t, b, year))
	raw.AwaitOffset("t", 0, harness.EarliestOffset, 1)
}

// A confirmed time reaches a broker that was down, and leaves no setting, which would make an older release refuse all changes.
func TestConfirmTimeInCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartOrders(t, []int32{1, 2, 3}, "log.retention.check.interval.ms=10")
	c.ReplaceDisks(nil, nil, nil)
	for i := range c.Brokers {
		_, c.Failpoints[i] = harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
	}
	c.StartAll()
	c.Brokers[2].Stop()
	harness.Must(t, confirmTime(t, c.Brokers[0], year))
	_, c.Failpoints[2] = harness.NewFailpoints(t, fmt.Sprintf("delay=0s full=false skew=%s", year))
	c.Start(2)
	for _, b := range c.Brokers {
		b.WantLog("retention follows the wall clock again")
	}
	defaults, err := c.Brokers[2].Admin().DescribeBrokerConfigs(harness.Context(t))
	harness.Must(t, err)
	if slices.ContainsFunc(defaults[0].Configs, func(c kadm.Config) bool { return c.Key == "clock.confirmed.ms" }) {
		t.Errorf("the cluster-wide settings are %+v", defaults[0].Configs)
	}
}
