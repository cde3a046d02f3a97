package broker_test

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
)

// put produces a record to the first partition of a topic.
func (c *rawConn) put(topic string) wire.ProduceResponsePartition {
	c.t.Helper()
	var resp wire.ProduceResponse
	c.call(9, produceRequest(topic, 0, built(-1, 0, 0, "x")), &resp)
	return resp.Topics[0].Partitions[0]
}

// A topic with a lost partition can be deleted and re-created, and other topics are served.
func TestLostPartitionIsOffline(t *testing.T) {
	t.Parallel()
	dir := memDir(t)
	b := start(t, dir)
	c := dial(t, b.addr)
	for _, topic := range []string{"lost", "kept"} {
		c.create(topic, 1)
		c.put(topic)
	}
	b.stop()
	removeLog(t, dir, "lost-0")
	b = start(t, dir)
	if !strings.Contains(b.logs.String(), "lost-0 is missing") || !strings.Contains(b.logs.String(), "--give-up lost-0") {
		t.Errorf("log:\n%s", b.logs)
	}
	if p := dial(t, b.addr).put("kept"); p.ErrorCode != wire.CodeNone || p.BaseOffset != 1 {
		t.Errorf("the other topic: %+v", p)
	}
	if p := dial(t, b.addr).put("lost"); p.ErrorCode != wire.CodeKafkaStorageError {
		t.Errorf("the lost one: %+v", p)
	}
	if _, err := b.admin().DeleteTopics(t.Context(), "lost"); err != nil {
		t.Fatal(err)
	}
	c = dial(t, b.addr)
	c.create("lost", 1)
	if p := c.put("lost"); p.ErrorCode != wire.CodeNone || p.BaseOffset != 0 {
		t.Errorf("re-created: %+v", p)
	}
}
