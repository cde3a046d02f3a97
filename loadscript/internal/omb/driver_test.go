package omb

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

const smallWorkload = `
topics: 1
partitionsPerTopic: 4
messageSize: 1024
useRandomizedPayloads: true
subscriptionsPerTopic: 1
consumerPerSubscription: 1
producersPerTopic: 1
producerRate: 1000
testDurationMinutes: 1
`

const smallDriver = `name: Kafka
driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver
replicationFactor: 3
reset: true
topicConfig: |
  min.insync.replicas=2
  flush.messages=1
commonConfig: |
  bootstrap.servers=kafka1:9092,kafka2:9092
producerConfig: |
  # as much as fits
  acks=1
  linger.ms=10
  batch.size=2097152
  compression.type=lz4
  buffer.memory=1
consumerConfig: |
  auto.offset.reset=latest
  enable.auto.commit=true
  auto.commit.interval.ms=2000
`

func loadBoth(t *testing.T, driver string) (*script.Script, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"workload.yaml": smallWorkload, "driver.yaml": driver} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s, err := Load(filepath.Join(dir, "workload.yaml"), filepath.Join(dir, "driver.yaml"))
	var diags script.Errors
	if errors.As(err, &diags) {
		var out strings.Builder
		diags.Print(&out)
		return nil, out.String()
	}
	if err != nil {
		t.Fatal(err)
	}
	return s, ""
}

func TestDriverFile(t *testing.T) {
	s, diags := loadBoth(t, smallDriver)
	if diags != "" {
		t.Fatal(diags)
	}
	sc := s.Plan.Scenarios[0]
	p, c := sc.Produce[0], sc.Consume[0]
	if p.Acks != "1" || p.Idempotent || p.Linger != 10*time.Millisecond || p.BatchBytes != 2<<20 ||
		p.Compression != "lz4" || p.Topic.Replication != 3 || len(p.Topic.Config) != 2 {
		t.Errorf("%+v", p)
	}
	if c.Start != "latest" || c.Commit != (plan.Commit{Kind: "every", Every: 2 * time.Second}) {
		t.Errorf("%+v", c)
	}
	if len(sc.Verify) != 1 || sc.Verify[0] != plan.NoCorruption || strings.Join(s.Named, " ") != "kafka1:9092 kafka2:9092" {
		t.Errorf("verifies %v on %v", sc.Verify, s.Named)
	}
	s, _ = loadBoth(t, "name: Kafka")
	if f := s.Plan.Scenarios[0].Consume[0]; f.Commit.Kind != "poll" {
		t.Errorf("the benchmark's consumers commit after each poll, and these: %+v", f.Commit)
	}
}

func TestDriverFileErrors(t *testing.T) {
	for text, want := range map[string]string{
		"driverClass: io.openmessaging.benchmark.driver.pulsar.PulsarBenchmarkDriver": "driver.yaml:1:1: driverClass: is not the Kafka driver",
		"replicationFactor: x":                          "driver.yaml:1:1: replicationFactor: must be a whole number from 1 to 100",
		"producerConfig: |\n  acks=2\n":                 `driver.yaml:2:3: acks: must be one of all, 1, 0, not "2"`,
		"\nproducerConfig: |\n\n  acks=1\n  lingr.ms=2": "driver.yaml:5:3: lingr.ms: this Java client property is not supported",
		"commonConfig: |\n  security.protocol=SASL_SSL": "security.protocol: set authentication and TLS on the command line",
		"producerConfig: |\n  transactional.id=x":       "write a script for transactions",
		"producerConfig: |\n  acks":                     "acks: must be key=value",
		"pooledConfig: x":                               "pooledConfig: is not a setting of the Kafka driver",
		"- a":                                           "invalid driver file: want a mapping of settings",
		"a: [":                                          "invalid YAML",
	} {
		if _, got := loadBoth(t, text); !strings.Contains(got, want) {
			t.Errorf("%q: no %q in\n%s", text, want, got)
		}
	}
}

func FuzzDriver(f *testing.F) {
	f.Add([]byte(smallDriver))
	f.Add([]byte("producerConfig: \"a\\nb=c\"\ncommonConfig: {a: b}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := parseDriver("driver.yaml", text)
		if err != nil {
			return
		}
		if s, err := parse("workload.yaml", []byte(smallWorkload), d); err == nil && s.Plan.Check() != nil {
			t.Errorf("%q yields an invalid plan", text)
		}
	})
}
