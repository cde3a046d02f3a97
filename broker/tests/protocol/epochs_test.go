package protocol

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// After a restart, a consumer asks where its last leader epoch ended. A missing or lower offset means truncation and
// makes it reset its position, so retention and DeleteRecords must not look like that.
func TestEndOfAnEpochWhoseRecordsAreGone(t *testing.T) {
	t.Parallel()
	const topic = "t"
	for _, c := range []struct {
		name            string
		before, between int // records before the restart, and after it but before the deletion
		after           int // and after it
		restart         bool
	}{
		{"deleted then restarted", 3, 0, 0, true},
		{"deleted then restarted and written to", 3, 0, 2, true},
		{"restarted and written to then deleted", 3, 2, 0, false},
		{"never had any", 0, 0, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := harness.MemDir(t)
			b := harness.Start(t, dir)
			conn := harness.Dial(t, b.Endpoint)
			conn.CreateTopic(topic, 1)
			_, first := conn.Latest(topic)
			produceOnes(conn, topic, c.before)
			if c.restart {
				deleteRecordsBelow(conn, topic, int64(c.before))
			}
			b.Stop()
			b = harness.Start(t, dir)
			conn = harness.Dial(t, b.Endpoint)
			_, second := conn.Latest(topic)
			if second <= first {
				t.Fatalf("the leader epoch was %d, and is %d after a restart", first, second)
			}
			produceOnes(conn, topic, c.between)
			if !c.restart {
				deleteRecordsBelow(conn, topic, int64(c.before))
			}
			produceOnes(conn, topic, c.after)
			for ask, want := range map[int32][2]int64{
				first:      {int64(first), int64(c.before)},
				second:     {int64(second), int64(c.before + c.between + c.after)},
				second + 1: {-1, -1},
				-1:         {-1, -1},
			} {
				if epoch, end := epochEnd(conn, topic, ask); int64(epoch) != want[0] || end != want[1] {
					t.Errorf("epoch %d: %d ends at %d, want %d at %d", ask, epoch, end, want[0], want[1])
				}
			}
		})
	}
}

// producer.id.expiration.ms reaches the logs, also while the broker runs.
func TestProducersExpire(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "log.retention.check.interval.ms=10")
	conn := harness.Dial(t, b.Endpoint)
	conn.CreateTopic("t", 1)
	var produced wire.ProduceResponse
	conn.Call(9, harness.ProduceRequest("t", 0, harness.Batch(4711, 0, 0, "v")), &produced)
	known := func() int {
		var resp wire.DescribeProducersResponse
		conn.Call(0, &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: "t",
			PartitionIndexes: []int32{0}}}}, &resp)
		return len(resp.Topics[0].Partitions[0].ActiveProducers)
	}
	if n := known(); n != 1 {
		t.Fatalf("%d producers are known after one has written", n)
	}
	set := wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{{ResourceType: 4,
		Configs: []wire.IncrementalAlterConfigsRequestConfig{
			{Name: "producer.id.expiration.ms", Value: new("1")}}}}}
	var resp wire.IncrementalAlterConfigsResponse
	conn.Call(1, &set, &resp)
	if resp.Responses[0].ErrorCode != wire.CodeNone {
		t.Fatal(resp.Responses[0].ErrorCode)
	}
	testenv.Eventually(t, "the idle producer has expired", func() bool { return known() == 0 })
}

func epochEnd(c *harness.RawConn, topic string, ask int32) (epoch int32, end int64) {
	c.T.Helper()
	req := &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{
		{Name: topic, Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: ask}}}}}
	var resp wire.OffsetForLeaderEpochResponse
	c.Call(4, req, &resp)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != wire.CodeNone {
		c.T.Fatal(p.ErrorCode)
	}
	return p.LeaderEpoch, p.EndOffset
}

func produceOnes(c *harness.RawConn, topic string, n int) {
	c.T.Helper()
	for range n {
		var resp wire.ProduceResponse
		c.Call(9, harness.ProduceRequest(topic, 0, harness.Batch(-1, 0, 0, "v")), &resp)
		if e := resp.Topics[0].Partitions[0].ErrorCode; e != wire.CodeNone {
			c.T.Fatal(e)
		}
	}
}

func deleteRecordsBelow(c *harness.RawConn, topic string, offset int64) {
	c.T.Helper()
	var resp wire.DeleteRecordsResponse
	c.Call(2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: topic,
		Partitions: []wire.DeleteRecordsRequestPartition{{Offset: offset}}}}}, &resp)
	if e := resp.Topics[0].Partitions[0].ErrorCode; e != wire.CodeNone {
		c.T.Fatal(e)
	}
}
