//go:build e2e

package operations

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMetricsReflectTraffic(t *testing.T) {
	t.Parallel()
	dir, _ := harness.NewCerts(t)
	oauth, _ := harness.NewSigner(t)
	b := harness.Start(t, t.TempDir(), append(append(harness.OverTLS(dir), oauth...), harness.AnyHTTP,
		"listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		harness.EnforceACLs, "allow.everyone.if.no.acl.found=true", "remote.storage.url="+t.TempDir())...)
	b.CreateACL(false, kmsg.ACLOperationDescribe, "secrets")
	c := b.Client(kgo.DefaultProduceTopic("a"), kgo.AllowAutoTopicCreation())
	for range 3 {
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("0123456789")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	consumer := b.Client(kgo.ConsumeTopics("a"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if n := len(consumer.PollFetches(harness.Context(t)).Records()); n == 0 {
		t.Fatal("nothing was consumed")
	}
	adm := b.Admin()
	var offsets kadm.Offsets
	offsets.AddOffset("a", 0, 1, -1)
	if err := adm.CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.DeleteTopics(t.Context(), "none"); err != nil {
		t.Fatal(err)
	}
	if err := adm.CommitAllOffsets(t.Context(), "bad \xff", offsets); err != nil { // not a valid label value
		t.Fatal(err)
	}
	if _, err := adm.ListEndOffsets(t.Context(), "secrets"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatal(err)
	}
	if err := b.Client(bySocket(b.Dir)).Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, own := harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
	for sample, want := range map[string]string{
		`streambus_produced_records_total{topic="a"}`:                                          "3",
		`streambus_partition_end_offset{partition="0",topic="a"}`:                              "3",
		`streambus_requests_total{api="Produce"}`:                                              "3",
		`streambus_request_seconds_count{api="Produce"}`:                                       "3",
		`streambus_requests_in_flight{api="Produce"}`:                                          "0",
		`streambus_request_errors_total{api="DeleteTopics",code="UNKNOWN_TOPIC_OR_PARTITION"}`: "1",
		`streambus_up_state{state="ready"}`:                                                    "1",
		`streambus_disk_failed`:                                                                "0",
		`streambus_ready`:                                                                      "1",
		`streambus_connection_panics_total`:                                                    "0",
		`streambus_requests_malformed_total`:                                                   "0",
		`streambus_group_series_left_out`:                                                      "1",
		`streambus_damaged_stretches`:                                                          "0",
		`streambus_connections_limit`:                                                          "10000",
	} {
		if got := harness.Sample(t, own, sample); got != want {
			t.Errorf("%s is %s, want %s", sample, got, want)
		}
	}
	for _, sample := range []string{`streambus_fetched_bytes_total{topic="a"}`,
		`streambus_commit_groups_total{durability="fsync"}`, `streambus_received_bytes_total`,
		`streambus_commit_seconds_count{durability="fsync"}`, `streambus_disk_free_bytes`, `streambus_connections`,
		`go_goroutines`, `process_open_fds`} {
		if got := harness.Sample(t, own, sample); got == "0" {
			t.Errorf("%s is 0", sample)
		}
	}
	_, kafka := harness.HTTPGet(t, b.HTTPAddr(), "/metrics/kafka")
	for sample, want := range map[string]string{
		`kafka_server_brokertopicmetrics_messagesin_total{topic="a"}`:                   "3",
		`kafka_topic_partition_current_offset{partition="0",topic="a"}`:                 "3",
		`kafka_topic_partition_oldest_offset{partition="0",topic="a"}`:                  "0",
		`kafka_consumergroup_current_offset{consumergroup="g",partition="0",topic="a"}`: "1",
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="a"}`:            "2",
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="a"}`:                      "2",
		`kafka_server_brokertopicmetrics_totalproducerequests_total`:                    "3",
		`kafka_brokers`: "1",
		`kafka_server_replicamanager_underreplicatedpartitions`: "0",
		`kafka_server_kafkaserver_brokerstate`:                  "3",
	} {
		if got := harness.Sample(t, kafka, sample); got != want {
			t.Errorf("%s is %s, want %s", sample, got, want)
		}
	}
	for _, series := range []string{`quantile="0.5",request="Fetch"`, `quantile="0.50",request="Fetch"`,
		`quantile="0.50",request="FetchConsumer"`, `quantile="0.999",request="Produce"`} {
		harness.Sample(t, kafka, "kafka_network_requestmetrics_totaltimems{"+series+"}")
	}
	harness.ConfigureShareGroup(t, c, "queue", "share.auto.offset.reset=earliest", "errors.deadletterqueue.topic.name=dlq.missing")
	b.Client(kgo.ShareGroup("queue"), kgo.ConsumeTopics("a")).PollFetches(harness.Context(t))
	b.CreateTopic("held")
	txn := b.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	if err := errors.Join(txn.BeginTransaction(), txn.ProduceSync(t.Context(), &kgo.Record{Topic: "held"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the open transaction is reported, and nothing else", func() bool {
		const stalled = "\nstreambus_partition_stable_offset_stalled_seconds{"
		_, own = harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
		return strings.Contains(own, stalled+`partition="0",topic="held"}`) && strings.Count(own, stalled) == 1
	})
	testenv.Eventually(t, "the topic is tiered and backed up, and the queue and its dead-letter topic have been probed", func() bool {
		_, own = harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
		return strings.Contains(own, "\nstreambus_backup_age_seconds ") && strings.Contains(own, "\nstreambus_remote_size_bytes{") &&
			strings.Contains(own, "\nstreambus_share_group_retention_used_ratio{") &&
			strings.Contains(own, "\nstreambus_share_group_dead_letter_topic_misconfigured{")
	})
	_, kafka = harness.HTTPGet(t, b.HTTPAddr(), "/metrics/kafka")
	everyNameIsDocumented(t, own+kafka)
}

// everyNameIsDocumented checks that each served metric is in docs/reference/metrics.md with its type, and that each
// unconditional documented metric is served.
func everyNameIsDocumented(t *testing.T, scraped string) {
	t.Helper()
	docs, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	served := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (\S+) (\S+)$`).FindAllStringSubmatch(scraped, -1) {
		served[m[1]] = true
		if strings.HasPrefix(m[1], "go_") || strings.HasPrefix(m[1], "process_") {
			continue
		}
		if !strings.Contains(string(docs), fmt.Sprintf("| `%s` | %s |", m[1], m[2])) {
			t.Errorf("%s (%s) is served and not documented", m[1], m[2])
		}
	}
	for _, d := range append(append([]*metrics.Def{}, metrics.Native...), metrics.Kafka...) {
		// Only a replica on a slow disk has these series, which package cluster tests.
		if !served[d.Name] && !strings.HasPrefix(d.Name, "streambus_partition_unflushed_committed_") {
			t.Errorf("%s is documented and not served", d.Name)
		}
	}
}

// A configured HTTP address must be available, and must be loopback unless --insecure is given.
func TestHTTPOnOtherAddresses(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	for _, c := range []struct {
		set, wantText string
		code          int
	}{
		{"http.listeners=http://" + busy.Addr().String(), "--set http.listeners=", 1},
		{"http.listeners=http://0.0.0.0:0", "--insecure", 78},
	} {
		_, stderr, code := output(t, nil, "broker", "--data-dir", t.TempDir(), "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", c.set)
		if code != c.code || !strings.Contains(stderr, c.wantText) {
			t.Errorf("%s: exit code %d, want %d:\n%s", c.set, code, c.code, stderr)
		}
	}
}

// A broker process serves HTTP until it exits.
func TestProcessDrainsWithHTTP(t *testing.T) {
	t.Parallel()
	p := harness.SpawnBroker(t, t.TempDir(), "PLAINTEXT://127.0.0.1:0", harness.AnyHTTP)
	p.WaitReady()
	m := regexp.MustCompile(`health and metrics are served.* http=(\S+)`).FindStringSubmatch(p.Log.String())
	if m == nil {
		t.Fatalf("the HTTP address is not logged:\n%s", p.Log)
	}
	addr, err := net.ResolveTCPAddr("tcp", m[1])
	if err != nil {
		t.Fatal(err)
	}
	if code, _ := harness.HTTPGet(t, addr, "/readyz"); code != 200 {
		t.Errorf("readyz: %d", code)
	}
	p.Signal(syscall.SIGTERM)
	if code := p.WaitExit(); code != 0 {
		t.Errorf("exit code %d:\n%s", code, p.Log)
	}
}

// A busy default HTTP port does not prevent startup. Other processes take and release that port at any time, but two
// running brokers cannot both have it.
func TestDefaultPortTaken(t *testing.T) {
	t.Parallel()
	var logs string
	for range 2 {
		p := harness.Spawn(t, "broker", "--data-dir", t.TempDir(), "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set",
			"commit.log.file.bytes=2097152", "--set", "commit.log.files=2")
		p.WaitReady()
		logs += p.Log.String()
	}
	if !strings.Contains(logs, "health probes and metrics are disabled") {
		t.Errorf("no warning is logged:\n%s", logs)
	}
}
