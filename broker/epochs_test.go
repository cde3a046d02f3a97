package broker_test

import (
	"testing"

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
			dir := memDir(t)
			b := start(t, dir)
			conn := dial(t, b.addr)
			conn.create(topic, 1)
			_, first := conn.latest(topic)
			conn.produceOnes(topic, c.before)
			if c.restart {
				conn.deleteBelow(topic, int64(c.before))
			}
			b.stop()
			b = start(t, dir)
			conn = dial(t, b.addr)
			_, second := conn.latest(topic)
			if second <= first {
				t.Fatalf("the leader epoch was %d, and is %d after a restart", first, second)
			}
			conn.produceOnes(topic, c.between)
			if !c.restart {
				conn.deleteBelow(topic, int64(c.before))
			}
			conn.produceOnes(topic, c.after)
			for ask, want := range map[int32][2]int64{
				first:      {int64(first), int64(c.before)},
				second:     {int64(second), int64(c.before + c.between + c.after)},
				second + 1: {-1, -1},
				-1:         {-1, -1},
			} {
				if epoch, end := conn.epochEnd(topic, ask); int64(epoch) != want[0] || end != want[1] {
					t.Errorf("epoch %d: %d ends at %d, want %d at %d", ask, epoch, end, want[0], want[1])
				}
			}
		})
	}
}

// producer.id.expiration.ms reaches the logs, also while the broker runs.
func TestProducersExpire(t *testing.T) {
	t.Parallel()
	b := start(t, memDir(t), "log.retention.check.interval.ms=10")
	conn := dial(t, b.addr)
	conn.create("t", 1)
	var produced wire.ProduceResponse
	conn.call(9, produceRequest("t", 0, built(4711, 0, 0, "v")), &produced)
	known := func() int {
		var resp wire.DescribeProducersResponse
		conn.call(0, &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: "t",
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
	if conn.call(1, &set, &resp); resp.Responses[0].ErrorCode != wire.CodeNone {
		t.Fatal(resp.Responses[0].ErrorCode)
	}
	testenv.Eventually(t, "the idle producer has expired", func() bool { return known() == 0 })
}

// latest returns the end offset and leader epoch of partition 0.
func (c *rawConn) latest(topic string) (end int64, epoch int32) {
	c.t.Helper()
	req := &wire.ListOffsetsRequest{ReplicaID: -1,
		Topics: []wire.ListOffsetsRequestTopic{{Name: topic,
			Partitions: []wire.ListOffsetsRequestPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}}
	var resp wire.ListOffsetsResponse
	c.call(5, req, &resp)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != wire.CodeNone {
		c.t.Fatal(p.ErrorCode)
	}
	return p.Offset, p.LeaderEpoch
}

func (c *rawConn) epochEnd(topic string, ask int32) (epoch int32, end int64) {
	c.t.Helper()
	req := &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{
		{Name: topic, Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: ask}}}}}
	var resp wire.OffsetForLeaderEpochResponse
	c.call(4, req, &resp)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != wire.CodeNone {
		c.t.Fatal(p.ErrorCode)
	}
	return p.LeaderEpoch, p.EndOffset
}

func (c *rawConn) produceOnes(topic string, n int) {
	c.t.Helper()
	for range n {
		var resp wire.ProduceResponse
		c.call(9, produceRequest(topic, 0, built(-1, 0, 0, "v")), &resp)
		if e := resp.Topics[0].Partitions[0].ErrorCode; e != wire.CodeNone {
			c.t.Fatal(e)
		}
	}
}

func (c *rawConn) deleteBelow(topic string, offset int64) {
	c.t.Helper()
	var resp wire.DeleteRecordsResponse
	c.call(2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: topic,
		Partitions: []wire.DeleteRecordsRequestPartition{{Offset: offset}}}}}, &resp)
	if e := resp.Topics[0].Partitions[0].ErrorCode; e != wire.CodeNone {
		c.t.Fatal(e)
	}
}
