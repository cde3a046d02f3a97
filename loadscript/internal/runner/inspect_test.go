package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// runScript runs a script, in a directory with order.proto, while another producer writes the values to the topic
// "out" with timestamps that are age old. The topic already holds the backlog, from an hour ago.
func runScript(t *testing.T, source string, age time.Duration, backlog, values []string) (res *report.Results) {
	dir := t.TempDir()
	const proto = `syntax = "proto3"; message Order { int32 total = 1; }`
	if err := os.WriteFile(filepath.Join(dir, "order.proto"), []byte(proto), 0o644); err != nil {
		t.Fatal(err)
	}
	s, err := script.Load(t.Context(), script.Options{Path: filepath.Join(dir, "x.star"), Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(1, "in", "out"))
		client := b.client(t, kgo.DefaultProduceTopic("out"), kgo.ProducerLinger(0))
		write := func(values []string, age time.Duration) {
			for _, v := range values {
				record := &kgo.Record{Value: []byte(v), Timestamp: time.Now().Add(-age)}
				if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
					t.Error(err)
				}
			}
		}
		write(backlog, time.Hour)
		res = runDuring(t, options(b, Options{}), s.Plan, time.Second, func() { write(values, age) })
	})
	return res
}

func TestRecordsOfOtherProducers(t *testing.T) {
	t.Parallel()
	const good, bad, protoGood, protoBad = `{"total": 5}`, `{"total": -1}`, "\x08\x05", "\x08\x00"
	const check = `expect = ["value.total > 0"]`
	for _, c := range []struct {
		name, args, thresholds string
		age                    time.Duration
		backlog, values        []string
		code                   plan.ExitCode
		says                   string
	}{
		{name: "latency without the backlog", args: `latency = "timestamp", ` + check, age: 3 * time.Second,
			thresholds: `"e2e.latency.p0.5 >= 2.9s", "e2e.latency.max < 4s", "consume.records >= 3", "consume.records <= 3"`,
			backlog:    []string{good}, values: []string{good, good}},
		{name: "clock ahead", args: `latency = "timestamp"`, age: -time.Minute, values: []string{good}, says: "timestamp in the future"},
		{name: "too few", args: `group = "g"`, thresholds: `"consume.records{group=g} >= 2"`, values: []string{good}, code: plan.ExitThreshold},
		{name: "wrong", args: check, values: []string{good, bad}, code: plan.ExitThreshold, says: `out/0 at offset 1: expected value.total > 0, got "-1"`},
		{name: "wrong but allowed", args: check, thresholds: `"consume.wrong <= 1"`, values: []string{good, bad}},
		{name: "protobuf", args: check + `, schema = "order.proto"`, values: []string{protoGood}},
		{name: "wrong protobuf", args: check + `, schema = "order.proto"`, values: []string{protoBad}, code: plan.ExitThreshold, says: `got "0"`},
		{name: "truncated protobuf", args: `schema = "order.proto"`, values: []string{"\x08"}, code: plan.ExitThreshold, says: "cannot be decoded"},
		{name: "no schema", args: check, values: []string{protoGood}, code: plan.ExitThreshold, says: "set schema"},
	} {
		t.Run(c.name, func(t *testing.T) {
			source := fmt.Sprintf(`scenario("s", consume("out", %s), duration = "3s", thresholds = [%s])`, c.args, c.thresholds)
			res := runScript(t, source, c.age, c.backlog, c.values)
			expect(t, res, c.code)
			if said := fmt.Sprint(res.Scenarios[0].Thresholds, res.Scenarios[0].Notes); !strings.Contains(said, c.says) {
				t.Errorf("the results lack %q: %s", c.says, said)
			}
		})
	}
}

func TestRepliesInProtobufWithoutARegistry(t *testing.T) {
	t.Parallel()
	const source = `scenario("s", produce("in", value = gen.protobuf("order.proto", gen.custom(lambda i: {"total": i + 1}, pool = 2), message = "Order")),
		replies("out", match = "value.total", timeout = "3s"%s), executor = records(2), rate = "10/s")`
	replies := []string{"\x08\x01", "\x08\x02"}
	res := runScript(t, fmt.Sprintf(source, `, schema = "order.proto"`), 0, nil, replies)
	expect(t, res, plan.ExitPass)
	if got := res.Scenarios[0].Replies.Answered; got != 2 {
		t.Errorf("%d requests were answered, want 2", got)
	}
	res = runScript(t, fmt.Sprintf(source, ""), 0, nil, replies)
	expect(t, res, plan.ExitInvalid)
	if reasons := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(reasons, "set schema") {
		t.Errorf("the verdict does not ask for the schema:\n%s", reasons)
	}
}
