package durability

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

// putRecords produces a record to the first partition of a topic.
func putRecords(c *harness.RawConn, topic string) wire.ProduceResponsePartition {
	c.T.Helper()
	var resp wire.ProduceResponse
	c.Call(9, harness.ProduceRequest(topic, 0, harness.Batch(-1, 0, 0, "x")), &resp)
	return resp.Topics[0].Partitions[0]
}

// A topic with a lost partition can be deleted and re-created, and other topics are served.
func TestLostPartitionIsOffline(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	c := harness.Dial(t, b.Endpoint)
	for _, topic := range []string{"lost", "kept"} {
		c.CreateTopic(topic, 1)
		putRecords(c, topic)
	}
	b.Stop()
	harness.RemoveLog(t, dir, "lost-0")
	b = harness.Start(t, dir)
	if !strings.Contains(b.Logs.String(), "lost-0 is missing") || !strings.Contains(b.Logs.String(), "--give-up lost-0") {
		t.Errorf("log:\n%s", b.Logs)
	}
	if p := putRecords(harness.Dial(t, b.Endpoint), "kept"); p.ErrorCode != wire.CodeNone || p.BaseOffset != 1 {
		t.Errorf("the other topic: %+v", p)
	}
	if p := putRecords(harness.Dial(t, b.Endpoint), "lost"); p.ErrorCode != wire.CodeKafkaStorageError {
		t.Errorf("the lost one: %+v", p)
	}
	if _, err := b.Admin().DeleteTopics(t.Context(), "lost"); err != nil {
		t.Fatal(err)
	}
	c = harness.Dial(t, b.Endpoint)
	c.CreateTopic("lost", 1)
	if p := putRecords(c, "lost"); p.ErrorCode != wire.CodeNone || p.BaseOffset != 0 {
		t.Errorf("re-created: %+v", p)
	}
}
