package omb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// driver holds the client and topic settings of a driver file:
//
//	name: Kafka
//	driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver
//	replicationFactor: 3
//	topicConfig: |                       and commonConfig, producerConfig, consumerConfig: Java properties
//	  min.insync.replicas=2
//
// Buffer and socket settings are specific to the Java client and are ignored. An unsupported setting that would change
// the load is an error.
type driver struct {
	brokers     []string
	replication int
	topic       []plan.Config
	acks        string
	compression string
	linger      time.Duration
	batch       int
	idempotent  bool
	commit      plan.Commit
	isolation   string
	start       string
}

// newDriver returns the most common settings of the benchmark's Kafka drivers.
func newDriver() *driver {
	return &driver{acks: "all", compression: "none", linger: driverLinger, batch: driverBatch, idempotent: true,
		commit:    plan.Commit{Kind: "poll"},
		isolation: "read_uncommitted", start: "earliest"}
}

// setting maps a client property to the driver.
type setting struct {
	name string
	set  func(d *driver, value string) error // nil: no effect
}

var (
	commonSettings   = []setting{{"bootstrap.servers", func(d *driver, v string) error { d.brokers = script.SplitBrokers(v); return nil }}}
	producerSettings = []setting{
		{"acks", func(d *driver, v string) error {
			if v == "-1" {
				v = "all"
			}
			d.acks = v
			return among(v, plan.AcksChoices)
		}},
		{"linger.ms", func(d *driver, v string) error { return milliseconds(v, &d.linger) }},
		{"batch.size", func(d *driver, v string) (err error) {
			d.batch, err = positive(v)
			return err
		}},
		{"compression.type", func(d *driver, v string) error { d.compression = v; return among(v, plan.CompressionChoices) }},
		{"enable.idempotence", func(d *driver, v string) (err error) {
			d.idempotent, err = strconv.ParseBool(v)
			return err
		}},
	}
	consumerSettings = []setting{
		{"auto.offset.reset", func(d *driver, v string) error { d.start = v; return among(v, plan.StartChoices) }},
		{"isolation.level", func(d *driver, v string) error { d.isolation = v; return among(v, plan.IsolationChoices) }},
		{"enable.auto.commit", func(d *driver, v string) error {
			auto, err := strconv.ParseBool(v)
			d.commit = plan.Commit{Kind: "poll"}
			if auto {
				d.commit = plan.Commit{Kind: "auto"}
			}
			return err
		}},
		{"auto.commit.interval.ms", func(d *driver, v string) error {
			var every time.Duration
			err := milliseconds(v, &every)
			if d.commit.Kind != "poll" && every > 0 {
				d.commit = plan.Commit{Kind: "every", Every: every}
			}
			return err
		}},
	}
	// ignoredProperties are Java client properties that do not change what is sent, or when.
	ignoredProperties = []string{"client.id", "client.dns.lookup", "key.serializer", "value.serializer",
		"key.deserializer", "value.deserializer", "buffer.memory", "send.buffer.bytes",
		"receive.buffer.bytes", "max.request.size", "max.block.ms", "request.timeout.ms", "delivery.timeout.ms",
		"default.api.timeout.ms", "retries", "retry.backoff.ms", "metadata.max.age.ms",
		"max.in.flight.requests.per.connection", "connections.max.idle.ms", "fetch.min.bytes", "fetch.max.bytes",
		"fetch.max.wait.ms", "max.partition.fetch.bytes", "max.poll.records",
		"max.poll.interval.ms", "session.timeout.ms", "heartbeat.interval.ms", "reconnect.backoff.ms",
		"reconnect.backoff.max.ms", "partitioner.class"}
)

func among(v string, choices []string) error {
	if !slices.Contains(choices, v) {
		return fmt.Errorf("must be one of %s, not %q", strings.Join(choices, ", "), v)
	}
	return nil
}

func positive(v string) (int, error) {
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 || n > plan.MaxValueBytes {
		return 0, fmt.Errorf("must be a whole number above 0, not %q", v)
	}
	return n, nil
}

func milliseconds(v string, to *time.Duration) error {
	n, err := strconv.ParseUint(v, 10, 31)
	*to = time.Duration(n) * time.Millisecond
	if err != nil {
		return fmt.Errorf("must be a number of milliseconds, not %q", v)
	}
	return nil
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
	r := &parser{path: path, lines: strings.Split(string(text), "\n"), at: map[string]*yaml.Node{}}
	d := newDriver()
	for _, pair := range r.settings(text, "driver") {
		name, value := pair[0], pair[1]
		var err error
		switch name.Value {
		case "name", "reset": // loadscript never deletes topics of earlier runs
		case "driverClass":
			if !strings.Contains(value.Value, ".kafka.") {
				err = errors.New("is not the Kafka driver, the only one supported")
			}
		case "replicationFactor":
			if d.replication, err = strconv.Atoi(value.Value); err != nil || d.replication < 1 || d.replication > 100 {
				err = fmt.Errorf("must be a whole number from 1 to 100, not %q", value.Value)
			}
		case "topicConfig":
			r.properties(value, func(key, value string) error {
				d.topic = append(d.topic, plan.Config{Name: key, Value: value})
				return nil
			})
		case "commonConfig":
			r.properties(value, d.setter(commonSettings))
		case "producerConfig":
			r.properties(value, d.setter(producerSettings))
		case "consumerConfig":
			r.properties(value, d.setter(consumerSettings))
		default:
			err = errors.New("is not a setting of the Kafka driver")
		}
		if err != nil {
			r.report(r.pos(name), fmt.Sprintf("%s: %v", name.Value, err), "", "")
		}
	}
	if d.acks != "all" {
		d.idempotent = false
	}
	if len(r.errors) > 0 {
		return nil, r.errors
	}
	return d, nil
}

func (d *driver) setter(known []setting) func(key, value string) error {
	return func(key, value string) error {
		for _, s := range known {
			if s.name == key {
				return s.set(d, value)
			}
		}
		switch {
		case slices.Contains(ignoredProperties, key):
			return nil
		case strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl."):
			return errors.New("set authentication and TLS on the command line: see the --tls and --sasl flags in `loadscript run --help`")
		case strings.HasPrefix(key, "transaction"):
			return errors.New("write a script for transactions: produce(…, transaction = txn(records = 50))")
		}
		return errors.New("this Java client property is not supported: remove it if the load does not depend on it")
	}
}

// properties parses a multi-line block of key=value lines.
func (r *parser) properties(text *yaml.Node, set func(key, value string) error) {
	for i, line := range strings.Split(text.Value, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		err := errors.New("must be key=value")
		if ok {
			err = set(strings.TrimSpace(key), strings.TrimSpace(value))
		}
		if err != nil {
			pos := r.pos(text)
			if text.Style&yaml.LiteralStyle != 0 {
				pos.Line += i + 1
				pos.Column = 1 + len(r.line(pos.Line)) - len(strings.TrimLeft(r.line(pos.Line), " \t"))
			}
			r.report(pos, fmt.Sprintf("%s: %v", strings.TrimSpace(key), err), "", "")
		}
	}
}

func (r *parser) line(n int) string {
	if n < 1 || n > len(r.lines) {
		return ""
	}
	return r.lines[n-1]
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
