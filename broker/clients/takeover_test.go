//go:build clients

package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/mirrortest"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// consumedRecord is a record as a consumer sees it.
type consumedRecord struct {
	Offset     int64
	Key, Value string // a tombstone's value is <nil>
	Headers    []string
	Time       int64
}

// readAll reads the topics from start to end, by topic and partition, including aborted records unless committed is
// set. If a partition's last record was compacted away, it stops after an idle timeout.
func readAll(ctx context.Context, t *testing.T, p *peer, committed bool, topics ...string) map[string][]consumedRecord {
	t.Helper()
	level := kgo.ReadUncommitted()
	if committed {
		level = kgo.ReadCommitted()
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(p.addr), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(level),
		kgo.FetchMaxWait(200*time.Millisecond), kgo.KeepControlRecords())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	adm, left := kadm.NewClient(c), map[string]int64{} // end offsets of the partitions not yet fully read
	starts, err := adm.ListStartOffsets(ctx, topics...)
	ends, err2 := adm.ListEndOffsets(ctx, topics...)
	if err := errors.Join(err, err2, starts.Error(), ends.Error()); err != nil {
		t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) {
		if start, _ := starts.Lookup(o.Topic, o.Partition); start.Offset < o.Offset {
			left[fmt.Sprint(o.Topic, "-", o.Partition)] = o.Offset
		}
	})
	out := map[string][]consumedRecord{}
	quiet, stop := context.WithCancel(ctx)
	defer stop()
	timer := time.AfterFunc(30*time.Second, stop)
	defer timer.Stop()
	for len(left) > 0 && quiet.Err() == nil {
		c.PollFetches(quiet).EachRecord(func(r *kgo.Record) {
			timer.Reset(30 * time.Second)
			at := fmt.Sprint(r.Topic, "-", r.Partition)
			if r.Offset+1 >= left[at] {
				delete(left, at)
			}
			if r.Attrs.IsControl() {
				return
			}
			one := consumedRecord{r.Offset, string(r.Key), string(r.Value), nil, r.Timestamp.UnixMilli()}
			if r.Value == nil {
				one.Value = "<nil>"
			}
			for _, h := range r.Headers {
				one.Headers = append(one.Headers, h.Key+"="+string(h.Value))
			}
			out[at] = append(out[at], one)
		})
	}
	return out
}

// topicSpec describes a realistic topic.
type topicSpec struct {
	name          string
	partitions    int32
	settings      []string // key, value, …
	records       int
	size          int // padding bytes per value
	opts          []kgo.Opt
	trim          int64 // leading records to delete
	transactional bool
}

// topicSpecs returns 20 topics with 200,000 records in total.
func topicSpecs() []topicSpec {
	zipped := func(c kgo.CompressionCodec) []kgo.Opt { return []kgo.Opt{kgo.ProducerBatchCompression(c)} }
	all := []topicSpec{
		{name: "orders", partitions: 5, settings: []string{"retention.ms", "-1"}, records: 60_000},
		{name: "payments", partitions: 3, settings: []string{"max.message.bytes", "2000000", "min.insync.replicas", "1"}, records: 20_000},
		{name: "clicks.v1", partitions: 12, settings: []string{"retention.bytes", "1000000000"}, records: 30_000,
			opts: zipped(kgo.Lz4Compression())},
		{name: "plain", partitions: 1, records: 10_000, opts: zipped(kgo.NoCompression())},
		{name: "gzipped", partitions: 1, records: 5_000, opts: zipped(kgo.GzipCompression())},
		{name: "snappy_one", partitions: 2, records: 5_000, opts: zipped(kgo.SnappyCompression())},
		{name: "zstd", partitions: 2, settings: []string{"compression.type", "zstd"}, records: 5_000, opts: zipped(kgo.ZstdCompression())},
		{name: "table", partitions: 1, settings: []string{"cleanup.policy", "compact", "segment.bytes", "1048576",
			"min.cleanable.dirty.ratio", "0.01"}, records: 20_000, size: 100},
		{name: "both", partitions: 2, settings: []string{"cleanup.policy", "compact,delete", "min.compaction.lag.ms",
			"60000"}, records: 5_000},
		{name: "small-segments", partitions: 1, settings: []string{"segment.bytes", "1048576"}, records: 10_000,
			size: 1_000, opts: zipped(kgo.NoCompression())},
		{name: "stamped", partitions: 2, settings: []string{"message.timestamp.type", "LogAppendTime"}, records: 5_000},
		{name: "large", partitions: 1, settings: []string{"max.message.bytes", "5000000"}, records: 20, size: 700_000},
		{name: "trimmed", partitions: 1, records: 5_000, trim: 3_333},
		{name: "trimmed-whole", partitions: 1, records: 1_000, trim: 1_000},
		{name: "singles", partitions: 1, records: 980, opts: []kgo.Opt{kgo.ProducerLinger(0), kgo.MaxBufferedRecords(1)}},
		{name: "not-idempotent", partitions: 2, records: 5_000,
			opts: []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())}},
		{name: "moved", partitions: 2, records: 6_000, transactional: true},
		{name: "moved-compacted", partitions: 1, settings: []string{"cleanup.policy", "compact"}, records: 3_000, transactional: true},
		{name: "one", partitions: 1, records: 4_000},
		{name: "empty", partitions: 4},
	}
	return all
}

// fill produces n records with repeating keys and some tombstones.
func (k topicSpec) fill(ctx context.Context, t *testing.T, p *peer, n int) {
	t.Helper()
	opts := append([]kgo.Opt{kgo.SeedBrokers(p.addr), kgo.DefaultProduceTopic(k.name),
		kgo.ProducerBatchMaxBytes(min(int32(64<<10+2*k.size), 1_000_000))}, k.opts...)
	if k.transactional {
		opts = append(opts, kgo.TransactionalID("mover-"+k.name))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	filler := bytes.Repeat([]byte(k.name), k.size/len(k.name)+1)[:k.size]
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Key: fmt.Append(nil, i%100), Value: append(fmt.Append(nil, k.name, i), filler...),
			Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, i)}}}
		if i%50 == 7 {
			records[i].Value = nil
		}
	}
	if !k.transactional {
		if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatalf("%s: %v", k.name, err)
		}
		return
	}
	part := 0
	for some := range slices.Chunk(records, n/12+1) { // every third is aborted
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(ctx, some...).FirstErr(); err != nil {
			t.Fatalf("%s: %v", k.name, err)
		}
		if err := c.EndTransaction(ctx, kgo.TransactionEndTry(part%3 != 2)); err != nil {
			t.Fatal(err)
		}
		part++
	}
}

// TestTakeOver migrates 20 topics and five groups from a running Apache Kafka, and fails back. Records and committed
// offsets are equal afterwards, although the command, Kafka and StreamBus are killed on the way.
func TestTakeOver(t *testing.T) {
	requireJars(t, "kafka-4")
	ctx, cancel := context.WithTimeout(t.Context(), 3*rowLimit)
	defer cancel()
	from, to := startPeer(t, "kafka"), startPeer(t, "streambus")
	source, target := admin(t, from), admin(t, to)
	all := topicSpecs()
	var names []string
	var total int
	for _, k := range all {
		given := map[string]*string{}
		for i := 0; i < len(k.settings); i += 2 {
			given[k.settings[i]] = &k.settings[i+1]
		}
		if _, err := source.CreateTopic(ctx, k.partitions, 1, given, k.name); err != nil {
			t.Fatal(err)
		}
		names, total = append(names, k.name), total+k.records
		if k.records > 0 {
			k.fill(ctx, t, from, k.records*3/4)
		}
	}
	if len(all) != 20 || total != 200_000 {
		t.Fatalf("%d topics, %d records", len(all), total)
	}

	program := testenv.Program(t, "streambus")
	args := []string{"mirror", "--from", from.addr, "--bootstrap-server", to.addr}
	copied := func() int64 {
		ends, _ := target.ListEndOffsets(ctx, "orders")
		var n int64
		ends.Each(func(o kadm.ListedOffset) { n += max(o.Offset, 0) })
		return n
	}
	first := launch.Run(t, exec.Command(program, args...))
	for ctx.Err() == nil && copied() == 0 {
		time.Sleep(time.Millisecond)
	}
	first.Kill()
	t.Logf("the first run was killed with %d orders copied", copied())
	mirror := launch.Run(t, exec.Command(program, args...))
	if err := mirror.AwaitLog(ctx, "records copied"); err != nil {
		t.Fatal(err)
	}
	to.crash(t, "streambus")
	all[0].fill(ctx, t, from, 5_000)
	from.crash(t, "kafka")
	for _, k := range all { // the mirror resumes by itself
		switch {
		case k.name == "orders":
			k.fill(ctx, t, from, k.records/4-5_000)
		case k.records > 0:
			k.fill(ctx, t, from, k.records/4)
		}
		if k.trim > 0 {
			var cut kadm.Offsets
			cut.AddOffset(k.name, 0, k.trim, -1)
			if _, err := source.DeleteRecords(ctx, cut); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, topics := range [][]string{{"orders"}, {"orders", "payments"}, {"moved"}, {"table", "trimmed"}, {"clicks.v1"}} {
		offsets := kadm.Offsets{}
		for _, topic := range topics {
			offsets.Add(kadm.Offset{Topic: topic, Partition: 0, At: int64(200*i + 17), LeaderEpoch: -1, Metadata: fmt.Sprint("task ", i)})
		}
		if err := source.CommitAllOffsets(ctx, fmt.Sprint("group-", i), offsets); err != nil {
			t.Fatal(err)
		}
	}
	for ctx.Err() == nil && copied() < int64(all[0].records) {
		time.Sleep(100 * time.Millisecond)
	}
	if ctx.Err() != nil {
		t.Fatalf("%d orders are copied", copied())
	}
	if err := produceOne(ctx, to, "orders"); err == nil {
		t.Error("a producer wrote to a mirror topic")
	}
	mirror.Kill()
	out, err := exec.CommandContext(ctx, program, append([]string{"mirror", "cutover"}, args[1:]...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", out)

	for _, committed := range []bool{false, true} {
		want, got := readAll(ctx, t, from, committed, names...), readAll(ctx, t, to, committed, names...)
		n := 0
		for at, records := range want {
			n += len(records)
			if diff := cmp.Diff(records, got[at]); diff != "" {
				t.Errorf("%s, committed %t (-Kafka +StreamBus):\n%.2000s", at, committed, diff)
			}
		}
		t.Logf("committed %t: %d records in %d partitions are the same", committed, n, len(want))
		if len(got) != len(want) || n < total/2 {
			t.Errorf("partitions with records: %d on Kafka, %d on StreamBus", len(want), len(got))
		}
	}
	for i := range 5 {
		group := fmt.Sprint("group-", i)
		want, err := source.FetchOffsets(ctx, group)
		if err != nil {
			t.Fatal(err)
		}
		got, err := target.FetchOffsets(ctx, group)
		if diff := cmp.Diff(want.KOffsets(), got.KOffsets(), cmp.AllowUnexported(kgo.Offset{})); diff != "" || err != nil || len(want) == 0 {
			t.Errorf("%s has different committed offsets: %v, (-Kafka +StreamBus):\n%s", group, err, diff)
		}
	}
	if err := produceOne(ctx, to, "orders"); err != nil {
		t.Errorf("after the cutover: %v", err)
	}

	// Failback: the new records get the same offsets on Kafka.
	var returned []string
	for _, k := range all {
		if k.name == "orders" || k.name == "clicks.v1" || k.name == "trimmed-whole" {
			k.fill(ctx, t, to, 5_000)
			returned = append(returned, k.name)
		}
	}
	if err := target.CommitAllOffsets(ctx, "group-0", offsetsOf("orders", 4321)); err != nil {
		t.Fatal(err)
	}
	out, err = exec.CommandContext(ctx, program,
		append([]string{"mirror", "back", "--once", "--topic", strings.Join(returned, ",")}, args[1:]...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if diff := cmp.Diff(readAll(ctx, t, to, true, returned...), readAll(ctx, t, from, true, returned...)); diff != "" {
		t.Errorf("after the failback (-StreamBus +Kafka):\n%.2000s", diff)
	}
	at, err := source.FetchOffsets(ctx, "group-0")
	if committed, there := at.Lookup("orders", 0); err != nil || !there || committed.At != 4321 {
		t.Errorf("committed offset after the failback: %+v, %v", committed, err)
	}
}

// TestMirrorFromKafka runs the mirror's scenarios with Apache Kafka as the source.
func TestMirrorFromKafka(t *testing.T) {
	requireJars(t, "kafka-4")
	kafka, sasl := newPeer(t), freeAddr(t)
	kafka.listeners = []child.Listener{{Name: "SASL", Addr: sasl, Protocol: "SASL_PLAINTEXT"}}
	kafka.settings = append([]string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.sasl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
	}, mirrortest.SourceSettings...)
	kafka.start(t, "kafka")
	mirrortest.Run(t, mirrortest.Source{Addr: kafka.addr, SASLAddr: sasl}, func(t *testing.T, settings ...string) string {
		set := append([]string{"listeners=PLAINTEXT://127.0.0.1:0"}, settings...)
		return serve(t, brokerCommand(t, testenv.MemDir(t), set...)).Listeners()
	})
}

func produceOne(ctx context.Context, p *peer, topic string) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(p.addr), kgo.DefaultProduceTopic(topic), kgo.RecordDeliveryTimeout(20*time.Second))
	if err != nil {
		return err
	}
	defer c.Close()
	return c.ProduceSync(ctx, kgo.StringRecord("new")).FirstErr()
}
