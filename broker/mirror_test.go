package broker_test

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/mirrortest"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// TestMirror runs the mirror's scenarios with StreamBus as the source. broker/clients runs them with Apache Kafka.
func TestMirror(t *testing.T) {
	t.Parallel()
	source := startLocked(t, memDir(t), mirrortest.SourceSettings...)
	mirrortest.Run(t, mirrortest.Source{Addr: source.addr, SASLAddr: source.Address("SASL_PLAINTEXT").String()},
		func(t *testing.T, settings ...string) string { return start(t, memDir(t), settings...).addr })
}

// TestMirrorPrecondition: a log that has lost mirrored batches refuses the following ones, instead of leaving a gap.
func TestMirrorPrecondition(t *testing.T) {
	t.Parallel()
	b := start(t, memDir(t))
	if _, err := b.admin().CreateTopic(t.Context(), 1, 1, map[string]*string{"mirror.enable": new("true")}, "t"); err != nil {
		t.Fatal(err)
	}
	c := dial(t, b.addr)
	for _, step := range []struct {
		batches []byte
		code    wire.ErrorCode
		end     int64
	}{
		{batch.Placeholder(0), wire.CodeNone, 1},
		{slices.Concat(batch.Precondition(2), batch.Placeholder(5)), wire.CodeOffsetOutOfRange, 1},
		{slices.Concat(batch.Precondition(1), batch.Placeholder(5)), wire.CodeNone, 6},
	} {
		req := produceRequest("t", 0, step.batches)
		req.TransactionalID = []byte(api.MirrorID)
		var resp wire.ProduceResponse
		c.call(9, req, &resp)
		if end, _ := c.latest("t"); resp.Topics[0].Partitions[0].ErrorCode != step.code || end != step.end {
			t.Fatalf("%+v; the log ends at %d, want %d", resp, end, step.end)
		}
	}
}

// TestMirrorWritesOnlyToMirrorTopics: the broker refuses another cluster's batches for a topic without mirror.enable.
func TestMirrorWritesOnlyToMirrorTopics(t *testing.T) {
	t.Parallel()
	c := dial(t, start(t, memDir(t)).addr)
	c.create("t", 1)
	req := produceRequest("t", 0, built(-1, 0, 0, "x"))
	req.TransactionalID = []byte(api.MirrorID)
	var resp wire.ProduceResponse
	if c.call(9, req, &resp); resp.Topics[0].Partitions[0].ErrorCode != wire.CodePolicyViolation {
		t.Errorf("%+v", resp)
	}
	if end, _ := c.latest("t"); end != 0 {
		t.Errorf("the log ends at %d", end)
	}
}
