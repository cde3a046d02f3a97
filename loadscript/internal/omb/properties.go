package omb

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

// property is one entry of a block of Java properties.
type property struct {
	key, value string
	pos        plan.Pos
}

// joinedProperty matches a second property in a value, as results from a block that YAML has folded into one line.
var joinedProperty = regexp.MustCompile(`\s\S+=`)

// properties parses a block of key=value lines. A backslash at the end of a line continues it.
func (r *parser) properties(block *yaml.Node) (list []property) {
	lines := strings.Split(block.Value, "\n")
	for i := 0; i < len(lines); i++ {
		line, pos := strings.TrimSpace(lines[i]), r.pos(block)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		if block.Style&yaml.LiteralStyle != 0 {
			pos.Line += i + 1
			pos.Column = 1 + len(r.line(pos.Line)) - len(strings.TrimLeft(r.line(pos.Line), " \t"))
		}
		for strings.HasSuffix(line, `\`) && i+1 < len(lines) {
			i++
			line = line[:len(line)-1] + strings.TrimSpace(lines[i])
		}
		key, value, ok := strings.Cut(line, "=")
		p := property{strings.TrimSpace(key), strings.TrimSpace(value), pos}
		switch {
		case !ok || strings.ContainsAny(p.key, " \t"):
			r.reject(p, errors.New("must be key=value"))
		case isSecurity(p.key) && (p.key != "security.protocol" || !strings.EqualFold(p.value, "PLAINTEXT")):
			r.reject(p, errors.New("set authentication and TLS on the command line instead: see the --tls and --sasl flags in `loadscript run --help`"))
		case joinedProperty.MatchString(p.value):
			r.reject(p, errors.New("is followed by another property: write one per line, in a block that starts with |"))
		default:
			list = append(list, p)
		}
	}
	return list
}

func isSecurity(key string) bool {
	return strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
}

func (r *parser) reject(p property, err error) {
	r.report(p.pos, fmt.Sprintf("%s: %v", shownKey(p.key, propertyKey), err), "", "")
}

// clients is a set of client types.
type clients int

const (
	producer clients = 1 << iota
	consumer
)

// clientProperty says how to apply a property of Kafka's Java client.
type clientProperty struct {
	of  clients
	set func(d *driver, value string) error
}

// clientProperties are the properties that loadscript applies. apply sets client.id itself.
var clientProperties = map[string]clientProperty{
	"bootstrap.servers": {producer | consumer, (*driver).setBrokers},
	"security.protocol": {producer | consumer, func(*driver, string) error { return nil }}, // only PLAINTEXT gets here

	"acks": {producer, func(d *driver, v string) error {
		if v == "-1" {
			v = "all"
		}
		return among(v, plan.AcksChoices, &d.acks)
	}},
	"linger.ms":          {producer, func(d *driver, v string) error { return milliseconds(v, &d.linger) }},
	"batch.size":         {producer, func(d *driver, v string) error { return byteCount(v, plan.MaxValueBytes, &d.batch) }},
	"compression.type":   {producer, func(d *driver, v string) error { return among(v, plan.CompressionChoices, &d.compression) }},
	"enable.idempotence": {producer, func(d *driver, v string) error { return trueOrFalse(v, &d.idempotent) }},

	"auto.offset.reset":         {consumer, func(d *driver, v string) error { return among(v, plan.StartChoices, &d.start) }},
	"isolation.level":           {consumer, func(d *driver, v string) error { return among(v, plan.IsolationChoices, &d.isolation) }},
	"enable.auto.commit":        {consumer, func(d *driver, v string) error { return trueOrFalse(v, &d.autoCommit) }},
	"auto.commit.interval.ms":   {consumer, func(d *driver, v string) error { return milliseconds(v, &d.commitInterval) }},
	"fetch.max.wait.ms":         {consumer, func(d *driver, v string) error { return milliseconds(v, &d.fetch.MaxWait) }},
	"fetch.min.bytes":           {consumer, func(d *driver, v string) error { return byteCount(v, math.MaxInt32, &d.fetch.MinBytes) }},
	"fetch.max.bytes":           {consumer, func(d *driver, v string) error { return byteCount(v, math.MaxInt32, &d.fetch.MaxBytes) }},
	"max.partition.fetch.bytes": {consumer, func(d *driver, v string) error { return byteCount(v, math.MaxInt32, &d.fetch.PartitionBytes) }},
}

func (d *driver) setBrokers(list string) error {
	if strings.Contains(list, "@") { // a later error would quote the address
		return errors.New("must be host:port,… without credentials: see the --sasl flags in `loadscript run --help`")
	}
	brokers := script.SplitBrokers(list)
	if !slices.Equal(brokers, d.brokers) {
		d.notApplied("bootstrap.servers", "all clients use the same brokers, and another line names others")
	}
	d.brokers = brokers
	return nil
}

// unappliedProperties are accepted with a note that gives the reason.
var unappliedProperties = []struct {
	why  string
	keys []string
}{
	{"loadscript sends and reads raw bytes", []string{"key.serializer", "value.serializer", "key.deserializer", "value.deserializer"}},
	{"loadscript's clients size their own buffers and requests",
		[]string{"buffer.memory", "send.buffer.bytes", "receive.buffer.bytes", "max.request.size", "max.poll.records"}},
	{"loadscript's clients choose how many requests are in flight", []string{"max.in.flight.requests.per.connection"}},
	{"loadscript's clients have their own timeouts and retries",
		[]string{"max.block.ms", "request.timeout.ms", "delivery.timeout.ms", "default.api.timeout.ms", "retries",
			"retry.backoff.ms", "metadata.max.age.ms", "connections.max.idle.ms", "max.poll.interval.ms", "session.timeout.ms",
			"heartbeat.interval.ms", "reconnect.backoff.ms", "reconnect.backoff.max.ms"}},
	{"loadscript's clients use Go's resolver", []string{"client.dns.lookup"}},
	{"loadscript hashes keys like Java's default partitioner, and spreads records without a key", []string{"partitioner.class"}},
	{"each subscription has its own group", []string{"group.id"}},
}

// apply applies, notes or rejects each property of a block for the given clients.
func (d *driver) apply(r *parser, block []property, to clients) {
	for _, p := range block {
		known, ok := clientProperties[p.key]
		var err error
		switch {
		case p.key == "client.id":
			if to&producer != 0 {
				d.producerID = p.value
			}
			if to&consumer != 0 {
				d.consumerID = p.value
			}
		case !ok:
			err = d.noteUnapplied(p)
		case known.of&to == 0:
			d.note(p.pos, "%s is not applied: it is in the block of the other kind of client", p.key)
		default:
			err = known.set(d, p.value)
			d.at[p.key] = p.pos
		}
		if err != nil {
			r.reject(p, err)
		}
	}
}

// noteUnapplied notes a property that loadscript accepts without applying it, and returns an error for any other.
func (d *driver) noteUnapplied(p property) error {
	for _, group := range unappliedProperties {
		if slices.Contains(group.keys, p.key) {
			d.note(p.pos, "%s is not applied: %s", p.key, group.why)
			return nil
		}
	}
	if strings.HasPrefix(p.key, "transaction") {
		return errors.New("write a script for transactions: produce(…, transaction = txn(records = 50))")
	}
	return errors.New("this Java client property is not supported: remove it if the load does not depend on it")
}

func among(v string, choices []string, to *string) error {
	if *to = v; !slices.Contains(choices, v) {
		return fmt.Errorf("must be one of %s, not %q", strings.Join(choices, ", "), v)
	}
	return nil
}

func trueOrFalse(v string, to *bool) (err error) {
	if *to, err = strconv.ParseBool(v); err != nil {
		return fmt.Errorf("must be true or false, not %q", v)
	}
	return nil
}

func byteCount(v string, most int, to *int) (err error) {
	if *to, err = strconv.Atoi(v); err != nil || *to < 0 || *to > most {
		return fmt.Errorf("must be a number of bytes up to %s, not %q", plan.FormatCount(int64(most)), v)
	}
	return nil
}

func milliseconds(v string, to *time.Duration) error {
	n, err := strconv.ParseUint(v, 10, 31)
	*to = time.Duration(n) * time.Millisecond
	if err != nil {
		return fmt.Errorf("must be a number of milliseconds, not %q", v)
	}
	return nil
}
