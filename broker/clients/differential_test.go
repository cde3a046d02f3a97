//go:build clients

package clients

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// kafkaFacts has one line for each client in each situation, "SITUATION LIBRARY ROLE: FACT; FACT…". TestDifferentialOfKafka writes it.
const kafkaFacts = "testdata/differential.txt"

// variantLibraries are other versions or configurations of a library. The short form leaves them out.
var variantLibraries = []string{"java3", "kcat", "saramamax"}

// TestDifferential compares what applications see on StreamBus with what they saw on Apache Kafka. TEST_NIGHTLY selects the long form.
func TestDifferential(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	d := differential{product: streamBus, allowed: knownDifferences, kafka: readFacts(t)}
	d.run(t)
}

// TestDifferentialOfKafka checks the recorded facts against a cluster of Apache Kafka. With -record it rewrites them.
func TestDifferentialOfKafka(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it needs TEST_NIGHTLY=1, which make test-differential sets")
	}
	races := slices.DeleteFunc(slices.Clone(knownDifferences), func(k knownDifference) bool { return k.occurs != onBoth })
	d := differential{product: apacheKafka, allowed: races, kafka: readFacts(t), recording: *record}
	d.run(t)
}

// differential runs the situations on one product.
type differential struct {
	product   product
	allowed   []knownDifference
	recording bool

	mu    sync.Mutex
	kafka map[string][]string // the facts by "SITUATION LIBRARY ROLE"
}

// testbed is a cluster with one process for each library.
type testbed struct {
	cluster   *comparedCluster
	reporters *reporters
}

func (d *differential) start(t *testing.T, settings []string) testbed {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(libraries)), func(name string) bool {
		return !testenv.Nightly() && slices.Contains(variantLibraries, name)
	})
	c := startComparedCluster(t, d.product, settings)
	bed := testbed{c, startReporters(t, c.seeds(), names...)}
	o := newOperator(t, c)
	o.awaitISR()
	o.placeCoordinators()
	return bed
}

func (d *differential) run(t *testing.T) {
	shared := d.start(t, nil)
	// The subtests mostly wait, so they use goroutines and leave the slots of t.Parallel to other tests.
	var running sync.WaitGroup
	for _, s := range situations {
		switch {
		case s.long && !testenv.Nightly():
		case s.settings != nil:
			t.Run(s.name, func(t *testing.T) { d.try(t, s, d.start(t, s.settings)) })
		case s.exclusive || testenv.Nightly(): // more clients at once would overload Kafka on a small machine
			running.Wait()
			t.Run(s.name, func(t *testing.T) { d.try(t, s, shared) })
		default:
			running.Go(func() { t.Run(s.name, func(t *testing.T) { d.try(t, s, shared) }) })
		}
	}
	running.Wait()
}

// try runs one situation, and compares or records its facts.
func (d *differential) try(t *testing.T, s situation, bed testbed) {
	for id, n := range bed.cluster.nodes {
		if !n.process.Running() {
			t.Fatalf("broker %d is down after an earlier situation", id)
		}
	}
	r := &trial{operator: newOperator(t, bed.cluster), reporters: bed.reporters, output: s.name + "-output", input: s.name + "-input",
		stored: map[string][]seenRecord{}, stuck: map[string]bool{}}
	keys := map[string]string{} // by the client's name
	for library := range bed.reporters.drivers {
		for role := range strings.FieldsSeq(s.roles) {
			if !hasRole(library, role) {
				continue
			}
			name, key := library+"-"+s.name+"-"+role, s.name+" "+library+" "+role
			keys[name] = key
			if role == "consumer" {
				r.consumers = append(r.consumers, name)
			} else {
				r.producers = append(r.producers, name)
			}
		}
	}
	s.run(r)
	got := map[string][]string{}
	for name, facts := range r.finish() {
		got[keys[name]] = facts
	}
	if r.operatorFacts != nil {
		got[s.name+" operator"] = r.operatorFacts
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recording {
		maps.Copy(d.kafka, got)
		writeFacts(t, d.kafka)
	}
	d.compare(t, got)
}

// compare fails for each difference that has no reason, and for each reason that applies to a client without that difference.
func (d *differential) compare(t *testing.T, got map[string][]string) {
	for _, key := range slices.Sorted(maps.Keys(got)) {
		want, recorded := d.kafka[key]
		if !recorded {
			t.Errorf("%s is not in %s: run make test-differential RECORD=1\n  this run: %s", key, kafkaFacts, strings.Join(got[key], "; "))
			continue
		}
		changes := slices.Concat(missingFrom(got[key], want, "-"), missingFrom(want, got[key], "+"))
		unexplained := slices.Clone(changes)
		for _, known := range d.allowed {
			if !known.appliesTo(key) {
				continue
			}
			if known.occurs == always && !slices.ContainsFunc(changes, known.explains) {
				t.Errorf("%s no longer has this difference, so remove it from knownDifferences: %s", key, known.reason)
			}
			unexplained = slices.DeleteFunc(unexplained, known.explains)
		}
		if len(unexplained) > 0 {
			t.Errorf("%s differs by %q\n  this run: %s\n  on Kafka: %s", key, unexplained, strings.Join(got[key], "; "), strings.Join(want, "; "))
		}
	}
}

// missingFrom returns the facts that are not in a list, each with a sign in front.
func missingFrom(list, facts []string, sign string) (missing []string) {
	for _, fact := range facts {
		if !slices.Contains(list, fact) {
			missing = append(missing, sign+fact)
		}
	}
	return missing
}

func readFacts(t *testing.T) map[string][]string {
	content, err := os.ReadFile(kafkaFacts)
	harness.Must(t, err)
	all := map[string][]string{}
	for line := range strings.Lines(string(content)) {
		key, facts, _ := strings.Cut(strings.TrimSpace(line), ": ")
		all[key] = strings.Split(facts, "; ")
	}
	return all
}

// writeFacts drops the lines of situations, libraries and roles that the tables no longer have.
func writeFacts(t *testing.T, all map[string][]string) {
	var content []byte
	add := func(key string) {
		if all[key] != nil {
			content = fmt.Appendf(content, "%s: %s\n", key, strings.Join(all[key], "; "))
		}
	}
	for _, s := range situations {
		add(s.name + " operator")
		for role := range strings.FieldsSeq(s.roles) {
			for _, library := range slices.Sorted(maps.Keys(libraries)) {
				add(s.name + " " + library + " " + role)
			}
		}
	}
	harness.Must(t, os.WriteFile(kafkaFacts, content, 0o644))
}
