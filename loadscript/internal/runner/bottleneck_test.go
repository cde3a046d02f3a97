package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// planted is a scenario with a known bottleneck.
type planted struct {
	// cause is empty for a healthy run. mentions is a part of the sentence.
	cause, mentions string
	// produce, consume and scenario hold further arguments of those built-ins.
	produce, consume, scenario string
}

const (
	steadyLoad   = `rate = "200/s", duration = "6s", `
	limitE2E     = steadyLoad + `thresholds = ["e2e.latency.p99 < 500ms"], `
	limitProduce = steadyLoad + `thresholds = ["produce.latency.p99 < 200ms"], `
	hotKey       = `key = keys.hot(keys = 1000, hot = 0.001, share = 0.8)`
)

// plantedInScript holds the cases that need nothing of the cluster.
var plantedInScript = map[string]planted{
	"hot-partition": {"hot_partition", "of the records of 6 partitions", hotKey, `members = 6, think_time = "10ms"`, limitE2E},
	"slow-consumer": {"slow_consumer", "group billing", "", `members = 2, think_time = "16ms"`, limitE2E},
	"rebalance": {"rebalance", "group billing", "", `members = 1`,
		limitE2E + `faults = [fault.rebalance("billing", leave = 1, rejoin_after = "2s", at = "1s")]`},
	"healthy": {"", "", hotKey, `members = 2`, steadyLoad + `thresholds = ["e2e.latency.p99 < 1m"]`},
}

func (c planted) plan(t *testing.T, topic string) *plan.Plan {
	t.Helper()
	source := fmt.Sprintf(`t = topic(%q, partitions = 6, replication = 1)
scenario("planted", produce(t, %s), consume(t, group = "billing", %s), %s)`, topic, c.produce, c.consume, c.scenario)
	s, err := script.Load(t.Context(), script.Options{Path: "planted.star", Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

// check compares the bottleneck with the planted one, and looks for its sentence in every output.
func (c planted) check(t *testing.T, res *report.Results) {
	t.Helper()
	got := cmp.Or(res.Scenarios[0].Bottleneck, &report.Bottleneck{})
	t.Log(got.Text)
	var summary, page, junit strings.Builder
	if err := errors.Join(output.WriteVerdict(&summary, res, nil, false), output.WritePage(&page, res), output.WriteJUnit(&junit, res)); err != nil {
		t.Fatal(err)
	}
	if !res.Scenarios[0].Ran || got.Cause != c.cause || !strings.Contains(got.Text, c.mentions) {
		t.Fatalf("cause %q, want %q with %q:\n%s", got.Cause, c.cause, c.mentions, &summary)
	}
	for _, output := range []string{summary.String(), page.String(), junit.String()} {
		if !strings.Contains(html.UnescapeString(output), got.Text) {
			t.Errorf("the sentence is missing from %.40q", output)
		}
	}
}

// slowConn delays every produce request.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	// The API key follows the request's size.
	if len(b) > 6 && b[4] == 0 && kmsg.Key(b[5]) == kmsg.Produce {
		time.Sleep(200 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// threeFakes starts three brokers on an in-memory network, each of which leads two partitions of the topic.
func threeFakes(t *testing.T, topic string) fakeBroker {
	t.Helper()
	network := &mock.Network{}
	b := loopback(t, kfake.Ports(9092, 9093, 9094), kfake.ListenFn(network.Listen), kfake.SeedTopics(6, topic))
	b.dial = network.DialContext
	for p := range int32(6) {
		if err := b.MoveTopicPartition(topic, p, p%3); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

func TestBottlenecks(t *testing.T) {
	t.Parallel()
	testenv.SkipSlowRace(t)
	try := func(name string, c planted, segments int, prepare func(*fakeBroker)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := c.plan(t, "orders")
			if len(p.Scenarios[0].Faults) > 0 {
				newProtocol(&p.Scenarios[0])
			}
			bubble(t, func(t *testing.T) {
				b := threeFakes(t, "orders")
				if prepare != nil {
					prepare(&b)
				}
				if segments > 1 {
					c.check(t, inSegments(t, options(b, Options{}), p, segments))
				} else {
					c.check(t, run(t, b, p))
				}
			})
		})
	}
	slow := func(port string) func(*fakeBroker) {
		return func(b *fakeBroker) {
			dial := b.dial
			b.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err == nil && strings.HasSuffix(addr, port) {
					conn = slowConn{conn}
				}
				return conn, err
			}
		}
	}
	throttleOnce := func(b *fakeBroker) {
		fetches := 0
		b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			fetches++
			if fetches < 200 {
				return nil, nil, false
			}
			resp := r.ResponseKind().(*kmsg.FetchResponse)
			resp.ThrottleMillis = 2000
			return resp, nil, true
		})
	}
	for name, c := range plantedInScript {
		try(name, c, 1, nil)
	}
	slowBroker := planted{"slow_broker", "broker 1 ", "producers = 2", "members = 2", limitProduce}
	try("slow broker", slowBroker, 1, slow("9093"))
	try("slow broker, merged", slowBroker, 2, slow("9093"))
	try("quota", planted{"quota", "throttled the consumers", "", "", limitE2E}, 1, throttleOnce)
	try("max_in_flight", planted{"generator", "max_in_flight = 80", "", "", limitProduce + "max_in_flight = 80"}, 1, slow(""))

	// Each of these has a suspect that did not cause the failure.
	try("skewed keys and one slow member", planted{"slow_consumer", "", hotKey, `think_time = "8ms"`, limitE2E}, 1, nil)
	try("skewed keys and three slow brokers", planted{"cluster", "", hotKey, "", limitProduce}, 1, slow(""))
	try("a consumer quota and a long linger", planted{"generator", "with a linger of 5ms", `linger = "5ms"`, "",
		steadyLoad + `thresholds = ["produce.latency.p99 < 1ms"]`}, 1, throttleOnce)
	try("a short rebalance and slow members", planted{"slow_consumer", "", "", `members = 2, think_time = "25ms"`,
		limitE2E + `faults = [fault.rebalance("billing", join = 1, at = "1s")]`}, 1, nil)
}

func TestSaturatedCluster(t *testing.T) {
	t.Parallel()
	c := planted{"cluster", "of 200/s", "", "", steadyLoad}
	res := runMocked(t, mock.Options{Capacity: 100}, c.plan(t, "orders"))
	expect(t, res, plan.ExitPass)
	c.check(t, res)
}

func TestFailuresWithoutWaitingRecords(t *testing.T) {
	t.Parallel()
	const load = `rate = "100/s", duration = "3s", `
	unmeasured := planted{scenario: load + `thresholds = ["recovery.time < 5s"]`}
	unmeasured.check(t, runVirtual(t, unmeasured.plan(t, "orders")))

	rejected := planted{"rejected", "MESSAGE_TOO_LARGE", `value = gen.bytes(sizes.mix({100: 98, 5000: 2}))`, "", load}
	p := rejected.plan(t, "orders")
	p.Scenarios[0].Produce[0].Topic.Config = []plan.Config{{Name: "max.message.bytes", Value: "3000"}}
	res := runVirtual(t, p)
	rejected.check(t, res)
	if !noted(res, "topic orders limits a batch to max.message.bytes = 3000") {
		t.Errorf("the notes %q do not give the topic's limit", res.Scenarios[0].Notes)
	}
}
