package protocol

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDeleteRecords(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 3)
	var made wire.CreateTopicsResponse
	c.Call(7, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "compact", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []wire.CreateTopicsRequestConfig{{Name: "cleanup.policy", Value: new("compact")}}}}}, &made)
	cl := b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range 12 {
		if err := cl.ProduceSync(t.Context(),
			&kgo.Record{Topic: "t", Partition: int32(i % 3), Value: []byte{byte(i)}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	ask := func(version int16, topic string, parts ...wire.DeleteRecordsRequestPartition) []wire.DeleteRecordsResponsePartition {
		var resp wire.DeleteRecordsResponse
		c.Call(version, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopic{{Name: topic,
			Partitions: parts}}, TimeoutMs: 1000}, &resp)
		if len(resp.Topics) != 1 || resp.Topics[0].Name != topic {
			t.Fatalf("%+v", resp)
		}
		return resp.Topics[0].Partitions
	}
	type out = wire.DeleteRecordsResponsePartition
	at := func(i int32, before int64) wire.DeleteRecordsRequestPartition {
		return wire.DeleteRecordsRequestPartition{PartitionIndex: i, Offset: before}
	}
	is := func(i int32, low int64, code wire.ErrorCode) out {
		return out{PartitionIndex: i, LowWatermark: low, ErrorCode: code}
	}
	for v := int16(0); v <= 2; v++ {
		got := ask(v, "t", at(0, 2), at(1, -1), at(2, 5), at(3, 0), at(2, -2))
		want := []out{is(0, 2, 0), is(1, 4, 0), is(2, -1, wire.CodeOffsetOutOfRange),
			is(3, -1, wire.CodeUnknownTopicOrPartition), is(2, -1, wire.CodeOffsetOutOfRange)}
		if !slices.Equal(got, want) {
			t.Errorf("version %d: %+v", v, got)
		}
	}
	if got := ask(2, "none", at(0, 0))[0]; got != is(0, -1, wire.CodeUnknownTopicOrPartition) {
		t.Errorf("%+v", got)
	}
	if got := ask(2, "compact", at(0, 0))[0]; got != is(0, -1, wire.CodePolicyViolation) {
		t.Errorf("%+v", got)
	}
	b.Stop()
	b = harness.Start(t, dir)
	c = harness.Dial(t, b.Endpoint)
	if got := ask(2, "t", at(0, 1), at(1, -1)); !slices.Equal(got, []out{is(0, 2, 0), is(1, 4, 0)}) {
		t.Errorf("after a restart: %+v", got)
	}
}

func TestCreatePartitions(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	type topic = wire.CreatePartitionsRequestTopic
	type on = wire.CreatePartitionsRequestAssignment
	ask := func(version int16, validateOnly bool, topics ...topic) []wire.CreatePartitionsResponseResult {
		var resp wire.CreatePartitionsResponse
		c.Call(version, &wire.CreatePartitionsRequest{Topics: topics, TimeoutMs: 1000, ValidateOnly: validateOnly}, &resp)
		return resp.Results
	}
	for v := int16(0); v <= 3; v++ {
		n := int32(v) + 2
		for _, validateOnly := range []bool{true, false} {
			if got := ask(v, validateOnly, topic{Name: "t", Count: n}); got[0].ErrorCode != wire.CodeNone || got[0].ErrorMessage != nil {
				t.Fatalf("version %d: %+v", v, got)
			}
		}
	}
	if got := ask(3, false, topic{Name: "t", Count: 7,
		Assignments: []on{{BrokerIDs: []int32{1}}, {BrokerIDs: []int32{1}}}}); got[0].ErrorCode != wire.CodeNone {
		t.Errorf("%+v", got)
	}
	for want, bad := range map[wire.ErrorCode][]topic{
		wire.CodeInvalidPartitions: {{Name: "t", Count: 7}, {Name: "t", Count: 1}, {Name: "t", Count: -1},
			{Name: "t", Count: 1 << 30}},
		wire.CodeUnknownTopicOrPartition: {{Name: "none", Count: 2}},
		wire.CodeInvalidReplicaAssignment: {
			{Name: "t", Count: 8, Assignments: []on{}}, {Name: "t", Count: 8, Assignments: []on{{BrokerIDs: []int32{2}}}},
			{Name: "t", Count: 8, Assignments: []on{{BrokerIDs: []int32{1, 1}}}},
			{Name: "t", Count: 8, Assignments: []on{{BrokerIDs: []int32{1}}, {BrokerIDs: []int32{1}}}},
		},
	} {
		for _, one := range bad {
			for _, validateOnly := range []bool{true, false} {
				if got := ask(3, validateOnly, one); got[0].ErrorCode != want || got[0].ErrorMessage == nil {
					t.Errorf("%+v: %+v, want %v", one, got, want)
				}
			}
		}
	}
	if got := ask(3, false, topic{Name: "t", Count: 8}, topic{Name: "t", Count: 9}); len(got) != 1 ||
		got[0].Name != "t" || got[0].ErrorCode != wire.CodeInvalidRequest {
		t.Errorf("%+v", got)
	}
	cl := b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 6, Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
}

// Every page is filled to the limit, and together the pages have each partition once.
func TestDescribeTopicPartitionsPages(t *testing.T) {
	t.Parallel()
	const most = 9 // the broker's cap on the requested limit
	b := harness.Start(t, harness.MemDir(t), fmt.Sprint("max.request.partition.size.limit=", most))
	c := harness.Dial(t, b.Endpoint)
	for i, name := range []string{"c", "a", "b", "d"} {
		c.CreateTopic(name, int32(i+1))
	}
	const wantSome = "b0 b1 b2 bad topic! c0 none! "
	for limit := int32(1); limit < 12; limit++ {
		for all, want := range map[bool]string{true: "a0 a1 b0 b1 b2 c0 d0 d1 d2 d3 ", false: wantSome} {
			req := &wire.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit}
			if !all {
				for _, n := range []string{"none", "c", "b", "b", "bad topic"} {
					req.Topics = append(req.Topics, wire.DescribeTopicPartitionsRequestTopic{Name: n})
				}
			}
			var got strings.Builder
			for pages := 0; ; pages++ {
				var resp wire.DescribeTopicPartitionsResponse
				c.Call(0, req, &resp)
				n := int32(0)
				for _, x := range resp.Topics {
					if x.ErrorCode != wire.CodeNone {
						fmt.Fprintf(&got, "%s! ", *x.Name)
					} else if x.TopicID == (wire.UUID{}) || x.TopicAuthorizedOperations == wire.NoAuthorizedOperations {
						t.Errorf("%+v", x)
					}
					for _, p := range x.Partitions {
						n++
						fmt.Fprintf(&got, "%s%d ", *x.Name, p.PartitionIndex)
						if p.LeaderID != 1 || !slices.Equal(p.ReplicaNodes, []int32{1}) ||
							!slices.Equal(p.IsrNodes, []int32{1}) || p.EligibleLeaderReplicas == nil {
							t.Errorf("%+v", p)
						}
					}
				}
				if page := min(limit, most); n > page || n < page && resp.NextCursor != nil || pages > 20 {
					t.Fatalf("limit %d: %d partitions, next %+v", limit, n, resp.NextCursor)
				}
				if req.Cursor = resp.NextCursor; req.Cursor == nil {
					break
				}
			}
			if got.String() != want {
				t.Errorf("limit %d, all %v: %q, want %q", limit, all, got.String(), want)
			}
		}
	}
	var resp wire.DescribeTopicPartitionsResponse
	ask := func(limit int32, at *wire.DescribeTopicPartitionsCursor) {
		c.Call(0, &wire.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit, Cursor: at}, &resp)
	}
	ask(0, nil) // at least one, or paging would not advance
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		t.Errorf("%+v", resp)
	}
	ask(100, &wire.DescribeTopicPartitionsCursor{TopicName: "bb", PartitionIndex: 1}) // a deleted topic
	if len(resp.Topics) != 2 || *resp.Topics[0].Name != "c" || len(resp.Topics[0].Partitions) != 1 {
		t.Errorf("%+v", resp)
	}
	ask(100, &wire.DescribeTopicPartitionsCursor{TopicName: "d", PartitionIndex: 99})
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 0 || resp.NextCursor != nil {
		t.Errorf("%+v", resp)
	}
	ask(100, &wire.DescribeTopicPartitionsCursor{TopicName: "d", PartitionIndex: -1})
	if len(resp.Topics) != 0 { // as in Kafka, the error is reported per named topic, and there is none here
		t.Errorf("%+v", resp)
	}
}

func TestReassignmentsOfOneBroker(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	for v := int16(0); v <= 1; v++ {
		req := new(wire.AlterPartitionReassignmentsRequest)
		req.Default()
		move := func(i int32, to []int32) wire.AlterPartitionReassignmentsRequestPartition {
			return wire.AlterPartitionReassignmentsRequestPartition{PartitionIndex: i, Replicas: to}
		}
		req.Topics = []wire.AlterPartitionReassignmentsRequestTopic{{Name: "t",
			Partitions: []wire.AlterPartitionReassignmentsRequestPartition{
				move(0, []int32{1}), move(1, nil), move(1, []int32{2}), move(1, []int32{}), move(1, []int32{1, 1}),
				move(2, []int32{1}), move(-1, nil)}}}
		var resp wire.AlterPartitionReassignmentsResponse
		c.Call(v, req, &resp)
		var got []wire.ErrorCode
		for _, p := range resp.Topics[0].Partitions {
			got = append(got, p.ErrorCode)
		}
		if want := []wire.ErrorCode{0, wire.CodeNoReassignmentInProgress, wire.CodeInvalidReplicaAssignment,
			wire.CodeInvalidReplicaAssignment, wire.CodeInvalidReplicaAssignment,
			wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicOrPartition}; resp.ErrorCode != 0 || !slices.Equal(got, want) {
			t.Errorf("version %d: %v, want %v", v, got, want)
		}
	}
	var resp wire.ListPartitionReassignmentsResponse
	c.Call(0, &wire.ListPartitionReassignmentsRequest{}, &resp)
	if resp.ErrorCode != 0 || len(resp.Topics) > 0 {
		t.Errorf("%+v", resp)
	}
}

func TestElectLeaders(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	for v := int16(0); v <= 2; v++ {
		for kind := range min(int8(v), 1) + 1 {
			var resp wire.ElectLeadersResponse
			c.Call(v, &wire.ElectLeadersRequest{ElectionType: kind,
				Topics: []wire.ElectLeadersRequestTopic{{Name: "t", Partitions: []int32{0, 1}},
					{Name: "none", Partitions: []int32{0}}}}, &resp)
			if resp.ErrorCode != 0 || len(resp.Topics) != 2 || resp.Topics[0].Partitions[0].ErrorCode != wire.CodeElectionNotNeeded ||
				resp.Topics[0].Partitions[1].ErrorCode != wire.CodeUnknownTopicOrPartition ||
				resp.Topics[1].Partitions[0].ErrorCode != wire.CodeUnknownTopicOrPartition {
				t.Errorf("version %d: %+v", v, resp)
			}
			c.Call(v, &wire.ElectLeadersRequest{ElectionType: kind}, &resp)
			if resp.ErrorCode != 0 || len(resp.Topics) != 0 {
				t.Errorf("version %d, all: %+v", v, resp)
			}
		}
	}
	var resp wire.ElectLeadersResponse
	c.Call(2, &wire.ElectLeadersRequest{ElectionType: 7}, &resp)
	if resp.ErrorCode != wire.CodeInvalidRequest {
		t.Errorf("%+v", resp)
	}
}
