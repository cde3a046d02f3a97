package groups

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareFetch(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), harness.AnyHTTP, harness.EnforceACLs, "allow.everyone.if.no.acl.found=true",
		"offsets.topic.num.partitions=1",
		"group.share.max.share.sessions=5")
	metric := func(sample, want string) {
		t.Helper()
		testenv.Eventually(t, sample+" is "+want, func() bool {
			_, all := harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
			return strings.Contains(all, "\n"+sample+" "+want+"\n")
		})
	}

	t.Log("a large batch is sent from its file")
	m := harness.JoinShareGroup(b, "large", strings.Repeat("x", 100_000))
	size := len(m.Fetch(1, "- - - [{0 0 1}]").Topics[0].Partitions[0].Records)
	metric(`streambus_sent_bytes_total{from="file"}`, fmt.Sprint(size))

	t.Log("a pipelined request ends the long poll before it")
	waiting, next := m.Send(2, m.NextRequest(1)), m.Send(2, m.NextRequest(0, harness.Acknowledgement(0, wire.AcknowledgeAccept)))
	m.Expect(waiting, "-")
	m.Expect(next, "- - - []")

	t.Log("a new ACL applies to a long poll, and to acknowledgements")
	m = harness.JoinShareGroup(b, "secret", "x")
	m.Fetch(1, "- - - [{0 0 1}]")
	waiting = m.Send(2, m.NextRequest(1))
	b.CreateACL(true, kmsg.ACLOperationWrite, "secret")
	if err := b.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "secret"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m.Expect(waiting, "- TOPIC_AUTHORIZATION_FAILED - []")
	m.Fetch(1, "- TOPIC_AUTHORIZATION_FAILED TOPIC_AUTHORIZATION_FAILED []", harness.Acknowledgement(0, wire.AcknowledgeAccept))

	t.Log("a dead letter waits until its topic accepts it")
	m = harness.JoinShareGroup(b, "poison", "x", "y", "z")
	for topic, reason := range map[string]string{"dlq.missing": "does not exist", "dlq.closed": "does not accept"} {
		x := harness.JoinShareGroup(b, "to-"+topic, "x")
		harness.ConfigureShareGroup(t, b.Client(), x.Group, "errors.deadletterqueue.topic.name="+topic)
		if topic == "dlq.closed" { // the setting would be refused afterwards
			harness.Dial(t, b.Endpoint).CreateTopic(topic, 1)
		}
		x.Fetch(1, "- - - [{0 0 1}]")
		x.Fetch(0, "- - - []", harness.Acknowledgement(0, wire.AcknowledgeReject))
		defer b.WantLog("cannot write dead letters", "dead_letter_topic="+topic, reason)
	}
	harness.ConfigureShareGroup(t, b.Client(), "poison", "errors.deadletterqueue.topic.name=dlq.poison")
	m.Fetch(1, "- - - [{0 0 1}]") // acquisition locks expire, so none is held across the steps of this test
	m.Fetch(0, "- - - []", harness.Acknowledgement(0, wire.AcknowledgeReject))
	const labels = `{group="poison",partition="0",state="dead_letter_pending",topic="poison"}`
	metric("streambus_share_unfinished_records"+labels, "1")
	metric(`streambus_share_group_lag{group="poison",partition="0",topic="poison"}`, "3")
	b.WantLog("cannot write dead letters", "dead_letter_topic=dlq.missing")
	metric(`streambus_share_group_dead_letter_topic_misconfigured{group="poison",reason="missing"}`, "1")
	create := []kadm.AlterConfig{{Name: "errors.deadletterqueue.auto.create.topics.enable", Value: new("true")}}
	if done, err := b.Admin().AlterBrokerConfigs(t.Context(), create); err != nil || done[0].Err != nil {
		t.Fatal(done, err)
	}
	metric("streambus_share_dead_letters_total", "2")
	metric("streambus_share_unfinished_records"+labels, "0")
	metric(`streambus_share_group_lag{group="poison",partition="0",topic="poison"}`, "2")
	metric(`streambus_share_acknowledged_records_total{type="reject"}`, "3")
	defer b.WantLog("dead-letter topic is no longer misconfigured", "group=poison")

	t.Log("sessions are limited")
	extra := &harness.RawShareMember{RawConn: harness.Dial(t, b.Endpoint), Group: m.Group, ID: "b", Topic: m.Topic}
	req := extra.NextRequest(1)
	req.MaxWaitMs = 1
	extra.Expect(extra.Send(2, req), "SHARE_SESSION_LIMIT_REACHED")

	t.Log("a client that exceeds its quota acquires nothing, on any connection")
	if _, err := harness.Connect(t, b.Endpoint).AlterQuotas(t.Context(), admin.Entity{"client-id": "raw"},
		map[string]float64{"consumer_byte_rate": 1}, nil, false); err != nil {
		t.Fatal(err)
	}
	if resp := m.Fetch(1, "- - - [{1 1 1}]"); resp.ThrottleTimeMs == 0 {
		t.Error("the fetch was not throttled")
	}
	m.RawConn = harness.Dial(t, b.Endpoint)
	if resp := m.Fetch(1, "- - - []", harness.Acknowledgement(1, wire.AcknowledgeRelease)); resp.ThrottleTimeMs == 0 {
		t.Error("the next fetch was not throttled")
	}
}

// A queue reads records that are only in the bucket, and copies them into dead letters.
func TestShareTieredRecords(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), "offsets.topic.num.partitions=1")
	q := newWorkQueue(t, b.Producer, "workers")
	q.produce(b.Producer, 30)
	b.Raw.AwaitOffset("jobs", 0, harness.EarliestLocal, 30)
	defer q.start(t.Context(), 2, b.Endpoint)()
	q.check(b.Endpoint)
}
