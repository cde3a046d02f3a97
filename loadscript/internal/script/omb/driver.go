package omb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/internal/properties"
	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client"
)

// driver holds the client and topic settings of a driver file:
//
//	name: Kafka
//	driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver
//	replicationFactor: 3
//	topicConfig: |                       and commonConfig, producerConfig, consumerConfig: Java properties
//	  min.insync.replicas=2
//
// The table in package client says what becomes of each client property.
type driver struct {
	replication int
	topic       []plan.Config

	clients        plan.Defaults
	autoCommit     bool
	commitInterval time.Duration // 0: the default
	start          string

	file  *client.Properties // the client blocks
	notes []plan.Problem
}

// newDriver returns the most common settings of the benchmark's Kafka drivers.
func newDriver() *driver {
	return &driver{start: "earliest", file: &client.Properties{}, clients: plan.Defaults{Acks: "all", Compression: "none",
		Linger: driverLinger, BatchBytes: driverBatch, Isolation: "read_uncommitted"}}
}

// load reads a driver file. Validation errors are script.Errors.
func (d *driver) load(path string) error {
	src, err := readFile(path)
	if err != nil {
		return err
	}
	return d.parse(path, src)
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	src, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(src) > maxFile {
		err = &fs.PathError{Op: "read", Path: path, Err: errors.New("is larger than 1MiB")}
	}
	return textfile.ToUTF8(src), err
}

func (d *driver) parse(path string, text []byte) error {
	r := newParser(path, text)
	r.confidential = true
	blocks := map[string][]properties.Entry{}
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
	for _, e := range blocks["topicConfig"] {
		if isSecurity(e.Key) {
			r.reject(e, errors.New("is not a topic setting: move it to commonConfig"))
		}
		d.topic = slices.DeleteFunc(d.topic, func(c plan.Config) bool { return c.Name == e.Key }) // as in Java, the last one counts
		d.topic = append(d.topic, plan.Config{Name: e.Key, Value: e.Value})
	}
	d.configure(r, blocks["commonConfig"], blocks["producerConfig"], blocks["consumerConfig"])
	if len(r.errors) > 0 {
		return r.sortedErrors()
	}
	return nil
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

func (d *driver) idempotent() bool { return d.clients.Acks == "all" && !d.clients.NoIdempotence }

// produce completes a flow with the producers' settings.
func (d *driver) produce(f plan.Produce) plan.Produce {
	c := d.clients
	f.Acks, f.Idempotent, f.Compression, f.Linger, f.ClientID = c.Acks, d.idempotent(), c.Compression, c.Linger, c.ProducerID
	f.BatchBytes, f.InFlight, f.DeliveryTimeout = max(c.BatchBytes, f.SmallestBatch()), c.InFlight, c.DeliveryTimeout
	f.JavaBatch, f.Hash, f.NoLinger = true, c.Hash, c.NoLinger
	return f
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
	if d.clients.Acks == "all" {
		list = append(list, plan.NoLoss)
	}
	if d.idempotent() {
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
	if key == "acks" || form.MatchString(key) {
		return key
	}
	return "this line"
}
