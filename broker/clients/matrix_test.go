//go:build clients

package clients

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	peerKind = flag.String("peer", "streambus",
		"broker under test: `streambus`, cluster for three brokers, or kafka to validate the tests themselves")
	onlyRows = flag.String("rows", "", "run the rows that match this `regexp` only")
	record   = flag.Bool("record", false, "write docs/reference/clients.md; needs all rows and StreamBus as the peer")
)

// rowLimit is the timeout of one row, since clients wait indefinitely for some responses.
const rowLimit = 5 * time.Minute

// row is one client.
type row struct {
	name     string
	from     string // where it is installed from
	cells    []cell
	run      func(*run) error // an error means that the program failed; cells without a result fail with it
	optional string           // why it may be missing
	costly   bool             // see testenv.Costly
}

var rows = []row{
	{name: "kcat", from: "Debian", cells: features, run: runKcat},
	{name: "franz-go", from: "go.mod", cells: features, run: runFranz},
	{name: "Java 3.9", from: "Maven", cells: features, run: runJava("kafka-3"), costly: true},
	{name: "Java 4.4", from: "Maven", cells: features, run: runJava("kafka-4")},
	{name: "librdkafka", from: "PyPI: confluent-kafka", cells: features, run: runPython("confluent.py")},
	{name: "kafka-python", from: "PyPI", cells: features, run: runPython("kafka_python.py")},
	{name: "kafkajs", from: "npm", cells: features, run: runNode("clients.js")},
	{name: "Sarama", from: "Go module", cells: features, run: runSarama("default"), costly: true},
	{name: "Sarama max", from: "Go module", cells: features, run: runSarama("max"), costly: true},
	{name: "Kafka's tools", from: "Maven", cells: tools, run: runTools, costly: true},
	{name: "Kafka Streams", from: "Maven", cells: streams, run: runStreams, costly: true},
	{name: "Share groups", from: "the clients above", cells: shareCells, run: runShares},
	{name: "confluent-kafka serializers", from: "PyPI", cells: serializers, run: withRegistry(runPython("serializers.py"))},
	{name: "franz-go pkg/sr", from: "go.mod", cells: serializers, run: withRegistry(runFranzSerde)},
	{name: "@kafkajs/confluent-schema-registry", from: "npm", cells: serializers, run: withRegistry(runNode("serializers.js"))},
}

// outcome is a cell's status ("pass", "fail" or "n.a.") and its reason.
type outcome struct{ status, reason string }

// run is a row in progress.
type run struct {
	t        *testing.T
	ctx      context.Context
	peer     *peer
	prefix   string   // of topics, groups and transactional IDs
	args     []string // for the program, after the address and the prefix
	version  string
	outcomes map[string]outcome
}

// report records a cell's outcome. A failure is never overwritten.
func (r *run) report(cell, status, reason string) {
	if old, ok := r.outcomes[cell]; ok && old.status == "fail" {
		return
	}
	r.outcomes[cell] = outcome{status, strings.TrimSpace(reason)}
}

// try runs a cell that is written in Go.
func (r *run) try(cell string, do func() error) {
	start := time.Now()
	if err := do(); err != nil {
		r.report(cell, "fail", err.Error())
	} else {
		r.report(cell, "pass", "")
	}
	r.t.Logf("%-26s %s %s (%.1fs)", cell, r.outcomes[cell].status, r.outcomes[cell].reason, time.Since(start).Seconds())
}

// result is a completed row.
type result struct {
	row
	version  string
	outcomes map[string]outcome
	calls    map[call]int
}

// TestClients runs each row. A single StreamBus broker is cheap, so there each row has its own and the rows run in
// parallel. The other peers are shared, and the rows take turns because the proxy counts the requests of one row.
func TestClients(t *testing.T) {
	only := regexp.MustCompile(*onlyRows)
	shared := startPeer(t, *peerKind)
	checkNotServed(t, shared)
	results := make([]result, len(rows))
	t.Cleanup(func() { // after the parallel rows
		launch.CheckLog(t, shared.Log.String()) // before anything is recorded
		if *record {
			recordMatrix(t, results)
		}
	})
	for i, row := range rows {
		if !only.MatchString(row.name) || row.usesRegistry() && *peerKind != "streambus" {
			continue
		}
		t.Run(row.name, func(t *testing.T) {
			if row.costly {
				testenv.Costly(t)
			}
			p := shared
			if *peerKind == "streambus" {
				t.Parallel()
				p = startPeer(t, *peerKind)
			}
			if !p.Running() {
				t.Fatalf("%s is gone:\n%s", p.name, p.Log)
			}
			results[i] = runRow(t, p, row, fmt.Sprintf("r%d-", i))
			checkExpected(t, results[i])
		})
	}
}

func recordMatrix(t *testing.T, results []result) {
	if slices.ContainsFunc(results, func(r result) bool { return r.outcomes == nil }) || *peerKind != "streambus" {
		t.Fatal("-record needs all rows and StreamBus")
	}
	if err := os.WriteFile("../../docs/reference/clients.md", document(results), 0o644); err != nil {
		t.Fatal(err)
	}
}

func runRow(t *testing.T, p *peer, w row, prefix string) result {
	ctx, cancel := context.WithTimeout(t.Context(), rowLimit)
	defer cancel()
	r := &run{t: t, ctx: ctx, peer: p, prefix: prefix, outcomes: map[string]outcome{}}
	p.proxy.take()
	start := time.Now()
	err := w.run(r)
	calls, hungUp := p.proxy.take()
	if err != nil {
		t.Logf("the program: %v", err)
	}
	for _, c := range w.cells {
		if w.optional != "" && errors.Is(err, errNotInstalled) {
			r.report(c.name, "n.a.", fmt.Sprintf("%v (optional: %s)", err, w.optional))
		}
		if _, ok := r.outcomes[c.name]; !ok {
			r.report(c.name, "fail", fmt.Sprintf("no result: %v", err))
		}
	}
	if w.cells[0].name == features[0].name {
		checkBatches(r)
		if *peerKind != "cluster" {
			checkCalls(r, calls)
		}
	}
	for c, n := range hungUp {
		t.Logf("%s closed %d connections after a request %s", p.name, n, c)
	}
	if len(hungUp) > 0 {
		t.Logf("its log ends with:\n%s", p.Log.Tail(2000))
	}
	t.Logf("%s %s: %.0f s", w.name, r.version, time.Since(start).Seconds())
	return result{w, r.version, r.outcomes, calls}
}

// checkExpected fails on unexpected failures and on unexpected passes.
func checkExpected(t *testing.T, res result) {
	for _, c := range res.cells {
		got, want := res.outcomes[c.name], expected(*peerKind, res.name, c)
		switch {
		case got.status == "fail" && want == "":
			t.Errorf("%s: %s", c.name, got.reason)
		case got.status == "fail" && want != "":
			t.Logf("%s fails as expected (%s): %s", c.name, want, got.reason)
			res.outcomes[c.name] = outcome{"expected", want}
		case got.status == "pass" && want != "":
			t.Errorf("%s passes but is expected to fail (%s): remove it from expect_test.go", c.name, want)
		}
	}
	for name := range res.outcomes {
		if !slices.ContainsFunc(res.cells, func(c cell) bool { return c.name == name }) {
			t.Errorf("result for %q, which is not a cell of this row", name)
		}
	}
}

// checkNotServed fails if the broker serves a key that notServed lists.
func checkNotServed(t *testing.T, p *peer) {
	if *peerKind != "streambus" {
		return
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(p.addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	served, err := kadm.NewClient(c).ApiVersions(t.Context())
	if err != nil || len(served) != 1 {
		t.Fatalf("ApiVersions: %v, %v", served, err)
	}
	for key, name := range notServed {
		for _, broker := range served {
			if _, max, ok := broker.KeyVersions(key); ok {
				t.Errorf("%s is served up to version %d: remove %d from notServed", name, max, key)
			}
		}
	}
}

func (c call) name() string { return kmsg.NameForKey(c.key) }

func (c call) String() string {
	return fmt.Sprintf("%s (%d) v%d", c.name(), c.key, c.version)
}

// installed returns the directory that install.sh fills.
func installed() string {
	dir, err := filepath.Abs("../../bin/clients")
	if err != nil {
		panic(err)
	}
	return dir
}
