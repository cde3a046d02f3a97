package harness

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RawShareMember consumes partition 0 of a topic, in the share group of the same name.
type RawShareMember struct {
	*RawConn
	Group, ID string
	Topic     wire.UUID
	epoch     int32
}

// JoinShareGroup creates the topic with the given values, and returns the group's first member.
func JoinShareGroup(b *Broker, name string, values ...string) *RawShareMember {
	b.T.Helper()
	c := b.Client(kgo.DefaultProduceTopic(name))
	made, err := kadm.NewClient(c).CreateTopic(b.T.Context(), 1, -1, nil, name)
	for i := 0; i < len(values) && err == nil; i++ {
		err = c.ProduceSync(b.T.Context(), kgo.StringRecord(values[i])).FirstErr()
	}
	if err != nil {
		b.T.Fatal(err)
	}
	ConfigureShareGroup(b.T, c, name, "share.auto.offset.reset=earliest")
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "a", SubscribedTopicNames: []string{name}}
	if resp, err := join.RequestWith(b.T.Context(), c); err != nil || resp.ErrorCode != 0 {
		b.T.Fatal(resp, err)
	}
	return &RawShareMember{RawConn: Dial(b.T, b.Endpoint), Group: name, ID: "a", Topic: wire.UUID(made.ID)}
}

// NextRequest returns the session's next ShareFetch.
func (m *RawShareMember) NextRequest(records int32, acks ...wire.AcknowledgementBatch) *wire.ShareFetchRequest {
	m.epoch++
	return &wire.ShareFetchRequest{GroupID: &m.Group, MemberID: &m.ID, ShareSessionEpoch: m.epoch - 1, MaxRecords: records,
		MaxBytes: 1 << 20, MaxWaitMs: int32(Forever.Milliseconds()), ShareAcquireMode: wire.AcquireRecordLimit,
		Topics: []wire.ShareRequestTopic{{TopicID: m.Topic, Partitions: []wire.ShareRequestPartition{{AcknowledgementBatches: acks}}}}}
}

// Expect reads a response, and compares its error codes and acquired ranges.
func (m *RawShareMember) Expect(corr int32, want string) (resp wire.ShareFetchResponse) {
	m.T.Helper()
	m.Recv(2, corr, &resp)
	got := []any{resp.ErrorCode}
	for _, t := range resp.Topics {
		p := t.Partitions[0]
		got = append(got, p.ErrorCode, p.AcknowledgeErrorCode, p.AcquiredRecords)
	}
	if text := strings.TrimSpace(strings.ReplaceAll(fmt.Sprintln(got...), "NONE", "-")); text != want {
		m.T.Fatalf("got %s, want %s", text, want)
	}
	return resp
}

// Fetch sends the session's next ShareFetch, and checks the response as Expect does.
func (m *RawShareMember) Fetch(records int32, want string, acks ...wire.AcknowledgementBatch) wire.ShareFetchResponse {
	m.T.Helper()
	return m.Expect(m.Send(2, m.NextRequest(records, acks...)), want)
}

// Acknowledgement acknowledges one offset.
func Acknowledgement(offset int64, kind int8) wire.AcknowledgementBatch {
	return wire.AcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}}
}

// ConfigureShareGroup sets a group's settings, given as key=value.
func ConfigureShareGroup(t testing.TB, c *kgo.Client, group string, settings ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(t.Context(), c)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}
