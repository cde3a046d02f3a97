package api

import (
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// oddFixture returns a fixture with a two-partition topic "t", and the topic's ID.
func oddFixture(t *testing.T) (*fixture, wire.UUID) {
	f := newFixture(t)
	made, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 2})
	if err != nil {
		t.Fatal(err)
	}
	return f, wire.UUID(made.ID)
}

// A duplicate topic gets one result, which is an error if the intended change is ambiguous.
func TestDuplicateTopics(t *testing.T) {
	f, id := oddFixture(t)
	name := "t"
	var seen wire.MetadataResponse
	f.call(t, 12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}, {Name: &name}, {TopicID: id},
		{TopicID: id}}}, &seen)
	if len(seen.Topics) != 2 || seen.Topics[0].ErrorCode != wire.CodeNone {
		t.Errorf("Metadata: %+v", seen.Topics)
	}
	var created wire.CreateTopicsResponse
	f.call(t, 7, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "n", NumPartitions: 1,
		ReplicationFactor: 1}, {Name: "n", NumPartitions: 2, ReplicationFactor: 1}}}, &created)
	if len(created.Topics) != 1 || created.Topics[0].ErrorCode != wire.CodeInvalidRequest || created.Topics[0].Configs == nil {
		t.Errorf("CreateTopics: %+v", created.Topics)
	}
	var grown wire.CreatePartitionsResponse
	f.call(t, 3, &wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopic{{Name: "t", Count: 3},
		{Name: "t", Count: 4}}}, &grown)
	if len(grown.Results) != 1 || grown.Results[0].ErrorCode != wire.CodeInvalidRequest {
		t.Errorf("CreatePartitions: %+v", grown.Results)
	}
	other := "none"
	for _, c := range []struct {
		requested []wire.DeleteTopicsRequestTopic
		want      []wire.ErrorCode
	}{
		{[]wire.DeleteTopicsRequestTopic{{Name: &name}, {Name: &name}}, []wire.ErrorCode{wire.CodeInvalidRequest}},
		{[]wire.DeleteTopicsRequestTopic{{TopicID: id}, {TopicID: id}}, []wire.ErrorCode{wire.CodeInvalidRequest}},
		{[]wire.DeleteTopicsRequestTopic{{Name: &name}, {TopicID: id}}, []wire.ErrorCode{wire.CodeInvalidRequest}},
		{[]wire.DeleteTopicsRequestTopic{{Name: &name, TopicID: id}, {}},
			[]wire.ErrorCode{wire.CodeInvalidRequest, wire.CodeInvalidRequest}},
		{[]wire.DeleteTopicsRequestTopic{{Name: &other}, {Name: &other}}, []wire.ErrorCode{wire.CodeInvalidRequest}},
		{[]wire.DeleteTopicsRequestTopic{{Name: &other}, {TopicID: wire.UUID{1}}},
			[]wire.ErrorCode{wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicID}},
		{[]wire.DeleteTopicsRequestTopic{{Name: &name}}, []wire.ErrorCode{wire.CodeNone}},
	} {
		var gone wire.DeleteTopicsResponse
		f.call(t, 6, &wire.DeleteTopicsRequest{Topics: c.requested}, &gone)
		var got []wire.ErrorCode
		for _, r := range gone.Topics {
			got = append(got, r.ErrorCode)
			if (r.ErrorCode == wire.CodeNone) != (r.ErrorMessage == nil) {
				t.Errorf("DeleteTopics %+v has the message %v", c.requested, r.ErrorMessage)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("DeleteTopics %+v: %v, want %v", c.requested, got, c.want)
		}
	}
}

// Kafka's responses to requests that its own clients never send. clients/testdata has many more.
func TestOddRequests(t *testing.T) {
	f, id := oddFixture(t)
	list := func(isolation int8, partitions ...int32) *wire.ListOffsetsRequest {
		in := wire.ListOffsetsRequestTopic{Name: "t"}
		for _, p := range partitions {
			in.Partitions = append(in.Partitions,
				wire.ListOffsetsRequestPartition{PartitionIndex: p, CurrentLeaderEpoch: -1, Timestamp: -1})
		}
		return &wire.ListOffsetsRequest{ReplicaID: -1, IsolationLevel: isolation, Topics: []wire.ListOffsetsRequestTopic{in}}
	}
	page := func(cursor string, partition int32) *wire.DescribeTopicPartitionsRequest {
		return &wire.DescribeTopicPartitionsRequest{
			Topics: []wire.DescribeTopicPartitionsRequestTopic{{Name: "t"}}, ResponsePartitionLimit: 9,
			Cursor: &wire.DescribeTopicPartitionsCursor{TopicName: cursor, PartitionIndex: partition},
		}
	}
	fetch := func(isolation int8, offset int64, session, epoch int32) *wire.FetchRequest {
		return &wire.FetchRequest{ReplicaID: -1, MaxBytes: 100, IsolationLevel: isolation, SessionID: session,
			SessionEpoch: epoch, Topics: []wire.FetchRequestTopic{
				{Name: []byte("t"), Partitions: []wire.FetchRequestPartition{{FetchOffset: offset, CurrentLeaderEpoch: -1,
					PartitionMaxBytes: 100}}}}}
	}
	for i, c := range []struct {
		version int16
		req     wire.Message
		want    string // as summarize formats it
	}{
		{11, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{TopicID: id}}}, "INVALID_REQUEST"},
		{5, list(0, 1), "[NONE]"}, {5, list(0, 0, 0), "[INVALID_REQUEST INVALID_REQUEST]"}, {5, list(7, 0), "[INVALID_REQUEST]"},
		{0, page("t", 0), "NONE 1"}, {0, page("t", -1), "INVALID_REQUEST 0"}, {0, page("s", 0), "INVALID_REQUEST 0"},
		{12, fetch(0, 0, 0, -1), "NONE NONE 0"}, {12, fetch(0, 5, 0, -1), "NONE OFFSET_OUT_OF_RANGE -1"},
		{12, fetch(2, 0, 0, -1), "INVALID_REQUEST INVALID_REQUEST -1"},
		{12, fetch(0, 0, 7, -2), "FETCH_SESSION_ID_NOT_FOUND"},
		{2, &wire.ElectLeadersRequest{ElectionType: 3,
			Topics: []wire.ElectLeadersRequestTopic{{Name: "t", Partitions: []int32{0, 1}}}}, "INVALID_REQUEST 2"},
		{0, &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: "a/b",
			PartitionIndexes: []int32{0}}}}, "INVALID_TOPIC_EXCEPTION"},
		{0, &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopic{{Name: "none",
			PartitionIndexes: []int32{0}}}}, "UNKNOWN_TOPIC_OR_PARTITION"},
		{2, &wire.DescribeClusterRequest{EndpointType: 2}, "MISMATCHED_ENDPOINT_TYPE \"\""},
	} {
		resp := wire.NewResponse(c.req.Key())
		f.call(t, c.version, c.req, resp)
		if got := summarize(resp); got != c.want {
			t.Errorf("%d: %v: %s, want %s", i, c.req.Key(), got, c.want)
		}
	}
}

func summarize(m wire.Message) string {
	switch m := m.(type) {
	case *wire.MetadataResponse:
		return m.Topics[0].ErrorCode.String()
	case *wire.ListOffsetsResponse:
		var codes []wire.ErrorCode
		for _, p := range m.Topics[0].Partitions {
			codes = append(codes, p.ErrorCode)
		}
		return fmt.Sprint(codes)
	case *wire.DescribeTopicPartitionsResponse:
		return fmt.Sprint(m.Topics[0].ErrorCode, len(m.Topics[0].Partitions))
	case *wire.FetchResponse:
		if len(m.Topics) == 0 {
			return m.ErrorCode.String()
		}
		p := m.Topics[0].Partitions[0]
		return fmt.Sprint(m.ErrorCode, p.ErrorCode, p.HighWatermark)
	case *wire.ElectLeadersResponse:
		return fmt.Sprint(m.ErrorCode, len(m.Topics[0].Partitions))
	case *wire.DescribeProducersResponse:
		return m.Topics[0].Partitions[0].ErrorCode.String()
	case *wire.DescribeClusterResponse:
		return fmt.Sprintf("%v %q", m.ErrorCode, m.ClusterID)
	}
	return fmt.Sprintf("%+v", m)
}
