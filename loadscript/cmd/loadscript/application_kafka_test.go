//go:build clients && e2e

package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/cluster/drill"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

var applicationRestarts = flag.Int("application.restarts", 10, "how many runs with a restart the correct applications must pass")

// application is a program in testdata/applications. Its arguments are the brokers, a name, a version, and its capacity in
// records per second. It reads NAME-in as group NAME, and writes NAME-out and NAME-dead.
type application struct {
	brokers string
	command []string
	// name and dir are set by start.
	name, dir string
}

// start runs a version until the test ends, and waits until it has joined its group.
func (a application) start(t *testing.T, version string, capacity int) application {
	a.name, a.dir = strings.Join(strings.Split(t.Name(), "/")[2:], "-"), t.TempDir()
	client, err := kgo.NewClient(kgo.SeedBrokers(a.brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if created, err := admin.CreateTopics(t.Context(), 3, 1, nil, a.name+"-in", a.name+"-out", a.name+"-dead"); err != nil || created.Error() != nil {
		t.Fatal(err, created.Error())
	}
	args := slices.Concat(a.command[1:], []string{a.brokers, a.name, version, fmt.Sprint(capacity)})
	process := supervise(t, a.dir, 0, exec.Command(a.command[0], args...))
	for {
		if g, _ := kclient.DescribeGroup(t.Context(), client, a.name, ""); g.State == "Stable" {
			return a
		}
		if !process.Running() {
			t.Fatal("the application has exited")
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// run runs a scenario with the given arguments, and requires that it fails for the given reason alone, or for none.
func (a application) run(t *testing.T, arguments, reason string) *report.Scenario {
	t.Helper()
	source := fmt.Sprintf(`name = %q
crash = [fault.restart_application(at = "3s")]
def invoices(timeout):
    return replies(name + "-out", match = "value.id", reply_match = "value.order", timeout = timeout,
        expect = ["value.total == request.value.amount"])
scenario("billing", produce(name + "-in", key = gen.uuid(), value = {"id": gen.uuid(), "amount": gen.int(1, 500)}, linger = "100ms"), %s)`,
		a.name, arguments)
	var flags []string
	if strings.Contains(arguments, "crash") {
		flags = []string{"--hook", fmt.Sprintf(`application=kill -KILL "$(cat '%s/0.pid')"`, a.dir)}
	}
	return a.runScript(t, source, reason, flags...)
}

// runScript is like run for a whole script. The result files are in a.dir/results.
func (a application) runScript(t *testing.T, source, reason string, flags ...string) *report.Scenario {
	t.Helper()
	path, out := filepath.Join(a.dir, "test.star"), filepath.Join(a.dir, "results")
	if err := os.RemoveAll(out); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"run", path, "--brokers", a.brokers, "--quiet", "--format", "json", "--out", out}, flags...)
	var stdout, stderr bytes.Buffer
	code := execute(t.Context(), args, &stdout, &stderr)
	var res report.Results
	if err := json.Unmarshal(stdout.Bytes(), &res); err != nil || len(res.Scenarios) != 1 {
		t.Fatalf("exit code %d, and no results: %v\n%s", code, err, &stderr)
	}
	t.Logf("%s: exit code %d %q %q", t.Name(), code, res.Verdict.Reasons, res.Bottlenecks())
	// A busy machine can delay the generator, which says nothing about the application.
	reasons := slices.DeleteFunc(slices.Clone(res.Verdict.Reasons), func(r string) bool { return strings.Contains(r, "invalid: generator") })
	if len(reasons) != min(len(reason), 1) || !strings.Contains(strings.Join(reasons, ""), reason) {
		_ = output.WriteVerdict(&stderr, &res, nil, false)
		t.Errorf("want the reason %q:\n%s", reason, &stderr)
	}
	return &res.Scenarios[0]
}

const (
	steadyLoad    = `watch(name), invoices("20s"), rate = "200/s", duration = "10s", drain = "20s"`
	loadWithCrash = `watch(name), invoices("1m"), rate = "100/s", duration = "5s", faults = crash`
	knownCapacity = 100
)

func (a application) test(t *testing.T) {
	t.Parallel()
	t.Run("at-least-once", a.testVersions)
	t.Run("exactly-once", a.testRestarts)
}

func (a application) testVersions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ version, arguments, reason string }{
		{"drops", steadyLoad, "reply.missing <= 0: 2"},
		{"wrong", steadyLoad, "reply.wrong <= 0: 2"},
		{"stops-committing", steadyLoad, "it made no commit in the last"},
		{"duplicates", loadWithCrash, "reply.repeated <= 0"},
	} {
		t.Run(c.version, func(t *testing.T) { a.start(t, c.version, 5000).run(t, c.arguments, c.reason) })
	}
	t.Run("capacity", func(t *testing.T) {
		a := a.start(t, "correct", knownCapacity)
		for flow, slo := range map[string]string{"watch(name)": "consume.lag_time.max < 20s", `invoices("20s")`: "reply.latency.p99 < 20s"} {
			s := a.run(t, fmt.Sprintf(`%s, executor = find_max_rate(%q, start = "63/s", hold = "12s")`, flow, slo), "")
			t.Logf("%s: %.0f/s after %d trials", flow, s.MaxRate, len(s.Probes))
			if math.Abs(s.MaxRate/knownCapacity-1) > 0.1 {
				t.Errorf("want %d/s within 10 %%: %+v", knownCapacity, s.Probes)
			}
		}
	})
}

func (a application) testRestarts(t *testing.T) {
	t.Parallel()
	a = a.start(t, "exactly-once", 5000)
	for seed := range *applicationRestarts {
		if s := a.run(t, fmt.Sprint(loadWithCrash, ", seed = ", seed+1), ""); s.Replies == nil || s.Replies.Answered != 500 {
			t.Errorf("replies: %+v", s.Replies)
		}
	}
}

// shopScript tests a service of shop.py, given its name and the checks. Transactions run one after another, so it has
// only five, which a slow machine also commits in time.
const shopScript = `name = %q
order = {
    "id": gen.uuid(), "customer": gen.pick(["ann", "bob", "eve"]), "amount": gen.int(-99, 99),
    "items": gen.list({"sku": gen.uuid()}, min = 0, max = 4),
}
out, dead = name + "-out", name + "-dead"
def outputs(topic, **more):
    return replies(topic, match = "value.id", timeout = "10s", **more)
def invoices(topic, **more):
    return outputs(topic, reply_match = {out: "value.order"}, expect = {out: ["value.total == request.value.amount"]}, **more)
scenario("shop", produce(name + "-in", key = order["customer"], value = order, transaction = txn(records = 50, abort = "30%%")),
    watch(name), %s rate = "50/s", duration = "5s")`

func (a application) testShop(t *testing.T) {
	t.Parallel()
	const (
		atLeastOnce = `thresholds = ["reply.repeated <= 1k"],`
		items       = `outputs(out, count = "value.items", distinct = "value.sku", expect = ["value.sku in request.value.items[].sku"]),`
		routes      = `invoices(out, when = ["value.amount > 0"]), outputs(dead, when = ["value.amount <= 0"]),`
		either      = `invoices([out, dead]), thresholds = ["reply.diverted_rate < 100%"],`
		eitherAgain = `invoices([out, dead]), thresholds = ["reply.diverted_rate < 100%", "reply.repeated <= 1k"],`
		hook        = "verify hook"
	)
	// A case without checks has the verify hook. The evidence is in the examples of the failure, or in the hook's output.
	for i, c := range []struct{ service, version, checks, reason, evidence string }{
		{"fan-out", "correct", items, "", ""},
		{"fan-out", "drops", items, "reply.missing", "got 1 of"},
		{"fan-out", "repeats-an-item", items + atLeastOnce, "reply.missing", "got 1 of"},
		{"fan-out", "reads-uncommitted", items, "reply.wrong", "transaction was aborted"},
		{"dead-letter", "correct", routes, "", ""},
		{"dead-letter", "correct", either, "", ""},
		{"dead-letter", "drops", routes, "reply.missing", "-dead\""},
		{"dead-letter", "bills-rejects", routes, "reply.wrong", "does not meet when"},
		{"dead-letter", "bills-rejects", either, "reply.repeated", "is a duplicate"},
		{"dead-letter", "retries-double", eitherAgain, "reply.wrong", "expected value.total"},
		{"count", "correct", "", "", ""},
		{"count", "counts-twice", "", hook, "the counts grew by"},
		{"sink", "correct", "", "", ""},
		{"sink", "drops", "", hook, "orders are not stored"},
		{"sink", "reads-uncommitted", "", hook, "aborted orders are stored"},
	} {
		t.Run(fmt.Sprint(c.service, "-", c.version, "-", i), func(t *testing.T) {
			t.Parallel()
			database := filepath.Join(testenv.MemDir(t), "shop.db")
			a := application{brokers: a.brokers, command: slices.Concat(a.command, []string{c.service, database})}.start(t, c.version, 0)
			var flags []string
			if c.checks == "" {
				flags = []string{"--hook", fmt.Sprintf("verify=%s testdata/applications/verify.py %s '%s' %s", a.command[0], c.service, database, a.name)}
			}
			// The second run meets the topics, the group and the state that the first has left.
			runs := 1
			if c.reason == "" {
				runs = 2
			}
			for range runs {
				s := a.runScript(t, fmt.Sprintf(shopScript, a.name, c.checks), c.reason, flags...)
				evidence, _ := os.ReadFile(filepath.Join(a.dir, "results", drill.LogFile))
				for _, threshold := range s.Thresholds {
					evidence = fmt.Appendf(evidence, "%q", threshold.Examples)
				}
				if !bytes.Contains(evidence, []byte(c.evidence)) || s.Warns(report.NotChecked) {
					t.Errorf("want %q in %s, and everything checked: %v", c.evidence, evidence, s.Warnings)
				}
			}
		})
	}
}

// statesScript sends the lives of orders to states.py, given its name.
const statesScript = `name = %q
order = gen.entity({"id": gen.uuid()})
def event(status, **more):
    return step(status, name + "-in", value = dict(order, status = status, event = gen.uuid()), **more)
scenario("states",
    lifecycle(event("created", next = {"paid": 90, "cancelled": 10}), event("paid", next = "shipped"),
        event("shipped", after = delays.uniform("0s", "200ms")), event("cancelled"), key = order["id"]),
    replies(name + "-out", match = "value.event", timeout = "20s", expect = ["value.transition == 'valid'"]),
    rate = "30/s", duration = "4s")`

func (a application) testStates(t *testing.T) {
	t.Parallel()
	for version, reason := range map[string]string{"correct": "", "concurrent": "reply.wrong"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			a := a.start(t, version, 0)
			s := a.runScript(t, fmt.Sprintf(statesScript, a.name), reason)
			evidence := slices.ContainsFunc(s.Thresholds, func(threshold report.Threshold) bool {
				return strings.Contains(fmt.Sprint(threshold.Examples), "paid after nothing")
			})
			if evidence != (reason != "") || s.Totals.Entities.Started != 120 {
				t.Errorf("entities %+v, thresholds %+v", s.Totals.Entities, s.Thresholds)
			}
		})
	}
}

// A Kafka Streams application and librdkafka services are tested on both kinds of broker. It takes about 12 minutes with
// -parallel 8.
func TestRealApplications(t *testing.T) {
	const jars, python = "../../../bin/clients/kafka-4", "../../../bin/clients/python/bin/python3"
	if _, err := os.Stat(jars); err != nil {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	classes := t.TempDir()
	if out, err := exec.Command("javac", "-proc:none", "-cp", jars+"/*", "-d", classes, "testdata/applications/Billing.java").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	java := append(strings.Fields("java -Xmx200m -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "+child.QuickJVM), "-cp", jars+"/*:"+classes, "Billing")
	for _, o := range []cluster.Options{
		{Kind: cluster.StreamBus, Binary: testenv.Program(t, "streambus")},
		{Kind: cluster.Kafka, KafkaHome: jars, Config: []string{"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"}},
	} {
		t.Run(o.Kind, func(t *testing.T) {
			t.Parallel()
			o.Nodes, o.Dir, o.Log = 1, testenv.MemDir(t), filepath.Join(t.TempDir(), "broker.log")
			c, err := cluster.Start(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Stop() })
			t.Run("streams", application{brokers: c.Addrs()[0], command: java}.test)
			t.Run("librdkafka", application{brokers: c.Addrs()[0], command: []string{python, "testdata/applications/billing.py"}}.test)
			t.Run("shop", application{brokers: c.Addrs()[0], command: []string{python, "testdata/applications/shop.py"}}.testShop)
			t.Run("states", application{brokers: c.Addrs()[0], command: []string{python, "testdata/applications/states.py"}}.testStates)
		})
	}
}
