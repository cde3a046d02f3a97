package durability

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// On a completely full disk, produce fails with a retriable error, acknowledged records can be read, and topics can be
// deleted. Once there is space, produce works again, with and without a restart.
func TestCompletelyFullDisk(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b, own := harness.NewFailpoints(t, harness.NoFault)
	br := harness.StartWith(t, broker.Options{Failpoints: own}, dir)
	b.Recv()
	c := harness.Dial(t, br.Endpoint)
	c.CreateTopic("t", 1)
	c.CreateTopic("old", 1)
	produce := func() wire.ProduceResponsePartition {
		t.Helper()
		var resp wire.ProduceResponse
		c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, strings.Repeat("x", 100_000))), &resp)
		return resp.Topics[0].Partitions[0]
	}
	if p := produce(); p.ErrorCode != wire.CodeNone {
		t.Fatal(p)
	}
	b.Send("delay=0s full=true skew=0s")
	b.Recv()
	taken := fillsUp(c, "t", produce, 1000) // into preallocated space
	if resp, err := br.Admin().DeleteTopics(harness.Context(t), "old"); err != nil || resp.Error() != nil {
		t.Errorf("a topic cannot be deleted: %v, %v", err, resp.Error())
	}
	resp, err := br.Admin().CreateTopics(harness.Context(t), 1, 1, nil, "new")
	if code := resp["new"].Err; err != nil || code != kerr.KafkaStorageError {
		t.Errorf("creating a topic: %v, %v; want KAFKA_STORAGE_ERROR", err, code)
	}
	client := br.Client()
	waits := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	go func() {
		waits <- client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 100_000)}).FirstErr()
	}()
	b.Send(harness.NoFault)
	if resp := b.Recv(); strings.Contains(resp, "refused=0 ") {
		t.Errorf("%q: nothing was refused", resp)
	}
	if err := <-waits; err != nil {
		t.Errorf("a client that had to wait for space: %v", err)
	}
	if p := produce(); p.ErrorCode != wire.CodeNone || p.BaseOffset != taken+1 {
		t.Errorf("with space again: %+v, want offset %d", p, taken+1)
	}
	c.CreateTopic("new", 1)
	br.Stop()
	if _, err := b.Responses.ReadByte(); err != io.EOF {
		t.Errorf("the failpoint connection outlives the broker: %v", err)
	}
	br = harness.Start(t, dir)
	c = harness.Dial(t, br.Endpoint)
	if produce().BaseOffset != taken+2 {
		t.Error("after a restart something is missing")
	}
}

// A fault that is set before startup applies from the first disk operation.
func TestFaultFromTheStart(t *testing.T) {
	t.Parallel()
	b, own := harness.NewFailpoints(t, "delay=1ms full=false skew=0s")
	br := harness.StartWith(t, broker.Options{Failpoints: own}, harness.MemDir(t))
	b.Recv()
	b.Send(harness.NoFault)
	if resp := b.Recv(); strings.Contains(resp, "slowed=0 ") {
		t.Errorf("%q: startup was not slowed", resp)
	}
	if logs := br.Logs.String(); !strings.Contains(logs, "FAILPOINTS ARE ON") || !strings.Contains(logs, `with failpoints"`) {
		t.Errorf("the log does not warn that failpoints are on:\n%s", logs)
	}
}
