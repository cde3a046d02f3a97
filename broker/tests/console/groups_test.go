package console

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// TestConsoleDiagnosesGroups moves the broker's clock instead of waiting for groups to be overdue.
func TestConsoleDiagnosesGroups(t *testing.T) {
	t.Parallel()
	clock, own := harness.NewFailpoints(t, harness.NoFault)
	b := harness.StartWith(t, broker.Options{Failpoints: own}, harness.MemDir(t), harness.AnyWeb, "log.retention.check.interval.ms=10",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	clock.Recv()
	root, v := harness.Connect(t, b.Endpoint), b.Visitor()
	// consume starts a group on the topic of the same name. It commits offset 1.
	consume := func(name string) *kgo.Client {
		if err := root.ResetOffsets(t.Context(), name, []admin.OffsetReset{{Topic: name, To: 1}}); err != nil {
			t.Fatal(err)
		}
		return b.Client(kgo.ClientID(name+"-1"), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())
	}
	for _, name := range []string{"stuck", "blocked", "done", "throttled", "queue"} {
		b.CreateTopic(name)
	}
	producer := b.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, name := range []string{"stuck", "stuck", "blocked", "throttled", "throttled", "queue", "queue"} {
		harness.ProduceRecords(t, producer, &kgo.Record{Topic: name, Value: []byte(strings.Repeat("poison ", 1000))})
	}
	openTransaction(b, "slow-writer", "blocked", "pending")
	if err := openTransaction(b, "writer", "done", "only").EndTransaction(t.Context(), kgo.TryCommit); err != nil {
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
	b.CreateTopic("uncommitted")
	if err := root.ResetOffsets(t.Context(), "fresh", []admin.OffsetReset{{Topic: "done", To: 2}, {Topic: "queue", To: 0}}); err != nil {
		t.Fatal(err)
	}
	b.Client(kgo.ConsumerGroup("fresh"), kgo.ConsumeTopics("done", "uncommitted"), kgo.DisableAutoCommit())
	v.Shows("/console/group?name=fresh", "uncommitted-0", "has consumed every record", "queue-0 not subscribed", "Lag 0 records")
	harness.ProduceRecords(t, producer, &kgo.Record{Topic: "uncommitted", Timestamp: time.Now().Add(time.Minute)})
	clock.Skew(time.Hour)
	v.Shows("/console/group?name=fresh", "Partition uncommitted-0 is stuck before its first commit", "Lag 1 records")

	p := v.Shows("/console/group?name=stuck",
		"Partition stuck-0 is stuck at offset 1: stuck-1 (127.0.0.1) has not committed for ", "Behind 1h", "joined")
	v.Get(p.Link(regexp.MustCompile(`href="([^"]*)">Show that record`))).Want(http.StatusOK, "Offset 1", "poison")
	v.Shows("/console/group?name=blocked", "blocked at offset 1 by a transaction that has been open for 1h")
	v.Shows("/console/group?name=done", "has consumed every record", "Lag 1 ", "Behind 0s") // only the marker is left
	v.Shows("/console/group?name=throttled", "A fetch quota throttles throttled-1")
	v.Shows("/console/group?name=queue", "Share group", "no members, and its lag is 1 record", "Dead Dropped")
	reset := harness.FormURL("reset-offsets", "group", "queue")
	plan := regexp.MustCompile(`name="plan" value="([^"]*)"`).FindStringSubmatch(v.Post(reset, "to", "start").Want(http.StatusOK).HTML)
	v.Post(reset, "to", "start", "plan", html.UnescapeString(plan[1])).Want(http.StatusSeeOther)
	v.Shows("/console/group?name=queue", "Share group", "its lag is 2 records")
	stuck.Close()
	v.Shows("/console/group?name=stuck", "no members, and its lag is 1 record", "left; client reason:")
	v.Get("/console/group?name=missing").Want(http.StatusNotFound)
}

// W2: a group's lag includes only the topics that the user may describe.
func TestConsoleHidesLagOfHiddenTopics(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("open", "a")
	b.SeedTopic("secret", "a", "b", "c", "d")
	b.SeedGroup("g", "open", 0)
	b.SeedGroup("g", "secret", 0)
	b.Visitor().Get("/console/group?name=g").Want(http.StatusOK, "its lag is 5 records")
	v := b.Login("partial", "allow describe group g", "allow describe topic open")
	if p := v.Get("/console/group?name=g").Want(http.StatusOK, "its lag is 1 record"); strings.Contains(p.HTML, "secret") {
		t.Error(p.Text())
	}
	v.Get("/console/group?name=missing").Want(http.StatusForbidden) // not 404, which would reveal which groups exist
}

// W2: a client's rebalance reason may name a hidden topic, even one of which the group has kept no trace.
func TestConsoleHidesClientReasons(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("open", "a")
	b.SeedTopic("secret", "a")
	b.SeedGroup("g", "open", 0)
	member := b.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("secret"), kgo.DisableAutoCommit())
	if err := member.PollFetches(harness.Context(t)).Err(); err != nil {
		t.Fatal(err)
	}
	member.Close()
	b.Visitor().Shows("/console/group?name=g", "left; client reason:")
	v := b.Login("partial", "allow describe group g", "allow describe topic open")
	if p := v.Get("/console/group?name=g").Want(http.StatusOK, ") left"); strings.Contains(p.HTML, "client reason") {
		t.Error(p.Text())
	}
}

func TestConsoleClients(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("orders")
	b.Login("carol", "allow describe topic orders")
	v := b.Visitor()

	c := b.Client(kgo.ClientID("checkout"), kgo.SoftwareNameAndVersion("some-library", "1.2.3"), kgo.ProducerBatchMaxBytes(4<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 2e6)}).FirstErr(); err == nil {
		t.Fatal("the broker accepted an oversized batch")
	}
	v.Shows("/console/clients", "checkout User:ANONYMOUS at 127.0.0.1", "some-library 1.2.3", "2 MB")
	c.Close()
	testenv.Eventually(t, "the closed client is gone", func() bool { return !strings.Contains(v.Get("/console/clients").HTML, "checkout") })

	for _, password := range []string{"not-the-password", harness.WebPassword} {
		carol := harness.Client(t, b.Address("SASL_PLAINTEXT").String(), kgo.SASL(plain.Auth{User: "carol", Pass: password}.AsMechanism()),
			kgo.DisableIdempotentWrite())
		if carol.Ping(t.Context()) == nil {
			_ = carol.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}) // it is denied
		}
		carol.Close()
	}
	harness.Visit(t, b.Endpoint, nil).Get("/")
	p := v.Shows("/console/clients/refused", "raise the topic's max.message.bytes", "authentication wrong password",
		"write on topic orders: no ACL allows it streambus acl create --allow User:carol --operation write --topic orders",
		"received an HTTP request Fix: this port serves the Kafka protocol")
	if strings.Contains(p.HTML, "not-the-password") {
		t.Error("the page shows a password")
	}
	v.Get(p.Link(regexp.MustCompile(`href="([^"]*)">Review`))).Want(http.StatusOK, "User:carol --operation write --topic orders")
}
