package omb

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/wire/client"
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
  min.insync.replicas=1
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

// loadBoth returns the imported script or its diagnostics. Its notes include the properties that were not applied as written,
// and its Doc lists the brokers.
func loadBoth(t *testing.T, driver string) (*script.Script, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"workload.yaml": smallWorkload, "driver.yaml": driver} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s, file, err := Load(filepath.Join(dir, "workload.yaml"), filepath.Join(dir, "driver.yaml"), &client.Properties{})
	var diags script.Errors
	if errors.As(err, &diags) {
		var out strings.Builder
		diags.Print(&out)
		return nil, out.String()
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Doc = strings.Join(file.Brokers(nil), " ")
	for _, o := range file.Outcomes() {
		if o.Status != client.Applied {
			s.Notes = append(s.Notes, plan.Problem{Message: o.Name + " is not applied: " + o.Reason})
		} else if o.Reason != "" {
			s.Notes = append(s.Notes, plan.Problem{Message: o.Name + " is applied " + o.Reason})
		}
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
		p.Compression != "lz4" || p.Topic.Replication != 3 || len(p.Topic.Config) != 2 || p.Topic.Config[0].Value != "2" {
		t.Errorf("%+v", p)
	}
	if c.Start != "latest" || c.Commit != (plan.Commit{Kind: "every", Every: 2 * time.Second}) {
		t.Errorf("%+v", c)
	}
	if len(sc.Verify) != 1 || sc.Verify[0] != plan.NoCorruption || s.Doc != "kafka1:9092 kafka2:9092" {
		t.Errorf("verifies %v on %v", sc.Verify, s.Doc)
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
		"producerConfig: |\n  acks=2\n":                 `driver.yaml:2:3: acks: must be one of all, 1, 0`,
		"\nproducerConfig: |\n\n  acks=1\n  lingr.ms=2": "driver.yaml:5:3: lingr.ms: this Java client property is not supported",
		"commonConfig: |\n  sasl.mechanism=DIGEST":      "sasl.mechanism: must be one of",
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

func TestClientProperties(t *testing.T) {
	s, diags := loadBoth(t, `driverClass: io.openmessaging.benchmark.driver.redpanda.RedpandaBenchmarkDriver
producerConfig: |
  client.id=writer
  linger.ms=7
consumerConfig: |
  auto.commit.interval.ms=100
  enable.auto.commit=true
  fetch.min.bytes=1000
  fetch.max.wait.ms=3000
  fetch.max.bytes=4000
  max.partition.fetch.bytes=2000
commonConfig: |
  bootstrap.servers=a:1,\
    b:2
  client.id=any
  acks=0
  linger.ms=2
`)
	if diags != "" || len(s.Notes) != 1 || s.Notes[0].Message != "linger.ms is not applied: line 4 overrides it" {
		t.Fatal(diags, s)
	}
	p, c := s.Plan.Scenarios[0].Produce[0], s.Plan.Scenarios[0].Consume[0]
	if p.ClientID != "writer" || p.Acks != "0" || p.Linger != 7*time.Millisecond || s.Doc != "a:1 b:2" {
		t.Errorf("%+v on %v", p, s.Doc)
	}
	if c.ClientID != "any" || c.Commit.Every != 100*time.Millisecond ||
		c.Fetch != (plan.Fetch{MinBytes: 1000, MaxBytes: 4000, PartitionBytes: 2000, MaxWait: 3 * time.Second}) {
		t.Errorf("%+v", c)
	}
}

func TestUnappliedSettingsAreReported(t *testing.T) {
	cases := map[string]string{
		"reset: true": "reset is not applied",
		"driverClass: io.openmessaging.benchmark.driver.redpanda.tx.Driver": "driverClass is not applied",
		"consumerConfig: acks=1":                               "acks is not applied",
		"consumerConfig: auto.commit.interval.ms=5":            "auto.commit.interval.ms is not applied",
		"producerConfig: |\n acks=1\n enable.idempotence=true": "enable.idempotence is not applied",
		"producerConfig: batch.size=0":                         "batch.size is applied as 1536,",
		"consumerConfig: fetch.max.wait.ms=0":                  "fetch.max.wait.ms is applied as 10,",
		"consumerConfig: max.partition.fetch.bytes=104857600":  "max.partition.fetch.bytes is applied as 52428800,",

		"commonConfig: bootstrap.servers=a:1\nproducerConfig: bootstrap.servers=b:1": "bootstrap.servers is not applied",
		"consumerConfig: |\n enable.auto.commit=true\n auto.commit.interval.ms=0":    "auto.commit.interval.ms is applied as 1,",
	}
	for _, key := range []string{"key.serializer", "buffer.memory", "retries", "group.id", "max.in.flight.requests.per.connection"} {
		cases["commonConfig: "+key+"=1"] = key + " is not applied"
	}
	for text, want := range cases {
		if s, diags := loadBoth(t, text); diags != "" || len(s.Notes) != 1 || !strings.HasPrefix(s.Notes[0].Message, want) {
			t.Errorf("%q: want the note %q, got %s%+v", text, want, diags, s)
		}
	}
}

// A setting of the workload that the test adds must change the plan, be refused, or be named in a note.
func TestNoWorkloadSettingIsSilentlyIgnored(t *testing.T) {
	base, err := Parse("w.yaml", []byte(smallWorkload))
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range keys {
		value := map[string]string{"keyDistributor": "RANDOM_NANO", "randomBytesRatio": "0.5", "backlogDrainRatio": "0.5"}[k.name]
		s, err := Parse("w.yaml", []byte(smallWorkload+k.name+": "+cmp.Or(value, "2")))
		if err != nil || k.name == "producerIncrementRate" { // it needs a lower producerStartRate
			continue
		}
		if reflect.DeepEqual(s.Plan, base.Plan) && (len(s.Notes) != 1 || !strings.HasPrefix(s.Notes[0].Message, k.name)) {
			t.Errorf("%s has no effect, and the notes are %v", k.name, s.Notes)
		}
	}
}

func TestNoMessageHasASecret(t *testing.T) {
	const jaas = `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required`
	for _, text := range []string{
		"commonConfig: |\n  " + jaas + ` username="u" password="hunter2";`,
		"commonConfig: |\n  " + jaas + " \\\n    username=\"u\" \\\n    password=\"hunter2\";",
		"commonConfig: |\n  " + jaas + "\n  password=hunter2\n  hunter2\n  hunter2==",
		"commonConfig: |\n  ssl.key.password: hunter2",
		"commonConfig: >\n  acks=all\n  ssl.key.password=hunter2",
		"commonConfig:\n  bootstrap.servers=a:1\n  ssl.key.password=hunter2",
		`commonConfig: "acks=2\nssl.key.password=hunter2"`,
		"commonConfig: {ssl.key.password: hunter2}",
		"commonConfig: |\n  acks=all\nssl.key.password=hunter2\n",
		"topicConfig: |\n  ssl.key.password=hunter2",
		"schemaRegistryAuth: hunter2\npassword: *hunter2",
		"accessKey: hunter2",
		"commonConfig: |\n  bootstrap.servers=SASL_SSL://u:hunter2@a:1",
	} {
		var asWorkload strings.Builder
		_, err := Parse("driver.yaml", []byte(text))
		err.(script.Errors).Print(&asWorkload)
		if s, diags := loadBoth(t, text); strings.Contains(fmt.Sprint(diags, asWorkload.String(), s, cmp.Or(s, &script.Script{}).Plan), "hunter2") {
			t.Errorf("%q:\n%s%s%v", text, diags, asWorkload.String(), s)
		}
	}
}

func FuzzDriver(f *testing.F) {
	f.Add([]byte(smallDriver))
	f.Add([]byte("producerConfig: \"a\\nb=c\"\ncommonConfig: {a: b}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		d := newDriver()
		if d.parse("driver.yaml", text) != nil {
			return
		}
		if s, err := parse("workload.yaml", []byte(smallWorkload), d); err == nil && s.Plan.Check() != nil {
			t.Errorf("%q yields an invalid plan", text)
		}
	})
}
