//go:build e2e

package console

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// shop is three brokers with TLS and users, and the topics, groups and clients of a small company.
type shop struct {
	*harness.Cluster
	trusting *tls.Config
	root     *admin.Client // as alice, a super user
	clocks   []*harness.FaultInjector
	billing  *kgo.Client // stuck at a record that it cannot parse
	parsed   *kgo.Record // the last one before it
}

const poisonRecord = `{"id":"o-1013","total":"twelve euros"`

func startShop(t *testing.T) *shop {
	dir, trusting := harness.NewCerts(t)
	var users strings.Builder
	for _, user := range []string{"alice", "checkout", "billing", "analytics", "carol"} {
		fmt.Fprintf(&users, "%s:%s\n", user, harness.WebPassword)
	}
	if err := os.WriteFile(filepath.Join(dir, "users"), []byte(users.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &shop{trusting: trusting, Cluster: harness.NewCluster(t, func(t *testing.T) string { return testenv.MemDir(t) }, "web.listeners=https://127.0.0.1:0", "super.users=User:alice",
		"listener.security.protocol.map=CLIENTS:SASL_SSL,BROKERS:PLAINTEXT", "bootstrap.user.file="+filepath.Join(dir, "users"),
		"tls.cert.file="+filepath.Join(dir, certs.ServerFile), "tls.key.file="+filepath.Join(dir, certs.ServerKeyFile),
		"offsets.topic.num.partitions=3")}
	for i := range s.Settings {
		s.Settings[i] = append(s.Settings[i], "listeners="+strings.Replace(s.Members[i].Listeners(), "PLAINTEXT://", "CLIENTS://", 1))
		clock, own := harness.NewFailpoints(t, harness.NoFault)
		s.clocks, s.Failpoints[i] = append(s.clocks, clock), own
	}
	s.StartAll()
	var err error
	if s.root, err = admin.Connect(admin.Options{Brokers: []string{s.Brokers[0].Endpoint}, Timeout: harness.Timeout / 4,
		CAFile: filepath.Join(dir, certs.CAFile), User: "alice", Password: harness.WebPassword}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.root.Close)
	s.populate()
	return s
}

func (s *shop) must(_ any, err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *shop) as(user, clientID string, opts ...kgo.Opt) *kgo.Client {
	return harness.Client(s.T, s.Brokers[0].Endpoint, append(opts, kgo.ClientID(clientID), kgo.DialTLSConfig(s.trusting),
		kgo.SASL(scram.Auth{User: user, Pass: harness.WebPassword}.AsSha256Mechanism()))...)
}

func order(n int) *kgo.Record {
	status := []string{"PAID", "SHIPPED", "PAID", "CREATED"}[n%4]
	if n%1000 == 711 {
		status = "FAILED"
	}
	return &kgo.Record{Topic: "orders", Key: fmt.Appendf(nil, "o-%d", n), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}},
		Value: fmt.Appendf(nil, `{"id":"o-%d","status":%q,"total":%d.%02d,"customer":{"id":9223372036854775807,"country":"NL"}}`, n, status, n%240, n%100)}
}

func (s *shop) populate() {
	ctx := s.T.Context()
	s.must(s.root.CreateTopics(ctx, admin.NewTopic{Partitions: 6, Replication: 3, Settings: map[string]string{"retention.ms": "259200000"}}, "orders"))
	s.must(s.root.CreateTopics(ctx, admin.NewTopic{Partitions: 3, Replication: 3}, "clickstream", "payments", "shipments"))
	s.must(s.root.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: 3}, "invoices", "warehouse.inventory.stock-levels.compacted.v2"))
	var acls []admin.ACL
	for _, a := range []string{"checkout write topic * literal", "billing read topic invoices literal", "billing read group billing literal",
		"analytics read topic * literal", "analytics read group analytics- prefixed", "carol describe topic payments literal"} {
		w := strings.Fields(a)
		acls = append(acls, admin.ACL{Principal: "User:" + w[0], Host: "*", Permission: "ALLOW", Operation: w[1], Resource: w[2], Name: w[3], Pattern: w[4]})
	}
	s.must(s.root.CreateACLs(ctx, acls))
	s.must(s.root.AlterQuotas(ctx, admin.Entity{"user": "analytics"}, map[string]float64{"consumer_byte_rate": 50e6, "request_percentage": 200}, nil, false))

	registry := harness.Visit(s.T, s.Brokers[0].WebAddr().String(), s.trusting).As("alice",
		harness.WebPassword).With("Content-Type", "application/json")
	for _, added := range []string{"", `,{"name":"carrier","type":"string","default":""}`} {
		schema := `{"type":"record","name":"Shipment","fields":[{"name":"order","type":"string"}` + added + `]}`
		testenv.Eventually(s.T, "the schema is registered", func() bool {
			return registry.Send("POST", "/subjects/shipments-value/versions", fmt.Sprintf(`{"schema":%q}`, schema)).StatusCode == 200
		})
	}

	var records []*kgo.Record
	for n := 4000; n < 5000; n++ {
		records = append(records, order(n))
	}
	for n := 1010; n < 1020; n++ {
		records = append(records, &kgo.Record{Topic: "invoices", Key: order(n).Key, Value: order(n).Value})
	}
	records[1003].Value = []byte(poisonRecord)
	s.must(nil, s.as("checkout", "checkout-7f9c").ProduceSync(ctx, records...).FirstErr())

	s.billing = s.as("billing", "billing-2", kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("invoices"), kgo.DisableAutoCommit())
	var consumed []*kgo.Record
	for len(consumed) < 3 {
		fetches := s.billing.PollFetches(harness.Context(s.T))
		s.must(nil, fetches.Err())
		consumed = append(consumed, fetches.Records()...)
	}
	s.parsed = consumed[2]
	s.must(nil, s.billing.CommitRecords(ctx, s.parsed))
}

// advance moves the brokers' clocks ahead, so that a test need not wait for a group to count as stuck.
func (s *shop) advance(d time.Duration) {
	for _, clock := range s.clocks {
		clock.Recv()
		clock.Send(fmt.Sprintf("delay=0s full=false skew=%s", d))
		clock.Recv()
	}
	testenv.Eventually(s.T, "the brokers agree on the new time", func() bool {
		o, err := s.root.Overview(s.T.Context())
		return err == nil && !strings.Contains(strings.Join(o.Remarks, " "), "synchronize it with NTP")
	})
}

// generateTraffic produces and consumes at varying rates until the test ends, to fill the charts of the screenshots.
func (s *shop) generateTraffic() {
	ctx, cancel := context.WithCancel(s.T.Context())
	var wg sync.WaitGroup
	producer := s.as("checkout", "checkout-51be", kgo.ProducerLinger(20*time.Millisecond), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	for i, g := range [][]string{{"analytics-funnel", "clickstream", "orders"}, {"analytics-funnel", "clickstream", "orders"},
		{"analytics-fraud", "payments", "orders"}, {"analytics-tracking", "shipments"}} {
		consumer := s.as("analytics", fmt.Sprint(g[0], "-", i), kgo.ConsumerGroup(g[0]), kgo.ConsumeTopics(g[1:]...), kgo.AutoCommitInterval(time.Second))
		wg.Go(func() {
			for ctx.Err() == nil {
				consumer.PollFetches(ctx)
			}
		})
	}
	wg.Go(func() {
		for n, tick := 5000, 0; ctx.Err() == nil; tick++ {
			load := 5 + 2*math.Sin(float64(tick)/260) + math.Sin(float64(tick)/47)
			for i, topic := range slices.Repeat([]string{"orders", "clickstream", "clickstream", "clickstream", "payments", "shipments"}, int(load*3)) {
				if r := order(n + i); i%7 != 5 {
					r.Topic = topic
					producer.Produce(ctx, r, nil)
				}
			}
			n += 200
			time.Sleep(100 * time.Millisecond)
		}
	})
	s.T.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	testenv.Eventually(s.T, "the groups have started", func() bool {
		groups, _ := s.root.Groups(ctx)
		return len(groups) == 4
	})
}
