package protocol

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProduceAndConsume(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	for name, codec := range map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	} {
		t.Run(name, func(t *testing.T) {
			c := b.Client(kgo.DefaultProduceTopic("t-"+name), kgo.AllowAutoTopicCreation(),
				kgo.ProducerBatchCompression(codec), kgo.ConsumeTopics("t-"+name))
			var want []string
			for i := range 500 {
				want = append(want, fmt.Sprintf("value %d %s", i, strings.Repeat("x", i)))
				c.Produce(t.Context(),
					&kgo.Record{Key: []byte("k"), Value: []byte(want[i]),
						Headers: []kgo.RecordHeader{{Key: "h", Value: nil}}}, func(r *kgo.Record, err error) {
						if err != nil {
							t.Errorf("record: %v", err)
						}
					})
			}
			if err := c.Flush(harness.Context(t)); err != nil {
				t.Fatal(err)
			}
			if got := harness.ReadValues(t, c, len(want)); !slices.Equal(got, want) {
				t.Errorf("%d records came back, not the %d sent in order", len(got), len(want))
			}
		})
	}
}

func TestAcks(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	for name, acks := range map[string]kgo.Acks{"none": kgo.NoAck(), "leader": kgo.LeaderAck(), "all": kgo.AllISRAcks()} {
		c := b.Client(kgo.DefaultProduceTopic("acks-"+name), kgo.AllowAutoTopicCreation(), kgo.RequiredAcks(acks),
			kgo.DisableIdempotentWrite(), kgo.ConsumeTopics("acks-"+name))
		if err := c.ProduceSync(t.Context(), kgo.StringRecord(name)).FirstErr(); err != nil {
			t.Fatal(name, err)
		}
		if got := harness.ReadValues(t, c, 1); got[0] != name {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestTopicsByAdmin(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	ctx := harness.Context(t)
	adm := b.Admin()
	compact := "compact"
	created, err := adm.CreateTopic(ctx, 3, -1, map[string]*string{"cleanup.policy": &compact}, "a.b")
	if err != nil || created.NumPartitions != 3 || created.ReplicationFactor != 1 || *created.Configs["cleanup.policy"].Value != "compact" {
		t.Fatalf("%+v, %v", created, err)
	}
	unknown := "1"
	for name, c := range map[string]struct {
		topic      string
		partitions int32
		replicas   int16
		configs    map[string]*string
		want       error
	}{
		"again":               {"a.b", 1, 1, nil, kerr.TopicAlreadyExists},
		"same in metrics":     {"a_b", 1, 1, nil, kerr.InvalidTopicException},
		"bad name":            {"a b", 1, 1, nil, kerr.InvalidTopicException},
		"long name":           {strings.Repeat("x", 250), 1, 1, nil, kerr.InvalidTopicException},
		"internal topic":      {"__consumer_offsets", 1, 1, nil, kerr.InvalidTopicException},
		"three replicas":      {"c", 1, 3, nil, kerr.InvalidReplicationFactor},
		"no partitions":       {"c", 0, 1, nil, kerr.InvalidPartitions},
		"too many":            {"c", 10001, 1, nil, kerr.InvalidPartitions},
		"unknown setting":     {"c", 1, 1, map[string]*string{"segment.byte": &unknown}, kerr.InvalidConfig},
		"bad setting":         {"c", 1, 1, map[string]*string{"segment.bytes": &unknown}, kerr.InvalidConfig},
		"null setting":        {"c", 1, 1, map[string]*string{"segment.bytes": nil}, kerr.InvalidConfig},
		"unsupported setting": {"c", 1, 1, map[string]*string{"remote.storage.enable": new("true")}, kerr.InvalidConfig},
	} {
		if _, err := adm.CreateTopic(ctx, c.partitions, c.replicas, c.configs, c.topic); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	if v, err := adm.ValidateCreateTopics(ctx, 2, 1, nil, "only-asked"); err != nil || v.Error() != nil {
		t.Errorf("validate: %v, %v", v, err)
	}

	b.Stop()
	b = harness.Start(t, dir)
	adm = b.Admin()
	topics, err := adm.ListTopics(ctx)
	if err != nil || len(topics) != 1 || topics["a.b"].ID != created.ID || len(topics["a.b"].Partitions) != 3 ||
		topics["a.b"].Partitions[2].LeaderEpoch != 1 {
		t.Fatalf("after a restart: %+v, %v", topics, err)
	}
	if _, err := adm.DeleteTopic(ctx, "a.b"); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.DeleteTopic(ctx, "a.b"); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("delete again: %v", err)
	}
	again, err := adm.CreateTopic(ctx, 1, 1, nil, "a.b")
	if err != nil || again.ID == created.ID {
		t.Errorf("re-created: %+v, %v", again, err)
	}
	deleteByID := kmsg.NewPtrDeleteTopicsRequest()
	deleteByID.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: again.ID}, {TopicID: [16]byte{9}}}
	resp, err := deleteByID.RequestWith(ctx, b.Client())
	if err != nil || resp.Topics[0].ErrorCode != 0 || resp.Topics[1].ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("delete by id: %+v, %v", resp, err)
	}
}

// A compacted topic keeps the last value of each key, and a consumer from its start sees them all.
func TestCompactedTopic(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "log.retention.check.interval.ms=10")
	ctx := harness.Context(t)
	adm := b.Admin()
	configs := map[string]*string{"segment.bytes": new("65536"), "cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0.01")}
	if _, err := adm.CreateTopic(ctx, 1, 1, configs, "t"); err != nil {
		t.Fatal(err)
	}
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()} {
		c := b.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(20_000), kgo.ProducerBatchCompression(codec))
		for i := range 200 {
			value := make([]byte, 4000)
			_, _ = rand.Read(value) // so that it does not shrink
			r := &kgo.Record{Key: []byte(fmt.Sprint("key", i%5)), Value: append(fmt.Appendf(nil, "%dx", i), value...)}
			if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for {
		last, n := map[string]string{}, 0
		c := b.Client(kgo.ConsumeTopics("t"))
		for seen := int64(-1); seen < 399; {
			f := c.PollFetches(ctx)
			if err := f.Err(); err != nil {
				t.Fatal(err)
			}
			f.EachRecord(func(r *kgo.Record) {
				last[string(r.Key)] = string(r.Value)
				seen = r.Offset
				n++
			})
		}
		c.Close()
		if len(last) != 5 {
			t.Fatalf("%d keys are left", len(last))
		}
		for i := 195; i < 200; i++ {
			if v := last[fmt.Sprint("key", i%5)]; !strings.HasPrefix(v, fmt.Sprint(i, "x")) {
				t.Fatalf("key%d is %.10q, want %d", i%5, v, i)
			}
		}
		if n < 150 {
			return
		}
	}
}

// Retention deletes the oldest segments in every durability mode, and they stay deleted after a restart.
func TestRetentionDeletes(t *testing.T) {
	t.Parallel()
	const produced, deleted = 22, 12 // a segment holds 4 records, and 10 exceed retention.bytes
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, "log.retention.check.interval.ms=10")
	ctx := harness.Context(t)
	adm := b.Admin()
	for _, flush := range []string{"1", "1000000000000"} {
		topic := "t-" + flush
		configs := map[string]*string{"segment.bytes": new("65536"), "retention.bytes": new("150000"), "flush.messages": &flush}
		if _, err := adm.CreateTopic(ctx, 1, 1, configs, topic); err != nil {
			t.Fatal(err)
		}
		c := b.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(20_000))
		for range produced {
			if err := c.ProduceSync(ctx, kgo.StringRecord(strings.Repeat("x", 16_000))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		begins := func() int64 {
			listed, err := adm.ListStartOffsets(ctx, topic)
			if err != nil {
				t.Fatal(err)
			}
			o, _ := listed.Lookup(topic, 0)
			return o.Offset
		}
		testenv.Eventually(t, "retention has trimmed "+topic, func() bool { return begins() >= deleted })
		got := harness.ReadValues(t, b.Client(kgo.ConsumeTopics(topic)), produced-deleted)
		if len(got) != produced-deleted || begins() != deleted {
			t.Errorf("%s: %d records are left, from offset %d", topic, len(got), begins())
		}
	}
	b.Stop()
	again := harness.Start(t, dir)
	listed, err := again.Admin().ListStartOffsets(ctx, "t-1")
	if o, _ := listed.Lookup("t-1", 0); err != nil || o.Offset != deleted {
		t.Errorf("after a restart the log begins at %d, %v", o.Offset, err)
	}
}

func TestOffsetsByTimeAndEnd(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	ctx := harness.Context(t)
	c := b.Client(kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	for i := range 10 {
		r := &kgo.Record{Value: []byte("v"), Timestamp: time.UnixMilli(int64(1000 + 100*i))}
		if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	adm := b.Admin()
	for name, c := range map[string]struct {
		list func() (kadm.ListedOffsets, error)
		want int64
	}{
		"start":   {func() (kadm.ListedOffsets, error) { return adm.ListStartOffsets(ctx, "t") }, 0},
		"end":     {func() (kadm.ListedOffsets, error) { return adm.ListEndOffsets(ctx, "t") }, 10},
		"by time": {func() (kadm.ListedOffsets, error) { return adm.ListOffsetsAfterMilli(ctx, 1250, "t") }, 3},
		"max":     {func() (kadm.ListedOffsets, error) { return adm.ListMaxTimestampOffsets(ctx, "t") }, 9},
		"local":   {func() (kadm.ListedOffsets, error) { return adm.ListLocalLogStartOffsets(ctx, "t") }, 0},
	} {
		got, err := c.list()
		if o, ok := got.Lookup("t", 0); err != nil || !ok || o.Err != nil || o.Offset != c.want {
			t.Errorf("%s: %+v, %v; want %d", name, got, err, c.want)
		}
	}
	req := kmsg.NewPtrListOffsetsRequest()
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.CurrentLeaderEpoch, part.Timestamp = 5, -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.UnknownLeaderEpoch.Code {
		t.Errorf("%+v, %v", resp, err)
	}
}

func TestGroupSharesPartitionsAndKeepsOffsets(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	ctx := harness.Context(t)
	if _, err := b.Admin().CreateTopic(ctx, 4, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	p := b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(n int) {
		for i := range n {
			if err := p.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: int32(i % 4), Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce(40)
	members := []*kgo.Client{b.GroupMember("a"), b.GroupMember("b")}
	harness.ConsumeAndCommit(t, b.Endpoint, 10, members...)
	for _, m := range members {
		m.Close()
	}
	got, err := b.Admin().FetchOffsets(ctx, "g")
	if o, ok := got.Lookup("t", 3); err != nil || !ok || o.At != 10 {
		t.Fatalf("committed: %+v, %v; want 10", got, err)
	}
	if resp, err := b.Admin().FetchOffsets(ctx, "nobody"); err != nil || len(resp) != 0 {
		t.Errorf("an unknown group: %+v, %v; want nothing, without an error", resp, err)
	}

	b.Stop()
	b = harness.Start(t, dir)
	got, err = b.Admin().FetchOffsets(ctx, "g")
	if o, ok := got.Lookup("t", 3); err != nil || !ok || o.At != 10 {
		t.Fatalf("committed, after a restart: %+v, %v; want 10", got, err)
	}
	m := b.GroupMember("c")
	p = b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce(4)
	if got := harness.ReadValues(t, m, 4); len(got) != 4 {
		t.Errorf("the group resumed with %d records, want the 4 new ones", len(got))
	}
}

func TestStaticMemberRestartsWithoutRebalance(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	if _, err := b.Admin().CreateTopic(t.Context(), 2, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	assigned := make(chan int, 10)
	opts := func(name string) []kgo.Opt {
		return []kgo.Opt{kgo.InstanceID(name), kgo.SessionTimeout(harness.Forever),
			kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, m map[string][]int32) { assigned <- len(m["t"]) })}
	}
	one := b.GroupMember("x", opts("one")...)
	select {
	case n := <-assigned:
		if n != 2 {
			t.Fatalf("one member has %d of 2 partitions", n)
		}
	case <-harness.Context(t).Done():
		t.Fatal("the first member gets nothing")
	}
	one.Close() // a static member does not leave
	b.GroupMember("x", opts("one")...)
	select {
	case n := <-assigned:
		if n != 2 {
			t.Errorf("after its restart it has %d of 2 partitions", n)
		}
	case <-harness.Context(t).Done():
		t.Error("the restarted member waits for its previous session")
	}
}

// produceRaw sends one batch in a Produce 9 of its own.
func produceRaw(t *testing.T, c *kgo.Client, topic string, records []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = records
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{part}}}
	resp, err := req.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}

func TestIdempotence(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	c := b.Client(kgo.MaxVersions(harness.MaxProduceVersion(9)))
	init, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), c)
	if err != nil || init.ErrorCode != 0 {
		t.Fatal(init, err)
	}
	id := batch.ProducerID(init.ProducerID)
	other, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), c)
	if err != nil || other.ProducerID == init.ProducerID {
		t.Fatalf("id %d again, %v", other.ProducerID, err)
	}
	check := func(name string, got kmsg.ProduceResponseTopicPartition, code *kerr.Error, base int64) {
		t.Helper()
		if want := codeOf(code); got.ErrorCode != want || got.BaseOffset != base {
			t.Errorf("%s: %v at %d (%v), want %d at %d", name, kerr.ErrorForCode(got.ErrorCode), got.BaseOffset,
				deref(got.ErrorMessage), want, base)
		}
	}
	check("first", produceRaw(t, c, "t", harness.Batch(id, 0, 0, "a", "b")), nil, 0)
	check("second", produceRaw(t, c, "t", harness.Batch(id, 0, 2, "c")), nil, 2)
	check("first again", produceRaw(t, c, "t", harness.Batch(id, 0, 0, "a", "b")), nil, 0)
	check("a gap", produceRaw(t, c, "t", harness.Batch(id, 0, 9, "x")), kerr.OutOfOrderSequenceNumber, -1)
	check("new epoch", produceRaw(t, c, "t", harness.Batch(id, 1, 0, "d")), nil, 3)
	check("old epoch", produceRaw(t, c, "t", harness.Batch(id, 0, 3, "x")), kerr.InvalidProducerEpoch, -1)

	b.Stop()
	b = harness.Start(t, dir)
	c = b.Client(kgo.MaxVersions(harness.MaxProduceVersion(9)))
	check("duplicate over a restart", produceRaw(t, c, "t", harness.Batch(id, 1, 0, "d")), nil, 3)
	check("continues after a restart", produceRaw(t, c, "t", harness.Batch(id, 1, 1, "e")), nil, 4)
	init, err = kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), c)
	if err != nil || init.ProducerID < 1000 {
		t.Errorf("producer ID %d after a restart, %v: the rest of the previous block must be skipped", init.ProducerID, err)
	}
	got := harness.ReadValues(t, b.Client(kgo.ConsumeTopics("t")), 5)
	if want := []string{"a", "b", "c", "d", "e"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func codeOf(e *kerr.Error) int16 {
	if e == nil {
		return 0
	}
	return e.Code
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func TestProduceErrors(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "message.max.bytes=2000")
	if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	if err := b.Admin().FindGroupCoordinators(t.Context(), "g").Error(); err != nil { // creates __consumer_offsets
		t.Fatal(err)
	}
	c := b.Client(kgo.MaxVersions(harness.MaxProduceVersion(9)))
	corrupted := func(at int) batch.Batch { v := harness.Batch(-1, 0, 0, "value"); v[at] ^= 1; return v }
	with := func(at int, x byte) batch.Batch {
		v := harness.Batch(-1, 0, 0, "value")
		v[at] = x
		crc := v.ComputeCRC()
		v[17], v[18], v[19], v[20] = byte(crc>>24), byte(crc>>16), byte(crc>>8), byte(crc)
		return v
	}
	good := harness.Batch(-1, 0, 0, "value")
	for name, c2 := range map[string]struct {
		topic   string
		records []byte
		want    *kerr.Error
	}{
		"corrupt record": {"t", corrupted(len(good) - 2), kerr.CorruptMessage},
		"corrupt header": {"t", corrupted(30), kerr.CorruptMessage},
		"magic 1":        {"t", corrupted(16), kerr.InvalidRecord},
		"no batch":       {"t", []byte{}, kerr.InvalidRecord},
		"truncated":      {"t", good[:len(good)-1], kerr.InvalidRecord},
		"two batches":    {"t", append(slices.Clone(good), good...), kerr.InvalidRecord},
		"wrong count":    {"t", with(60, 2), kerr.InvalidRecord},
		"control batch":  {"t", with(22, 0x20), kerr.InvalidRecord},
		"transactional":  {"t", with(22, 0x10), kerr.TransactionalIDAuthorizationFailed},
		"too large":      {"t", harness.Batch(-1, 0, 0, strings.Repeat("x", 2000)), kerr.MessageTooLarge},
		"unknown topic":  {"u", good, kerr.UnknownTopicOrPartition},
		"internal topic": {"__consumer_offsets", good, kerr.InvalidTopicException},
	} {
		got := produceRaw(t, c, c2.topic, c2.records)
		if got.ErrorCode != c2.want.Code || got.BaseOffset != -1 {
			t.Errorf("%s: %v (%s), want %v", name, kerr.ErrorForCode(got.ErrorCode), deref(got.ErrorMessage), c2.want)
		}
	}
	if got := produceRaw(t, c, "t", good); got.ErrorCode != 0 || got.BaseOffset != 0 {
		t.Errorf("a valid batch after the errors: %+v; want offset 0", got)
	}
}

func TestDescribeCluster(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeClusterAuthorizedOperations = 1, true
	resp, err := req.RequestWith(t.Context(), b.Client())
	if err != nil || resp.ErrorCode != 0 || len(resp.Brokers) != 1 || resp.ControllerID != 1 || resp.ClusterAuthorizedOperations != 8096 {
		t.Errorf("%+v, %v", resp, err)
	}
	req.EndpointType = 2
	if resp, err := req.RequestWith(t.Context(), b.Client()); err != nil || resp.ErrorCode != 114 {
		t.Errorf("controllers: %+v, %v", resp, err)
	}
}
