package protocol

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Produce enforces the topic's settings: keys, timestamps, min ISR, log append time and compression.
func TestProduceEnforcesTopicSettings(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	ctx := harness.Context(t)
	adm := b.Admin()
	for name, configs := range map[string]map[string]*string{
		"keys":     {"cleanup.policy": new("compact")},
		"replicas": {"min.insync.replicas": new("2")},
		"times":    {"message.timestamp.before.max.ms": new("86400000")},
		"stamped":  {"message.timestamp.type": new("LogAppendTime"), "compression.type": new("zstd")},
	} {
		if _, err := adm.CreateTopic(ctx, 1, 1, configs, name); err != nil {
			t.Fatal(err)
		}
	}
	old := time.UnixMilli(1_000_000_000_000)
	for _, c := range []struct {
		r    kgo.Record
		acks kgo.Acks
		want error
	}{
		{kgo.Record{Topic: "keys", Value: []byte("v")}, kgo.AllISRAcks(), kerr.InvalidRecord},
		{kgo.Record{Topic: "keys", Key: []byte("k"), Value: []byte("v")}, kgo.AllISRAcks(), nil},
		{kgo.Record{Topic: "replicas", Value: []byte("v")}, kgo.AllISRAcks(), nil}, // the only replica has the record (KIP-966)
		{kgo.Record{Topic: "times", Value: []byte("v"), Timestamp: old}, kgo.AllISRAcks(), kerr.InvalidTimestamp},
		{kgo.Record{Topic: "times", Value: []byte("v")}, kgo.AllISRAcks(), nil},
		{kgo.Record{Topic: "stamped", Value: []byte(strings.Repeat("v", 10_000)), Timestamp: old}, kgo.AllISRAcks(), nil},
	} {
		p := b.Client(kgo.RequiredAcks(c.acks), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0),
			kgo.ProducerBatchCompression(kgo.GzipCompression()))
		if err := p.ProduceSync(ctx, &c.r).FirstErr(); !errors.Is(err, c.want) {
			t.Errorf("%s, acks %v: %v, want %v", c.r.Topic, c.acks, err, c.want)
		}
	}
	got := b.Client(kgo.ConsumeTopics("stamped")).PollFetches(ctx).Records()
	if len(got) != 1 || len(got[0].Value) != 10_000 || got[0].Attrs.CompressionType() != 4 ||
		got[0].Attrs.TimestampType() != 1 || time.Since(got[0].Timestamp) > time.Hour {
		t.Errorf("%+v", got)
	}
}
