package durability

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A follower returns when its leader no longer has its next offset: one log was trimmed to the middle of a batch, and
// the other was mostly compacted away.
func TestReplicasAreByteIdentical(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	adm := kadm.NewClient(cl)
	some := func(s string) *string { return &s }
	settings := map[string]map[string]*string{
		"trimmed":   {"segment.bytes": some("5000")},
		"compacted": {"segment.bytes": some("5000"), "cleanup.policy": some("compact"), "min.cleanable.dirty.ratio": some("0.01")},
	}
	for topic, s := range settings {
		if _, err := adm.CreateTopic(ctx, 1, 3, s, topic); err != nil {
			t.Fatal(err)
		}
	}
	produce := func(topic string, from, to int) {
		t.Helper()
		for at := from; at < to; at += 10 {
			var batch []*kgo.Record
			for i := at; i < at+10; i++ {
				batch = append(batch,
					&kgo.Record{Topic: topic, Key: fmt.Append(nil, i%7), Value: fmt.Appendf(nil, "%d%s", i, strings.Repeat("x", 50))})
			}
			if err := cl.ProduceSync(ctx, batch...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for topic := range settings {
		produce(topic, 0, 50)
	}
	m, err := adm.Metadata(ctx, "trimmed", "compacted")
	if err != nil {
		t.Fatal(err)
	}
	lead := map[string]int32{}
	for topic, d := range m.Topics {
		lead[topic] = d.Partitions[0].Leader
	}
	stopped := 1 + slices.IndexFunc([]int32{1, 2, 3}, func(b int32) bool { return b != lead["trimmed"] && b != lead["compacted"] })
	c.Brokers[stopped-1].Stop()
	for topic := range settings {
		produce(topic, 50, 1000)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("trimmed", 0, 505, -1)
	if r, err := adm.DeleteRecords(ctx, offsets); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	for size := int64(1 << 20); size > 20_000; time.Sleep(20 * time.Millisecond) { // of 60,000 bytes
		dirs, err := adm.DescribeBrokerLogDirs(ctx, lead["compacted"], nil)
		if err != nil {
			t.Fatal(err)
		}
		p, _ := dirs.Lookup(c.Dirs[lead["compacted"]-1], "compacted", 0)
		size = p.Size
	}
	c.Start(stopped - 1)
	for topic, leader := range lead { // ask the leader: the returning broker's metadata may be stale
		for isr := 0; isr < 3; time.Sleep(20 * time.Millisecond) {
			r := kmsg.NewPtrMetadataRequest()
			r.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
			m, err := r.RequestWith(ctx, cl.Broker(int(leader)))
			if err != nil {
				t.Fatalf("the restarted broker did not rejoin the ISR: %v", err)
			}
			isr = len(m.Topics[0].Partitions[0].ISR)
		}
	}
	for _, b := range c.Brokers {
		b.Stop()
	}
	want, got := stored(t, c.Dirs[lead["trimmed"]-1], "trimmed-0"), stored(t, c.Dirs[stopped-1], "trimmed-0")
	if !bytes.Equal(got, want) || len(got) == 0 {
		t.Errorf("the follower has %d bytes, the leader %d", len(got), len(want))
	}
	want, got = stored(t, c.Dirs[lead["compacted"]-1], "compacted-0"), stored(t, c.Dirs[stopped-1], "compacted-0")
	if w, g := newest(t, want), newest(t, got); len(g) != 7 || !maps.Equal(g, w) || len(got) > 30_000 { // both keep compacting
		t.Errorf("the compacted follower has %d bytes and %v, the leader %d and %v", len(got), g, len(want), w)
	}
}

// newest returns the last record of each key.
func newest(t *testing.T, all []byte) map[string]string {
	t.Helper()
	last := map[string]string{}
	for len(all) > 0 {
		b, err := batch.First(all)
		if err == nil {
			err = b.Each(func(r batch.Record) bool {
				last[string(r.Key)] = fmt.Sprint(r.Offset, string(r.Value))
				return true
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		all = all[len(b):]
	}
	return last
}

// stored returns the bytes of a log in a stopped broker's data directory.
func stored(t *testing.T, dir, log string) (all []byte) {
	t.Helper()
	e, err := engine.Open(t.Context(), engine.Options{Dir: dir, FS: harness.DiskOf(dir), CommitFileBytes: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	}()
	l, err := e.OpenLog(log, engine.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for at, end := l.StartOffset(), l.FlushedEnd(); at < end; {
		s, err := l.Read(at, end, 1<<20)
		if err == nil {
			all, err = s.AppendTo(all)
		}
		if err != nil {
			t.Fatal(err)
		}
		at = s.Next()
		s.Release()
	}
	return all
}
