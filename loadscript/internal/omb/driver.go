package omb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// driver holds the client and topic settings of a driver file:
//
//	name: Kafka
//	driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver
//	replicationFactor: 3
//	topicConfig: |                       and commonConfig, producerConfig, consumerConfig: Java properties
//	  min.insync.replicas=2
//
// properties.go says what becomes of each client property.
type driver struct {
	brokers     []string
	replication int
	topic       []plan.Config

	producerID  string
	acks        string
	compression string
	linger      time.Duration
	batch       int
	idempotent  bool

	consumerID     string
	autoCommit     bool
	commitInterval time.Duration // 0: the default
	isolation      string
	start          string
	fetch          plan.Fetch

	at    map[string]plan.Pos // of the client properties that were applied
	notes []plan.Problem
}

// newDriver returns the most common settings of the benchmark's Kafka drivers.
func newDriver() *driver {
	return &driver{acks: "all", compression: "none", linger: driverLinger, batch: driverBatch, idempotent: true,
		isolation: "read_uncommitted", start: "earliest", at: map[string]plan.Pos{}}
}

// loadDriver reads a driver file. Validation errors are script.Errors.
func loadDriver(path string) (*driver, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	src, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(src) > maxFile {
		err = &fs.PathError{Op: "read", Path: path, Err: errors.New("is larger than 1MiB")}
	}
	if err != nil {
		return nil, err
	}
	return parseDriver(path, text.ToUTF8(src))
}

func parseDriver(path string, text []byte) (*driver, error) {
	r := newParser(path, text)
	r.confidential = true
	d := newDriver()
	blocks := map[string][]property{}
	for _, pair := range r.settings(text, "driver") {
		name, value := pair[0], pair[1]
		var err error
		switch name.Value {
		case "name":
		case "reset":
			if !strings.EqualFold(value.Value, "false") {
				d.note(r.pos(name), "reset is not applied: loadscript never deletes the topics of earlier runs")
			}
		case "driverClass":
			err = d.checkClass(r.pos(name), value.Value)
		case "replicationFactor":
			if d.replication, err = strconv.Atoi(value.Value); err != nil || d.replication < 1 || d.replication > 100 {
				err = fmt.Errorf("must be a whole number from 1 to 100, not %q", value.Value)
			}
		case "topicConfig", "commonConfig", "producerConfig", "consumerConfig":
			if value.Kind != yaml.ScalarNode {
				err = errors.New("must be a block of key=value lines that starts with |")
			}
			blocks[name.Value] = append(blocks[name.Value], r.properties(value)...)
		default:
			err = errors.New("is not a setting of the Kafka driver")
		}
		if err != nil {
			r.report(r.pos(name), fmt.Sprintf("%s: %v", shownKey(name.Value, yamlKey), err), "", "")
		}
	}
	for _, p := range blocks["topicConfig"] {
		d.topic = slices.DeleteFunc(d.topic, func(c plan.Config) bool { return c.Name == p.key }) // as in Java, the last one counts
		d.topic = append(d.topic, plan.Config{Name: p.key, Value: p.value})
	}
	// A client's own block overrides the common one, wherever it stands in the file.
	d.apply(r, blocks["commonConfig"], producer|consumer)
	d.apply(r, blocks["producerConfig"], producer)
	d.apply(r, blocks["consumerConfig"], consumer)
	if len(r.errors) > 0 {
		return nil, r.sortedErrors()
	}
	d.reconcile()
	return d, nil
}

// kafkaDrivers are the driver classes whose load loadscript reproduces. Both use Kafka's Java client.
var kafkaDrivers = []string{"io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver",
	"io.openmessaging.benchmark.driver.redpanda.RedpandaBenchmarkDriver"}

func (d *driver) checkClass(pos plan.Pos, class string) error {
	switch {
	case slices.Contains(kafkaDrivers, class):
	case strings.Contains(class, ".kafka.") || strings.Contains(class, ".redpanda."):
		d.note(pos, "driverClass is not applied: loadscript runs the plain Kafka driver's load, without transactions")
	default:
		return errors.New("is not the Kafka driver or Redpanda's, the only ones supported")
	}
	return nil
}

func (d *driver) note(pos plan.Pos, format string, args ...any) {
	d.notes = append(d.notes, plan.Problem{Pos: pos, Message: fmt.Sprintf(format, args...)})
}

// notApplied notes that a property has no effect, if the file sets it.
func (d *driver) notApplied(key, why string) {
	if pos, ok := d.at[key]; ok {
		d.note(pos, "%s is not applied: %s", key, why)
	}
}

// reconcile resolves the properties that depend on each other, or on loadscript's limits.
func (d *driver) reconcile() {
	if d.acks != "all" && d.idempotent {
		d.idempotent = false
		d.notApplied("enable.idempotence", "it needs acks=all")
	}
	if !d.autoCommit {
		d.notApplied("auto.commit.interval.ms", "it needs enable.auto.commit=true")
	} else {
		clamp(d, "auto.commit.interval.ms", &d.commitInterval, time.Millisecond, math.MaxInt64, time.Millisecond)
	}
	clamp(d, "fetch.max.wait.ms", &d.fetch.MaxWait, plan.MinFetchWait, plan.MaxFetchWait, time.Millisecond)
	clamp(d, "fetch.max.bytes", &d.fetch.MaxBytes, 1, plan.MaxFetchBytes, 1)
	response := plan.DefaultFetchBytes
	if d.fetch.MaxBytes > 0 {
		response = d.fetch.MaxBytes
	}
	clamp(d, "fetch.min.bytes", &d.fetch.MinBytes, 0, response, 1)
	clamp(d, "max.partition.fetch.bytes", &d.fetch.PartitionBytes, 1, response, 1)
}

// clamp limits the value of a property that the file sets, and notes a change in the property's unit.
func clamp[T int | time.Duration](d *driver, key string, v *T, lo, hi, unit T) {
	if pos, ok := d.at[key]; ok && (*v < lo || *v > hi) {
		*v = min(max(*v, lo), hi)
		d.note(pos, "%s is applied as %d, the nearest value that loadscript supports here", key, *v/unit)
	}
}

// batchBytes returns the batch size for records of the given size, which must fit in a batch.
func (d *driver) batchBytes(messageSize int) int {
	size := d.batch
	least := 2*messageSize + plan.BatchOverhead
	clamp(d, "batch.size", &size, least, max(least, size), 1)
	return max(size, least)
}

// commit returns the consumers' commit policy. Without auto-commit, the benchmark commits after each poll.
func (d *driver) commit() plan.Commit {
	switch {
	case !d.autoCommit:
		return plan.Commit{Kind: "poll"}
	case d.commitInterval > 0:
		return plan.Commit{Kind: "every", Every: d.commitInterval}
	}
	return plan.Commit{Kind: "auto"}
}

// invariants returns the guarantees of the client settings, like verify = "auto" in a script.
func (d *driver) invariants() (list []plan.Invariant) {
	if d.acks == "all" {
		list = append(list, plan.NoLoss)
	}
	if d.idempotent {
		list = append(list, plan.NoDuplicates, plan.InOrder)
	}
	return append(list, plan.NoCorruption)
}

// The forms of names. Text in a name's place that has another form may be the rest of a wrapped password.
var (
	yamlKey     = regexp.MustCompile(`^[a-z][A-Za-z]*$`)
	propertyKey = regexp.MustCompile(`^[a-z]+([._-][a-z0-9]+)+$`)
)

// shownKey returns how a message refers to a key.
func shownKey(key string, form *regexp.Regexp) string {
	if _, known := clientProperties[key]; known || form.MatchString(key) {
		return key
	}
	return "this line"
}
