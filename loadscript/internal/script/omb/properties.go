package omb

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/streambus/streambus/internal/properties"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/clientprops"
	"github.com/streambus/streambus/wire/client"
)

// joinedProperty matches a second property in a value, as results from a block that YAML has folded into one line.
var joinedProperty = regexp.MustCompile(`\s\S+=`)

// properties parses a block of Java properties. The entries have the line numbers of the file.
func (r *parser) properties(block *yaml.Node) (list []properties.Entry) {
	for _, e := range properties.Parse([]byte(block.Value)) {
		if block.Style&yaml.LiteralStyle == 0 {
			e.Line = 0
		}
		e.Line += r.pos(block).Line
		switch {
		case e.Bare:
			r.reject(e, errors.New("must be key=value"))
		case !isSecurity(e.Key) && joinedProperty.MatchString(e.Value):
			r.reject(e, errors.New("is followed by another property: write one per line, in a block that starts with |"))
		default:
			list = append(list, e)
		}
	}
	return list
}

func isSecurity(key string) bool {
	return strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
}

// linePos returns the position of the first word of a line.
func (r *parser) linePos(n int) plan.Pos {
	return plan.Pos{File: r.path, Line: n, Column: 1 + len(r.line(n)) - len(strings.TrimLeft(r.line(n), " \t"))}
}

func (r *parser) reject(e properties.Entry, err error) {
	r.report(r.linePos(e.Line), fmt.Sprintf("%s: %v", shownKey(e.Key, propertyKey), err), "", "")
}

// configure applies the client blocks. A client's own block overrides the common one, wherever it stands in the file.
func (d *driver) configure(r *parser, common, producer, consumer []properties.Entry) {
	var producerID, consumerID string
	entries := slices.Clone(common)
	own := func(block []properties.Entry, other client.Group, id *string) {
		for _, e := range block {
			switch {
			case e.Key == "client.id":
				*id = e.Value
			case client.GroupOf(e.Key) == other:
				d.note(r.linePos(e.Line), "%s is not applied: it is in the block of the other kind of client", e.Key)
			default:
				entries = append(entries, e)
			}
		}
	}
	own(producer, client.Consumer, &producerID)
	own(consumer, client.Producer, &consumerID)

	d.file = client.NewProperties(r.path, entries)
	for _, o := range d.file.Outcomes() {
		at := properties.Entry{Key: o.Name, Line: o.Line}
		switch {
		case o.Status == client.Refused:
			r.reject(at, errors.New(o.Reason))
		case o.Unknown && strings.HasPrefix(o.Name, "transaction"):
			r.reject(at, errors.New("write a script for transactions: produce(…, transaction = txn(records = 50))"))
		case o.Unknown: // the load would differ from the benchmark's
			r.reject(at, errors.New("this Java client property is not supported: remove it if the load does not depend on it"))
		}
	}
	d.apply(d.file)
	d.clients.ProducerID, d.clients.ConsumerID = cmp.Or(producerID, d.clients.ProducerID), cmp.Or(consumerID, d.clients.ConsumerID)
}

// apply takes the settings of the benchmark's clients from a file.
func (d *driver) apply(p *client.Properties) {
	d.clients = clientprops.Defaults(p, d.clients)
	if start := p.Take("auto.offset.reset"); slices.Contains(plan.StartChoices, start) {
		d.start = start
	} else {
		p.Ignore("only "+strings.Join(plan.StartChoices, " and ")+" are supported", "auto.offset.reset")
	}
	if v := p.Take("enable.auto.commit"); v != "" {
		d.autoCommit = v == "true"
	}
	if d.autoCommit {
		clientprops.Milliseconds(p, "auto.commit.interval.ms", &d.commitInterval, time.Millisecond, math.MaxInt64)
	} else {
		p.Ignore("it needs enable.auto.commit=true", "auto.commit.interval.ms")
	}
}
