package gen

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/avro"
)

// encoded converts each document of a JSON generator to Avro or Protobuf, or validates it with a JSON Schema.
//
// A script checks only samples, so a later document can still violate the schema, for example when gen.seq() outgrows
// a decimal. The last valid value is then repeated, so that consumers can decode every record, and Mismatches reports
// it.
type encoded struct {
	source     *Values
	plainText  bool // the source yields text that stands for a JSON string, even if it looks like a number
	typed      bool // the source yields JSON values
	encoder    schema.Encoder
	header     []byte
	valid      encoding // the last one that matched the schema
	next       encoding // buffers for the next one
	text       []byte
	mismatches int64
	firstErr   error
}

type encoding struct{ document, body []byte }

// fallbackTries limits the search for a first valid value, which stands in if a worker's first one is invalid.
const fallbackTries = 1000

func (c compiler) encoded(v plan.Value) (*encoded, error) {
	if v.Schema == nil || len(v.List) != 1 {
		return nil, errors.New("gen: an encoded value needs a schema and one generator")
	}
	encoder, err := newEncoder(v.Schema)
	if err != nil {
		return nil, fmt.Errorf("gen: %s: %w", v.Path, err)
	}
	source := v.List[0]
	if e, ok := encoder.(*avro.Encoder); ok && source.Contains(plan.ValueNow) {
		e.CheckUnits(SampleTime)
	}
	p := &encoded{encoder: encoder, header: v.Header, typed: source.Kind == plan.ValueField || source.Kind == plan.ValueSampled,
		plainText: source.Is(plan.Textual) && !source.Is(plan.Structured)}
	compile := func(c compiler) error {
		p.source = c.values()
		if p.typed {
			p.source.root, err = c.json(source)
		} else {
			p.source.root, err = c.topLevel(source)
		}
		return err
	}
	sample := newCompiler(SampleSeed, 0, 1, newScope())
	sample.encoders = new([]*encoded)
	if err := compile(sample); err != nil {
		return nil, err
	}
	p.source.alone = true
	for range fallbackTries {
		if null := p.generate(SampleTime); !null {
			break
		}
	}
	p.mismatches, p.firstErr = 0, nil
	*c.encoders = append(*c.encoders, p)
	return p, compile(c)
}

// The seed and the Unix time in nanoseconds of values that are generated before a run. They are fixed, so that the same
// script gives the same plan.
const (
	SampleSeed = 1
	SampleTime = 1_800_000_000_000_000_000
)

func (p *encoded) append(g *Values, dst []byte) []byte {
	if g.null = p.generate(g.nowNs); g.null {
		return dst
	}
	g.document = p.valid.document
	return append(append(dst, p.header...), p.valid.body...)
}

// embedded is an encoded value inside text or JSON: in base64, unless it is JSON itself.
type embedded struct {
	*encoded
	isJSON bool
}

func (p embedded) append(g *Values, dst []byte) []byte {
	null := p.generate(g.nowNs)
	switch {
	case null && p.isJSON:
		return append(dst, "null"...)
	case null:
		return dst
	case p.isJSON:
		return append(dst, p.valid.body...)
	}
	return base64.StdEncoding.AppendEncode(dst, p.valid.body)
}

// generate encodes the next document into p.valid, unless it is a tombstone or violates the schema.
func (p *encoded) generate(nowNs int64) (null bool) {
	document := p.source.Append(p.next.document[:0], nowNs)
	if p.source.Null() {
		return true
	}
	if p.isText(document) {
		p.text = append(p.text[:0], document...)
		document = appendString(document[:0], p.text)
	}
	body, err := p.encoder.Append(p.next.body[:0], document)
	p.next = (encoding{document, body})
	if err == nil {
		p.valid, p.next = p.next, p.valid
	} else {
		p.mismatches++
		if p.firstErr == nil {
			p.firstErr = fmt.Errorf("%.60s does not match the schema: %w", document, err)
			if p.source.unmet != "" {
				p.firstErr = fmt.Errorf("%s: %w", p.source.unmet, p.firstErr)
			}
		}
	}
	return false
}

// isText reports whether the source's output is bare text, such as a UUID, which stands for a JSON string.
func (p *encoded) isText(document []byte) bool {
	if p.plainText || p.typed {
		return p.plainText
	}
	start := bytes.TrimLeft(document, " \t\r\n")
	return len(start) == 0 || start[0] != '{' && start[0] != '[' && start[0] != '"' && !json.Valid(start)
}

// Document returns the JSON from which the last value was encoded, or value itself if the generator has no schema.
func (g *Values) Document(value []byte) []byte {
	if g.document != nil {
		return g.document
	}
	return value
}

// Mismatches returns the number of values that violated their schema and were replaced by an earlier value, and the
// error of the first. g can be nil.
func (g *Values) Mismatches() (n int64, first error) {
	if g == nil {
		return 0, nil
	}
	for _, p := range g.encoders {
		n, first = n+p.mismatches, cmp.Or(first, p.firstErr)
	}
	return n, first
}
