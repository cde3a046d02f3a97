package operations

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// keepForever keeps the records of a released data directory. They are past their retention, and a broker would delete
// them within 30 s.
const keepForever = "log.retention.check.interval.ms=86400000"

// sumsOf checksums the records of topics, by partition. It skips compacted topics, which only guarantee the latest
// record of each key.
func sumsOf(t *testing.T, addr string, but ...string) map[string]string {
	t.Helper()
	ctx := harness.Context(t)
	adm := kadm.NewClient(harness.Client(t, addr))
	ends, err := adm.ListEndOffsets(ctx)
	starts, serr := adm.ListStartOffsets(ctx)
	if err != nil || serr != nil || ends.Error() != nil {
		t.Fatal(err, serr, ends.Error())
	}
	out, left, from := map[string]string{}, 0, map[string]map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		begin, _ := starts.Lookup(o.Topic, o.Partition)
		if strings.HasPrefix(o.Topic, "__") || strings.Contains(strings.Join(but, " "), o.Topic) || o.Offset == begin.Offset {
			return
		}
		if from[o.Topic] == nil {
			from[o.Topic] = map[int32]kgo.Offset{}
		}
		from[o.Topic][o.Partition] = kgo.NewOffset().At(begin.Offset)
		left++
	})
	c := harness.Client(t, addr, kgo.ConsumePartitions(from), kgo.KeepControlRecords())
	sums := map[string]uint64{}
	for left > 0 {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		f.EachRecord(func(r *kgo.Record) {
			at := fmt.Sprintf("%s-%d", r.Topic, r.Partition)
			h := fnv.New64a()
			fmt.Fprint(h, sums[at], r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers, r.ProducerID)
			sums[at] = h.Sum64()
			if end, _ := ends.Lookup(r.Topic, r.Partition); r.Offset == end.Offset-1 {
				out[at] = fmt.Sprintf("%d %x", end.Offset, sums[at])
				left--
			}
		})
	}
	return out
}

// A standalone broker with a released data directory grows into a cluster of three under load. It is then removed, and
// the other two have all the data.
func TestGrowth(t *testing.T) {
	t.Parallel()
	dir := harness.ReleasedDir(t, "0.1")
	members := child.NewCluster(freeport.Find(t, 6))
	first := harness.Start(t, dir, "listeners=PLAINTEXT://"+members[0].Client, keepForever)
	addr := first.Endpoint
	want := sumsOf(t, addr, "compacted", "going")
	if len(want) != 12 {
		t.Fatalf("the release has written to 12 partitions, and these have records: %v", want)
	}
	adm := kadm.NewClient(harness.Client(t, addr))
	if _, err := adm.CreateTopic(harness.Context(t), 3, 1, nil, "going"); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(harness.Within(t, harness.Forever))
	defer stop()
	var clients sync.WaitGroup
	sent := 0
	clients.Go(func() {
		c := harness.Client(t, addr, kgo.DefaultProduceTopic("going"), kgo.ProducerLinger(0))
		for ctx.Err() == nil {
			if err := c.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(sent))).FirstErr(); err != nil {
				t.Errorf("record %d: %v", sent, err)
				return
			}
			sent++
		}
	})
	seen := map[string]int{}
	var reading sync.WaitGroup
	done, finish := context.WithCancel(harness.Within(t, harness.Forever)) // the last record follows the expansion
	defer finish()
	reading.Go(func() {
		c := harness.Client(t, addr, kgo.ConsumeTopics("going"), kgo.ConsumerGroup("readers-of-going"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for done.Err() == nil {
			c.PollFetches(done).EachRecord(func(r *kgo.Record) {
				seen[string(r.Value)]++
				if string(r.Value) == "last" {
					finish()
				}
			})
		}
	})

	first.Stop()
	first = harness.Start(t, dir, append(members[0].Settings(), keepForever)...) // gains an inter-broker listener
	second := harness.Start(t, harness.MemDir(t), append(members[1].Settings(members[0].Peer), keepForever)...)
	harness.Start(t, harness.MemDir(t), append(members[2].Settings(members[0].Peer), keepForever)...)
	a := harness.Connect(t, addr)
	left := 0
	if _, err := a.SetReplicationFactor(harness.Context(t), 3,
		admin.ReassignOptions{Progress: func(now, _ int) { left = now }}); err != nil || left > 0 {
		t.Fatalf("%v; %d partitions were last out of sync", err, left)
	}
	if _, err := a.AlterSettings(harness.Context(t), admin.Resource{},
		map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2"}, nil, false); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all replicas are in sync, including internal topics", func() bool {
		o, err := a.Overview(harness.Context(t))
		return err == nil && len(o.Remarks) == 0 && o.Moving == 0
	})
	stop()
	clients.Wait()
	if err := harness.Client(t, addr).ProduceSync(harness.Context(t),
		&kgo.Record{Topic: "going", Value: []byte("last")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reading.Wait()
	for i := range sent {
		if seen[fmt.Sprint(i)] == 0 {
			t.Errorf("record %d of %d was acknowledged but not consumed", i, sent)
		}
	}

	first.Stop()
	if got := sumsOf(t, second.Endpoint, "compacted", "going"); !maps.Equal(got, want) {
		t.Errorf("the others have\n%v\nwant\n%v", got, want)
	}
}
