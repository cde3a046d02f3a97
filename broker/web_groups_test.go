package broker_test

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// TestConsoleDiagnosesGroups moves the broker's clock instead of waiting for groups to be overdue.
func TestConsoleDiagnosesGroups(t *testing.T) {
	t.Parallel()
	clock, own := failpoints(t, healthy)
	b := startWith(t, broker.Options{Failpoints: own}, memDir(t), anyWeb, "log.retention.check.interval.ms=10",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	clock.recv()
	root, v := connect(t, b.addr), b.visitor()
	// consume starts a group on the topic of the same name. It commits offset 1.
	consume := func(name string) *kgo.Client {
		if err := root.ResetOffsets(t.Context(), name, []admin.OffsetReset{{Topic: name, To: 1}}); err != nil {
			t.Fatal(err)
		}
		return b.client(kgo.ClientID(name+"-1"), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())
	}
	for _, name := range []string{"stuck", "blocked", "done", "throttled", "queue"} {
		b.topic(name)
	}
	producer := b.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, name := range []string{"stuck", "stuck", "blocked", "throttled", "throttled", "queue", "queue"} {
		produceRecords(t, producer, &kgo.Record{Topic: name, Value: []byte(strings.Repeat("poison ", 1000))})
	}
	b.openTransaction("slow-writer", "blocked", "pending")
	if err := b.openTransaction("writer", "done", "only").EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if _, err := root.AlterQuotas(t.Context(), admin.Entity{"client-id": "throttled-1"},
		map[string]float64{"consumer_byte_rate": 10}, nil, false); err != nil {
		t.Fatal(err)
	}
	if _, err := root.Consume(t.Context(), admin.ConsumeOptions{Topic: "queue", ShareGroup: "queue", From: admin.Position{Kind: admin.AtStart}, Max: 1},
		func(*admin.Record) error { return nil }); err != nil {
		t.Fatal(err)
	}
	stuck := consume("stuck")
	consume("blocked")
	consume("done")
	consume("throttled")
	// A group that has committed in one topic, and receives the first record of another after its assignment.
	b.topic("uncommitted")
	if err := root.ResetOffsets(t.Context(), "fresh", []admin.OffsetReset{{Topic: "done", To: 2}, {Topic: "queue", To: 0}}); err != nil {
		t.Fatal(err)
	}
	b.client(kgo.ConsumerGroup("fresh"), kgo.ConsumeTopics("done", "uncommitted"), kgo.DisableAutoCommit())
	v.shows("/console/group?name=fresh", "uncommitted-0", "has consumed every record", "queue-0 not subscribed", "Lag 0 records")
	produceRecords(t, producer, &kgo.Record{Topic: "uncommitted", Timestamp: time.Now().Add(time.Minute)})
	clock.skew(time.Hour)
	v.shows("/console/group?name=fresh", "Partition uncommitted-0 is stuck before its first commit", "Lag 1 records")

	p := v.shows("/console/group?name=stuck",
		"Partition stuck-0 is stuck at offset 1: stuck-1 (127.0.0.1) has not committed for ", "Behind 1h", "joined")
	v.get(p.link(regexp.MustCompile(`href="([^"]*)">Show that record`))).want(http.StatusOK, "Offset 1", "poison")
	v.shows("/console/group?name=blocked", "blocked at offset 1 by a transaction that has been open for 1h")
	v.shows("/console/group?name=done", "has consumed every record", "Lag 1 ", "Behind 0s") // only the marker is left
	v.shows("/console/group?name=throttled", "A fetch quota throttles throttled-1")
	v.shows("/console/group?name=queue", "Share group", "no members, and its lag is 1 record", "Dead letters pending")
	reset := formURL("reset-offsets", "group", "queue")
	plan := regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(v.post(reset, "to", "start").want(http.StatusOK).html)
	v.post(reset, "to", "start", "plan", html.UnescapeString(plan[1])).want(http.StatusSeeOther)
	v.shows("/console/group?name=queue", "Share group", "its lag is 2 records")
	stuck.Close()
	v.shows("/console/group?name=stuck", "no members, and its lag is 1 record", "left; client reason:")
	v.get("/console/group?name=missing").want(http.StatusNotFound)
}

// W2: a group's lag includes only the topics that the user may describe.
func TestConsoleHidesLagOfHiddenTopics(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("open", "a")
	b.topic("secret", "a", "b", "c", "d")
	b.commit("g", "open", 0)
	b.commit("g", "secret", 0)
	b.visitor().get("/console/group?name=g").want(http.StatusOK, "its lag is 5 records")
	v := b.login("partial", "allow describe group g", "allow describe topic open")
	if p := v.get("/console/group?name=g").want(http.StatusOK, "its lag is 1 record"); strings.Contains(p.html, "secret") {
		t.Error(p.text())
	}
	v.get("/console/group?name=missing").want(http.StatusForbidden) // not 404, which would reveal which groups exist
}

// W2: a client's rebalance reason may name a hidden topic, even one of which the group has kept no trace.
func TestConsoleHidesClientReasons(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("open", "a")
	b.topic("secret", "a")
	b.commit("g", "open", 0)
	member := b.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("secret"), kgo.DisableAutoCommit())
	if err := member.PollFetches(within(t, testTimeout)).Err(); err != nil {
		t.Fatal(err)
	}
	member.Close()
	b.visitor().shows("/console/group?name=g", "left; client reason:")
	v := b.login("partial", "allow describe group g", "allow describe topic open")
	if p := v.get("/console/group?name=g").want(http.StatusOK, ") left"); strings.Contains(p.html, "client reason") {
		t.Error(p.text())
	}
}

func TestConsoleClients(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("orders")
	b.login("carol", "allow describe topic orders")
	v := b.visitor()

	c := b.client(kgo.ClientID("checkout"), kgo.SoftwareNameAndVersion("some-library", "1.2.3"), kgo.ProducerBatchMaxBytes(4<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 2e6)}).FirstErr(); err == nil {
		t.Fatal("the broker accepted an oversized batch")
	}
	v.shows("/console/clients", "checkout User:ANONYMOUS at 127.0.0.1", "some-library 1.2.3", "2 MB")
	c.Close()
	testenv.Eventually(t, "the closed client is gone", func() bool { return !strings.Contains(v.get("/console/clients").html, "checkout") })

	for _, password := range []string{"not-the-password", webPassword} {
		carol := client(t, b.Address("SASL_PLAINTEXT").String(), kgo.SASL(plain.Auth{User: "carol", Pass: password}.AsMechanism()),
			kgo.DisableIdempotentWrite())
		if carol.Ping(t.Context()) == nil {
			_ = carol.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}) // it is denied
		}
		carol.Close()
	}
	visit(t, b.addr, nil).get("/")
	p := v.shows("/console/clients/refused", "raise the topic's max.message.bytes", "authentication wrong password",
		"write on topic orders: no ACL allows it streambus acl create --allow User:carol --operation write --topic orders",
		"received an HTTP request Fix: this port serves the Kafka protocol")
	if strings.Contains(p.html, "not-the-password") {
		t.Error("the page shows a password")
	}
	v.get(p.link(regexp.MustCompile(`href="([^"]*)">Review`))).want(http.StatusOK, "User:carol --operation write --topic orders")
}
