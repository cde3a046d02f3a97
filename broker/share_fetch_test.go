package broker_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rawShareMember consumes partition 0 of a topic, in the share group of the same name.
type rawShareMember struct {
	*rawConn
	group, id string
	topic     wire.UUID
	epoch     int32
}

// joinShareGroup creates the topic with the given values, and returns the group's first member.
func joinShareGroup(b *inProcess, name string, values ...string) *rawShareMember {
	b.t.Helper()
	c := b.client(kgo.DefaultProduceTopic(name))
	made, err := kadm.NewClient(c).CreateTopic(b.t.Context(), 1, -1, nil, name)
	for i := 0; i < len(values) && err == nil; i++ {
		err = c.ProduceSync(b.t.Context(), kgo.StringRecord(values[i])).FirstErr()
	}
	if err != nil {
		b.t.Fatal(err)
	}
	configureShareGroup(b.t, c, name, "share.auto.offset.reset=earliest")
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "a", SubscribedTopicNames: []string{name}}
	if resp, err := join.RequestWith(b.t.Context(), c); err != nil || resp.ErrorCode != 0 {
		b.t.Fatal(resp, err)
	}
	return &rawShareMember{rawConn: dial(b.t, b.addr), group: name, id: "a", topic: wire.UUID(made.ID)}
}

// request returns the session's next ShareFetch.
func (m *rawShareMember) request(records int32, acks ...wire.AcknowledgementBatch) *wire.ShareFetchRequest {
	m.epoch++
	return &wire.ShareFetchRequest{GroupID: &m.group, MemberID: &m.id, ShareSessionEpoch: m.epoch - 1, MaxRecords: records,
		MaxBytes: 1 << 20, MaxWaitMs: int32(forever.Milliseconds()), ShareAcquireMode: wire.AcquireRecordLimit,
		Topics: []wire.ShareRequestTopic{{TopicID: m.topic, Partitions: []wire.ShareRequestPartition{{AcknowledgementBatches: acks}}}}}
}

// expect reads a response, and compares its error codes and acquired ranges.
func (m *rawShareMember) expect(corr int32, want string) (resp wire.ShareFetchResponse) {
	m.t.Helper()
	m.recv(2, corr, &resp)
	got := []any{resp.ErrorCode}
	for _, t := range resp.Topics {
		p := t.Partitions[0]
		got = append(got, p.ErrorCode, p.AcknowledgeErrorCode, p.AcquiredRecords)
	}
	if text := strings.TrimSpace(strings.ReplaceAll(fmt.Sprintln(got...), "NONE", "-")); text != want {
		m.t.Fatalf("got %s, want %s", text, want)
	}
	return resp
}

func (m *rawShareMember) fetch(records int32, want string, acks ...wire.AcknowledgementBatch) wire.ShareFetchResponse {
	m.t.Helper()
	return m.expect(m.send(2, m.request(records, acks...)), want)
}

func verdict(offset int64, kind int8) wire.AcknowledgementBatch {
	return wire.AcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}}
}

func TestShareFetch(t *testing.T) {
	t.Parallel()
	b := start(t, testenv.MemDir(t), anyHTTP, enforceACLs, "allow.everyone.if.no.acl.found=true", "offsets.topic.num.partitions=1",
		"group.share.max.share.sessions=5")
	metric := func(sample, want string) {
		t.Helper()
		testenv.Eventually(t, sample+" is "+want, func() bool {
			_, all := get(t, b.HTTPAddr(), "/metrics")
			return strings.Contains(all, "\n"+sample+" "+want+"\n")
		})
	}

	t.Log("a large batch is sent from its file")
	m := joinShareGroup(b, "large", strings.Repeat("x", 100_000))
	size := len(m.fetch(1, "- - - [{0 0 1}]").Topics[0].Partitions[0].Records)
	metric(`streambus_sent_bytes_total{from="file"}`, fmt.Sprint(size))

	t.Log("a pipelined request ends the long poll before it")
	waiting, next := m.send(2, m.request(1)), m.send(2, m.request(0, verdict(0, wire.AcknowledgeAccept)))
	m.expect(waiting, "-")
	m.expect(next, "- - - []")

	t.Log("a new ACL applies to a long poll, and to acknowledgements")
	m = joinShareGroup(b, "secret", "x")
	m.fetch(1, "- - - [{0 0 1}]")
	waiting = m.send(2, m.request(1))
	b.createACL(true, kmsg.ACLOperationWrite, "secret")
	if err := b.client().ProduceSync(t.Context(), &kgo.Record{Topic: "secret"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m.expect(waiting, "- TOPIC_AUTHORIZATION_FAILED - []")
	m.fetch(1, "- TOPIC_AUTHORIZATION_FAILED TOPIC_AUTHORIZATION_FAILED []", verdict(0, wire.AcknowledgeAccept))

	t.Log("a dead letter waits until its topic accepts it")
	m = joinShareGroup(b, "poison", "x", "y", "z")
	for topic, reason := range map[string]string{"dlq.missing": "does not exist", "dlq.closed": "does not accept"} {
		x := joinShareGroup(b, "to-"+topic, "x")
		configureShareGroup(t, b.client(), x.group, "errors.deadletterqueue.topic.name="+topic)
		if topic == "dlq.closed" { // the setting would be refused afterwards
			dial(t, b.addr).create(topic, 1)
		}
		x.fetch(1, "- - - [{0 0 1}]")
		x.fetch(0, "- - - []", verdict(0, wire.AcknowledgeReject))
		defer b.wantLog("cannot write dead letters", "dead_letter_topic="+topic, reason)
	}
	configureShareGroup(t, b.client(), "poison", "errors.deadletterqueue.topic.name=dlq.poison")
	m.fetch(1, "- - - [{0 0 1}]") // acquisition locks expire, so none is held across the steps of this test
	m.fetch(0, "- - - []", verdict(0, wire.AcknowledgeReject))
	const labels = `{group="poison",partition="0",state="dead_letter_pending",topic="poison"}`
	metric("streambus_share_unfinished_records"+labels, "1")
	metric(`streambus_share_group_lag{group="poison",partition="0",topic="poison"}`, "3")
	b.wantLog("cannot write dead letters", "dead_letter_topic=dlq.missing")
	metric(`streambus_share_group_dead_letter_topic_misconfigured{group="poison",reason="missing"}`, "1")
	create := []kadm.AlterConfig{{Name: "errors.deadletterqueue.auto.create.topics.enable", Value: new("true")}}
	if done, err := b.admin().AlterBrokerConfigs(t.Context(), create); err != nil || done[0].Err != nil {
		t.Fatal(done, err)
	}
	metric("streambus_share_dead_letters_total", "2")
	metric("streambus_share_unfinished_records"+labels, "0")
	metric(`streambus_share_group_lag{group="poison",partition="0",topic="poison"}`, "2")
	metric(`streambus_share_acknowledged_records_total{type="reject"}`, "3")
	defer b.wantLog("dead-letter topic is no longer misconfigured", "group=poison")

	t.Log("sessions are limited")
	extra := &rawShareMember{rawConn: dial(t, b.addr), group: m.group, id: "b", topic: m.topic}
	req := extra.request(1)
	req.MaxWaitMs = 1
	extra.expect(extra.send(2, req), "SHARE_SESSION_LIMIT_REACHED")

	t.Log("a client that exceeds its quota acquires nothing, on any connection")
	if _, err := connect(t, b.addr).AlterQuotas(t.Context(), admin.Entity{"client-id": "raw"},
		map[string]float64{"consumer_byte_rate": 1}, nil, false); err != nil {
		t.Fatal(err)
	}
	if resp := m.fetch(1, "- - - [{1 1 1}]"); resp.ThrottleTimeMs == 0 {
		t.Error("the fetch was not throttled")
	}
	m.rawConn = dial(t, b.addr)
	if resp := m.fetch(1, "- - - []", verdict(1, wire.AcknowledgeRelease)); resp.ThrottleTimeMs == 0 {
		t.Error("the next fetch was not throttled")
	}
}

// A queue reads records that are only in the bucket, and copies them into dead letters.
func TestShareTieredRecords(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), faultyDir(t), "offsets.topic.num.partitions=1")
	q := newWorkQueue(t, b.cl, "workers")
	q.produce(b.cl, 30)
	b.raw.awaitOffset("jobs", 0, earliestLocal, 30)
	defer q.start(t.Context(), 2, b.addr)()
	q.check(b.addr)
}
