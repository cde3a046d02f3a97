package durability

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// fillsUp produces a bounded number of records to a topic with one record until the disk is full. It checks the error
// and that reads still work, and returns the topic's record count.
func fillsUp(c *harness.RawConn, topic string, produce func() wire.ProduceResponsePartition, most int64) (taken int64) {
	c.T.Helper()
	taken = 1
	var refused wire.ProduceResponsePartition
	for refused.ErrorCode == wire.CodeNone && taken < most {
		if refused = produce(); refused.ErrorCode == wire.CodeNone {
			taken++
		}
	}
	if refused.ErrorCode != wire.CodeKafkaStorageError || !refused.ErrorCode.Retriable() ||
		refused.ErrorMessage == nil || !strings.Contains(*refused.ErrorMessage, "full") {
		c.T.Fatalf("on the full disk: %v, %v; want a retriable error that says so", refused.ErrorCode, refused.ErrorMessage)
	}
	var fetched wire.FetchResponse
	c.Call(11, harness.FetchRequest(topic, 0, 0), &fetched)
	if fetched.Topics[0].Partitions[0].HighWatermark != taken ||
		len(fetched.Topics[0].Partitions[0].Records) == 0 {
		c.T.Errorf("reads fail: %+v", fetched.Topics[0].Partitions[0].ErrorCode)
	}
	return taken
}

// breakable is a disk that can be made to fail every sync.
func breakable(inner disk.FS) (fs disk.FS, broken *atomic.Bool) {
	broken = new(atomic.Bool)
	return disk.Inject(inner, func(op disk.Op, _ string) error {
		if op == "sync" && broken.Load() {
			return harness.ErrInjected
		}
		return nil
	}), broken
}

func TestFailedDisk(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	fs, broken := breakable(harness.DiskOf(dir))
	b := harness.StartWith(t, broker.Options{FS: fs}, dir)
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	var resp wire.ProduceResponse
	c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "kept")), &resp)
	waiting := harness.Dial(t, b.Endpoint)
	poll := waiting.Send(11, harness.FetchRequest("t", 0, 1))
	broken.Store(true)
	c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "lost")), &resp)
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != wire.CodeKafkaStorageError || p.BaseOffset != -1 {
		t.Errorf("the request in flight when the disk failed: %+v", p)
	}
	broken.Store(false) // fsync succeeds again, as on Linux; the broker must not trust that
	c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "lost")), &resp)
	if p := resp.Topics[0].Partitions[0]; p.ErrorCode != wire.CodeKafkaStorageError {
		t.Errorf("after the disk failed: %+v", p)
	}
	var fetched wire.FetchResponse
	waiting.Recv(11, poll, &fetched)
	if fetched.Topics[0].Partitions[0].ErrorCode != wire.CodeKafkaStorageError {
		t.Errorf("the long poll: %+v", fetched.Topics[0].Partitions[0])
	}
	if err := b.Run(harness.Context(t)); !errors.Is(err, engine.ErrFailed) || !errors.Is(err, harness.ErrInjected) {
		t.Errorf("Run = %v, want ErrFailed and its cause", err)
	}
	b.Stop()

	b = harness.Start(t, dir)
	harness.Dial(t, b.Endpoint).Call(11, harness.FetchRequest("t", 0, 0),
		&fetched)
	if !bytes.Contains(fetched.Topics[0].Partitions[0].Records, []byte("kept")) {
		t.Error("the record acknowledged before is gone")
	}
}

// A corrupt partition is offline; the others are served.
func TestCorruptPartitionIsOffline(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	var resp wire.ProduceResponse
	for i := range int32(2) {
		c.Call(9, harness.ProduceRequest("t", i, harness.Batch(-1, 0, 0, "value")), &resp)
	}
	b.Stop()
	harness.FlipBit(t, harness.DiskOf(dir), filepath.Join(dir, "t-0", fmt.Sprintf("%020d.log", 0)), 9)
	b = harness.Start(t, dir)
	c = harness.Dial(t, b.Endpoint)
	var m wire.MetadataResponse
	c.Call(9, &wire.MetadataRequest{}, &m)
	p := m.Topics[0].Partitions
	if p[0].LeaderID != -1 || p[0].ErrorCode != wire.CodeLeaderNotAvailable || len(p[0].OfflineReplicas) != 1 || p[1].LeaderID != 1 {
		t.Errorf("%+v", p)
	}
	c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, "value")), &resp)
	if e := resp.Topics[0].Partitions[0].ErrorCode; e != wire.CodeKafkaStorageError {
		t.Errorf("produce to the corrupt partition: %v", e)
	}
	var fetched wire.FetchResponse
	c.Call(11, harness.FetchRequest("t", 1, 0), &fetched)
	if len(fetched.Topics[0].Partitions[0].Records) == 0 {
		t.Errorf("the other partition: %+v", fetched)
	}
	for kind, want := range map[int8]wire.ErrorCode{wire.ElectionPreferred: wire.CodePreferredLeaderNotAvailable,
		wire.ElectionUnclean: wire.CodeEligibleLeadersNotAvailable} {
		var elected wire.ElectLeadersResponse
		c.Call(2, &wire.ElectLeadersRequest{ElectionType: kind}, &elected)
		if len(elected.Topics) != 1 || len(elected.Topics[0].Partitions) != 1 || elected.Topics[0].Partitions[0].ErrorCode != want {
			t.Errorf("election %d: %+v, want %v for partition 0 only", kind, elected, want)
		}
	}
	var trimmed wire.DeleteRecordsResponse
	c.Call(2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: "t",
		Partitions: []wire.DeleteRecordsRequestPartition{{Offset: -1}}}}}, &trimmed)
	if p := trimmed.Topics[0].Partitions[0]; p.ErrorCode != wire.CodeKafkaStorageError || p.LowWatermark != -1 {
		t.Errorf("delete records of the corrupt partition: %+v", p)
	}
	var pages wire.DescribeTopicPartitionsResponse
	c.Call(0, &wire.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10}, &pages)
	if p := pages.Topics[0].Partitions[0]; p.LeaderID != -1 || p.ErrorCode != wire.CodeLeaderNotAvailable || len(p.OfflineReplicas) != 1 {
		t.Errorf("%+v", p)
	}
}
