package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/testsupport/mirrortest"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestMirror runs the mirror's scenarios with StreamBus as the source. broker/clients runs them with Apache Kafka.
func TestMirror(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source := harness.StartSASL(t, harness.MemDir(t), mirrortest.SourceSettings...)
	mirrortest.Run(t, mirrortest.Source{Addr: source.Endpoint, SASLAddr: source.Address("SASL_PLAINTEXT").String()},
		func(t *testing.T, settings ...string) string {
			return harness.Start(t, harness.MemDir(t), settings...).Endpoint
		})
}

// Followers replicate placeholders, gaps and markers too. Every write needs all three replicas.
func TestMirrorIntoCluster(t *testing.T) {
	t.Parallel()
	source := harness.Start(t, harness.MemDir(t), mirrortest.SourceSettings...)
	mirrortest.Run(t, mirrortest.Source{Addr: source.Endpoint}, func(t *testing.T, _ ...string) string {
		return harness.StartCluster(t, "default.replication.factor=3", "min.insync.replicas=3").Brokers[0].Endpoint
	}, "emptied", "compacted", "transactions")
}

// The end offset is mirrored even if compaction has removed the last batch, as older versions of Kafka may do.
func TestMirrorCompactedTail(t *testing.T) {
	t.Parallel()
	source, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	ctx, b := harness.Context(t), harness.Start(t, harness.MemDir(t))
	from, to := harness.Connect(t, source.ListenAddrs()[0]), harness.Connect(t, b.Endpoint)
	if _, err := from.CreateTopics(ctx,
		admin.NewTopic{Partitions: 1, Replication: 1, Settings: map[string]string{"cleanup.policy": "compact"}}, "t"); err != nil {
		t.Fatal(err)
	}
	source.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp, p := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.ListOffsetsResponseTopicPartition{}
		if req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp == -1 {
			p.Offset = 5
		}
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
		return resp, nil, true
	})
	source.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp, asked := req.ResponseKind().(*kmsg.FetchResponse), req.(*kmsg.FetchRequest).Topics[0]
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark = 5
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: asked.Topic, TopicID: asked.TopicID,
			Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		time.Sleep(20 * time.Millisecond) // a broker would wait for records
		return resp, nil, true
	})
	if _, err := to.Cutover(ctx, from, admin.MirrorOptions{}); err != nil {
		t.Fatal(err)
	}
	if end, _ := harness.Dial(t, b.Endpoint).Latest("t"); end != 5 {
		t.Errorf("the log ends at %d", end)
	}
}

// The number of round trips to the source does not grow with the number of topics.
func TestMirrorBatchesRequests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	names := make([]string, 150)
	for i := range names {
		names[i] = fmt.Sprint("t", i)
	}
	source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, names...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	source.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		n := len(names)
		switch req := req.(type) {
		case *kmsg.DescribeConfigsRequest:
			if req.Resources[0].ResourceType == kmsg.ConfigResourceTypeTopic {
				n = len(req.Resources)
			}
		case *kmsg.ListOffsetsRequest:
			n = len(req.Topics)
		}
		if n != len(names) {
			t.Errorf("a %T names %d topics", req, n)
		}
		return nil, nil, false
	})
	from, to := harness.Connect(t, source.ListenAddrs()[0]), harness.Connect(t, harness.Start(t, harness.MemDir(t)).Endpoint)
	if done, err := to.Cutover(t.Context(), from, admin.MirrorOptions{}); err != nil || len(done) != len(names) {
		t.Errorf("%d topics are cut over: %v", len(done), err)
	}
}

// A log that has lost mirrored batches refuses the following ones, instead of leaving a gap.
func TestMirrorPrecondition(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	if _, err := b.Admin().CreateTopic(t.Context(), 1, 1, map[string]*string{"mirror.enable": new("true")}, "t"); err != nil {
		t.Fatal(err)
	}
	c := harness.Dial(t, b.Endpoint)
	for _, step := range []struct {
		batches []byte
		code    wire.ErrorCode
		end     int64
	}{
		{batch.Placeholder(0), wire.CodeNone, 1},
		{slices.Concat(batch.Precondition(2), batch.Placeholder(5)), wire.CodeOffsetOutOfRange, 1},
		{slices.Concat(batch.Precondition(1), batch.Placeholder(5)), wire.CodeNone, 6},
	} {
		req := harness.ProduceRequest("t", 0, step.batches)
		req.TransactionalID = []byte(api.MirrorID)
		var resp wire.ProduceResponse
		c.Call(9, req, &resp)
		if end, _ := c.Latest("t"); resp.Topics[0].Partitions[0].ErrorCode != step.code || end != step.end {
			t.Fatalf("%+v; the log ends at %d, want %d", resp, end, step.end)
		}
	}
}

// A copy without a record of its audit may have crossed a gap. Verification compares its keys although both logs end in
// the same batch.
func TestMirrorAuditsUnprovenCopies(t *testing.T) {
	t.Parallel()
	source, target := harness.Start(t, harness.MemDir(t)), harness.Start(t, harness.MemDir(t))
	now := time.Now()
	fill := func(b *harness.Broker, topic, firstKey string, settings ...string) {
		b.CreateTopic(topic, append(settings, "cleanup.policy=compact")...)
		for offset, key := range []string{firstKey, "last"} {
			var builder batch.Builder
			builder.Add(now, []byte(key), []byte("value"))
			records := builder.Batch()
			req := harness.ProduceRequest(topic, 0, records)
			if b == target {
				records.Stamp(batch.Offset(offset), 0)
				req.TransactionalID = []byte(api.MirrorID)
			}
			var resp wire.ProduceResponse
			harness.Dial(t, b.Endpoint).Call(9, req, &resp)
			if resp.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
				t.Fatalf("%+v", resp)
			}
		}
	}
	for topic, key := range map[string]string{"intact": "kept", "stale": "deleted"} {
		fill(source, topic, "kept")
		fill(target, topic, key, "mirror.enable=true")
	}
	for topic, differs := range map[string]bool{"intact": false, "stale": true} {
		_, err := harness.Connect(t, target.Endpoint).VerifyMirror(harness.Context(t), harness.Connect(t, source.Endpoint),
			admin.MirrorOptions{Topics: []string{topic}})
		if (err != nil) != differs || differs && !strings.Contains(err.Error(), "key of the record at offset 0") {
			t.Errorf("topic %s: %v", topic, err)
		}
	}
}

// The broker refuses another cluster's batches for a topic without mirror.enable.
func TestMirrorWritesOnlyToMirrorTopics(t *testing.T) {
	t.Parallel()
	c := harness.Dial(t, harness.Start(t, harness.MemDir(t)).Endpoint)
	c.CreateTopic("t", 1)
	req := harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "x"))
	req.TransactionalID = []byte(api.MirrorID)
	var resp wire.ProduceResponse
	c.Call(9, req, &resp)
	if resp.Topics[0].Partitions[0].ErrorCode != wire.CodePolicyViolation {
		t.Errorf("%+v", resp)
	}
	if end, _ := c.Latest("t"); end != 0 {
		t.Errorf("the log ends at %d", end)
	}
}
