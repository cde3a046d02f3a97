package console

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func linkNamed(label string) *regexp.Regexp { return regexp.MustCompile(`href="([^"]*)">` + label) }

func wantNotGreen(t *testing.T, p harness.WebPage) {
	t.Helper()
	if strings.Contains(p.HTML, "diagnosis ok") {
		t.Errorf("the page is green: %s", p.Text())
	}
}

func TestConsoleCountsDeadJobs(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), harness.AnyWeb, "offsets.topic.num.partitions=1")
	q := newFailedQueue(t, b.Endpoint, "jobs", true, &kgo.Record{Value: []byte("a")}, &kgo.Record{Partition: 1, Value: []byte("b")})
	v := b.Visitor()
	const page = "/console/group?name=jobs"
	p := v.Shows(page, "2 of its jobs did not succeed", "2 jobs failed and went to the dead-letter topic dlq.jobs", "Not redriven yet: 2")
	wantNotGreen(t, p)
	wantFound(v, p.Link(linkNamed("Show the dead letters")), "0/1", "0/0")
	v.Shows("/console/groups", "failed jobs")

	q.redrive(admin.RedriveOptions{}, "0:0 redriven, 0:1 redriven")
	v.Shows(page, "None waits to be redriven")
}

// The count of dropped jobs outlasts a restart, and continues after it.
func TestConsoleCountsDroppedJobs(t *testing.T) {
	t.Parallel()
	dir := testenv.MemDir(t)
	for round := range 2 {
		b := harness.Start(t, dir, harness.AnyWeb, "offsets.topic.num.partitions=1")
		if round == 0 {
			harness.CreateTopic(t, b.Admin(), "jobs", 1)
			_, err := harness.Connect(t, b.Endpoint).AlterSettings(t.Context(), admin.Resource{Group: "jobs"},
				map[string]string{"share.auto.offset.reset": "earliest"}, nil, false)
			if err != nil {
				t.Fatal(err)
			}
		}
		worker := b.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("jobs"))
		for _, outcome := range []kgo.AckStatus{kgo.AckReject, kgo.AckReject, kgo.AckAccept} {
			harness.ProduceRecords(t, worker, &kgo.Record{Topic: "jobs"})
			worker.MarkAcks(outcome, worker.PollFetches(harness.Context(t)).Records()...)
			if err := worker.FlushAcks(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		p := b.Visitor().Shows("/console/group?name=jobs", fmt.Sprintf("has dropped %d failed jobs", 2*round+2), "did not succeed")
		wantNotGreen(t, p)
		if link := p.Link(linkNamed("Show the last one")); !strings.HasSuffix(link, fmt.Sprint("/records/0/", 3*round+1)) {
			t.Errorf("the link is %s", link)
		}
		worker.Close()
		b.Stop()
	}
}

// A consumer that exceeds its poll interval leaves without a reason, and keeps its connection. One that stops closes it.
func TestConsoleDiagnosesPollInterval(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	b.SeedTopic("t", "good", "poison")
	v := b.Visitor()
	for _, protocol := range []string{"classic", "consumer"} {
		c := b.Client(kgo.ClientID("billing"))
		leave := joinWith(t, c, protocol)
		leave()
		v.Shows("/console/group?name="+protocol, "Consumer billing (127.0.0.1) has left the group but is still connected", "max.poll.interval.ms")
		c.Close()
		v.Shows("/console/group?name="+protocol, "The group has no members", "Start its consumers")
	}
}

// joinWith commits offset 1 of the topic t for a group that is named after a protocol, and joins it with that protocol.
func joinWith(t *testing.T, c *kgo.Client, protocol string) (leave func()) {
	send := func(req kmsg.Request) kmsg.Response {
		resp, err := c.Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	if err := kadm.NewClient(c).CommitAllOffsets(t.Context(), protocol, offsets); err != nil {
		t.Fatal(err)
	}

	if protocol == "consumer" {
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = protocol, "m", 60_000
		beat.SubscribedTopicNames, beat.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		send(beat)
		return func() { send(&kmsg.ConsumerGroupHeartbeatRequest{Group: protocol, MemberID: "m", MemberEpoch: -1}) }
	}
	join := &kmsg.JoinGroupRequest{Group: protocol, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
	join.MemberID = send(join).(*kmsg.JoinGroupResponse).MemberID
	send(join)
	return func() {
		send(&kmsg.LeaveGroupRequest{Group: protocol, Members: []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID}}})
	}
}

// The check says what clients experience, and a user's link lists only that user's ACLs.
func TestConsoleChecksPermissions(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("t")
	b.Login("al", "allow read topic other")
	b.Login("alice", "allow read topic t", "deny describe topic t")
	rule := func(permission, host string) admin.ACL {
		return admin.ACL{Principal: "User:al", Permission: permission, Host: host, Operation: "read", Resource: "topic", Name: "t", Pattern: "LITERAL"}
	}
	if _, err := b.Root.CreateACLs(t.Context(), []admin.ACL{rule("allow", "10.0.0.0/8"), rule("deny", "10.1.1.1")}); err != nil {
		t.Fatal(err)
	}
	v := b.Visitor()
	const check = "/console/access/check?operation=read&resource=topic&name=t&user="
	v.Shows(check+"*", "User:al 10.0.0.0/8 Yes", "User:al 10.1.1.1 No", "User:al any other address No",
		"User:alice any address No denied by: deny User:alice describe")
	v.Shows(check+"al+&host=10.2.2.2", "User:al 10.2.2.2 Yes")

	// Whoever is denied producing can still consume.
	b.Login("bob", "allow read topic t")
	v.Post(harness.FormURL("create-acl"), "principal", "bob", "permission", "deny", "operation", "produce", "resource", "topic", "name", "t")
	v.Shows(strings.Replace(check, "read", "write", 1)+"bob", "No denied by: deny User:bob write")
	v.Shows(check+"bob", "User:bob any address Yes")

	own := v.Get(v.Get("/console/access/users").Link(linkNamed("al<"))).Want(200, "10.1.1.1")
	if strings.Contains(own.Text(), "alice") {
		t.Errorf("the ACLs of al include those of alice: %s", own.Text())
	}
}
