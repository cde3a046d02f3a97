package flow

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/wire/schema"
)

// Decode returns the JSON of a key or value that names a schema of the registry, or else schema.ErrNoFrame. subject is
// its subject under the default strategy, and header is as for schema.ReadFrame. It must be safe for concurrent use.
type Decode func(subject string, data, header []byte) ([]byte, error)

var (
	errNoRegistry = errors.New("the value starts with a schema ID: pass --schema-registry")
	ErrNoSchema   = errors.New(`the value is not JSON: for Protobuf or Avro without a schema ID, set schema = "FILE"`)
)

// RecordParts is a Kafka record as a reply.Record. It decodes the value at most once, and only if that is needed.
type RecordParts struct {
	*kgo.Record
	Topic  string
	decode Decode      // Nil without a registry.
	bare   gen.Decoder // Nil unless the script gives the schema of values without a schema ID.
	paths  *Paths

	Document []byte
	Err      error // Why a field could not be read.
}

func (x *Env) Parts(rec *kgo.Record, bare gen.Decoder) *RecordParts {
	return &RecordParts{Record: rec, Topic: rec.Topic, decode: x.Opts.Decode, bare: bare, paths: x.Paths}
}

// Part implements reply.Record.
func (r *RecordParts) Part(l plan.Locator) []byte {
	switch l.Kind {
	case "header":
		return r.header(l.Name)
	case "key":
		return r.whole(r.Topic+"-key", r.Key, schema.KeyHeader)
	case "value":
		if r.bare != nil {
			return r.ValueJSON()
		}
		return r.whole(r.Topic+"-value", r.Value, schema.ValueHeader)
	}
	field := gen.Select(r.ValueJSON(), l.Name)
	r.paths.observe(r.Topic, l.Name, r.Document, field != nil)
	if field == nil && r.Err == nil && isBinary(r.Document) {
		r.Err = ErrNoSchema
	}
	return field
}

// ValueJSON returns the decoded value. It is nil for a tombstone, and after an error.
func (r *RecordParts) ValueJSON() []byte {
	switch {
	case r.Document != nil || r.Err != nil || r.Value == nil:
	case r.bare != nil:
		r.Document, r.Err = r.bare.Decode(nil, r.Value)
	default:
		r.Document, r.Err = r.toJSON(r.Topic+"-value", r.Value, schema.ValueHeader)
	}
	return r.Document
}

// isBinary reports whether data has a control character, as nearly all Protobuf and Avro values do, and is not JSON.
func isBinary(data []byte) bool {
	return slices.ContainsFunc(data, func(b byte) bool { return b < ' ' }) && !json.Valid(data)
}

// ID returns the correlation ID, which the other record has at peer. A header has no schema, so a key that is copied to
// or from one is compared as bytes.
func (r *RecordParts) ID(own, peer plan.Locator) []byte {
	if own.Kind == "key" && peer.Kind == "header" {
		return r.Key
	}
	return r.Part(own)
}

// header returns the last header with the name, like Kafka's lastHeader.
func (r *RecordParts) header(name string) (value []byte) {
	for _, h := range r.Headers {
		if h.Key == name {
			value = h.Value
		}
	}
	return value
}

// toJSON decodes data if it names a schema, and otherwise returns it as it is.
func (r *RecordParts) toJSON(subject string, data []byte, header string) ([]byte, error) {
	if _, err := schema.ReadFrame(data, r.header(header)); err != nil || data == nil {
		return data, nil
	}
	if r.decode == nil {
		return nil, errNoRegistry
	}
	return r.decode(subject, data, r.header(header))
}

// whole returns a key or a value as text. Data that does not decode stays as it is, because a binary integer can look
// like a schema ID.
func (r *RecordParts) whole(subject string, data []byte, header string) []byte {
	if _, err := schema.ReadFrame(data, r.header(header)); err != nil || r.decode == nil {
		return data
	}
	document, err := r.decode(subject, data, r.header(header))
	if err != nil {
		return data
	}
	// Field unquotes a string, and needs a delimiter after it.
	text, _ := gen.Field(append(document, ','), nil)
	return text
}
