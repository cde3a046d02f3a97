package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

func TestProducerPerfTest(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"payloads": "a;;b;", "utf16": "\xff\xfea\x00\n\x00", "config": "acks=1\nbatch.size=100\ntransactional.id=mine\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ flags, prints, stored string }{
		{"--record-size 5 --producer-props acks=1 bootstrap.servers=BROKER buffer.memory=1 --throughput -1",
			`^4 records sent, .* 99.9th.\n(?s:.*)command line: note: buffer.memory is not applied`, `(=[A-Z]{5} ){4}`},
		{"--record-size 100 --throughput -1 --bootstrap-server BROKER", `^4 records sent`, `(=[A-Z]{100} ){4}`},
		{"--payload-monotonic --throughput=1e9 --bootstrap BROKER --key-distribution range --record-key-range 3 --verify",
			`^4 records sent`, `0=0 1=1 2=2 0=3 `},
		{"--payload-monotonic --throughput 500 --bootstrap-server BROKER --warmup-records 1 --print-metrics --reporting-interval 5",
			`^1 warmup records sent.*\n3 steady state records sent(?s:.*)produce.latency(?s:.*)has no effect`, `=0 =1 =2 =3 `},
		{"--payload-file DIR/utf16 --throughput -1 --bootstrap-server BROKER", `^4 records sent`, `(=a ){4}`},
		{"--payload-file DIR/payloads --payload-delimiter ; --throughput -1 --producer.config DIR/config --bootstrap-server BROKER " +
			"--command-property acks=all", `config:1: note: acks is not applied: the command line`, `(txn=a txn=b ){2}|(txn=b txn=a ){2}`},
	} {
		cluster := newTopicCluster(t)
		cluster.expect("producer-perf-test --topic t --num-records 4 "+strings.ReplaceAll(c.flags, "DIR", dir), plan.ExitPass, c.prints)
		var stored strings.Builder
		for _, r := range cluster.records() {
			if stamped := len(r.Headers) > 0; stamped != strings.Contains(c.flags, "--verify") {
				t.Errorf("%s: a record has the headers %v", c.flags, r.Headers)
			}
			if r.Attrs.IsTransactional() {
				stored.WriteString("txn")
			}
			fmt.Fprintf(&stored, "%s=%s ", r.Key, r.Value)
		}
		if !regexp.MustCompile("^(" + c.stored + ")$").MatchString(stored.String()) {
			t.Errorf("%s: the topic has %q", c.flags, &stored)
		}
	}
}

func TestConsumerPerfTest(t *testing.T) {
	t.Parallel()
	var records []*kgo.Record
	for i := range 8 {
		records = append(records, kgo.SliceRecord(make([]byte, (i+1)<<16)))
	}
	c := newTopicCluster(t, records...)
	const patient = "kafka-consumer-perf-test.sh --timeout 600000 --broker-list BROKER "
	c.expect(patient+"--topic t --messages 3 --group g --threads 1", plan.ExitPass,
		`^start.time, .*\n([\d-]{10} [\d:]{12}, ){2}0.3750, [\d.]+, 3(, [\d.]+){5}\n.*--threads has no effect`)
	// The group resumes at the fourth record, which has 0.25 MiB.
	c.expect(patient+"--include t|u --num-records 1 --group g --hide-header --show-detailed-stats --date-format yy'T'SSS", plan.ExitPass,
		`^\d\dT\d{3}, 0, 0.2500, `)
	c.expect(patient+"--topic t --num-records 1 --from-latest --timeout 200", plan.ExitPass, "only 0 of 1 records")
	c.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("t")).PollFetches(t.Context())
	c.expect(patient+"--topic t --num-records 1 --group billing", plan.ExitConfig, "choose another --group")
}

func TestPerfTestErrors(t *testing.T) {
	t.Parallel()
	c := newTopicCluster(t)
	const producer, consumer = "producer-perf-test --topic t --num-records 4 --record-size 9 ", "consumer-perf-test --messages 1 "
	for line, want := range map[string]string{
		"producer-perf-test":        "--num-records is required",
		producer:                    "--throughput is required",
		producer + "--througput 1":  "did you mean --throughput",
		producer + "--throughput 1": "name the cluster",
		producer + "--throughput 1 --payload-monotonic":            "exactly one of",
		producer + "--throughput 1 --warmup-records 4":             "less than --num-records",
		producer + "--throughput 1 --key-distribution random":      "--record-key-range",
		producer + "--throughput 1 --producer-props acks=2":        "command line: acks: must be",
		producer + "--throughput 1 --producer-props acks=1 secret": "property 2 of the command line",
		consumer + "--include x.* --broker-list BROKER":            "no topic matches",
		consumer:                                "exactly one of --topic and --include",
		consumer + "--topic t --date-format ww": "w is not supported",
	} {
		c.expect(line, plan.ExitConfig, want)
	}
}
