package schema

import (
	"io"
	"iter"
	"slices"

	"github.com/streambus/streambus/wire/schema/avro"
	"github.com/streambus/streambus/wire/schema/compat"
	"github.com/streambus/streambus/wire/schema/jsonschema"
	"github.com/streambus/streambus/wire/schema/proto"
)

// Imports returns the names of the references that a text needs: the imports of a .proto file that are not built in, or
// the other documents that a JSON Schema refers to. An Avro schema does not tell them from misspelled types.
func Imports(t Type, text string) ([]string, error) {
	switch t {
	case Protobuf:
		paths, err := proto.Imports(text)
		return slices.DeleteFunc(paths, proto.IsBuiltin), err
	case JSON:
		return jsonschema.Imports([]byte(text))
	}
	return nil, nil
}

// Cost returns an upper estimate of the memory that parsing a text takes and that the result keeps, in bytes. A schema
// with references also takes the [ReferenceCost] of each direct and indirect one. Cost allocates nothing.
func Cost(t Type, text string) int64 {
	const fixed = 2048
	switch {
	case len(text) > MaxText: // it is refused unread
		return fixed
	case t == Protobuf:
		return fixed + proto.Cost(text)
	case t == JSON:
		return fixed + jsonschema.Cost(text)
	}
	return fixed + avro.Cost(text)
}

// ReferenceCost returns an upper estimate of the memory that a text takes as a direct or indirect reference of a schema,
// in bytes. That includes the result of [Schema.AsReference], and does not depend on the text's own references.
func ReferenceCost(t Type, text string) int64 {
	if t == Protobuf && len(text) <= MaxText {
		return proto.ImportCost(text)
	}
	return Cost(t, text)
}

// Shared yields the parts of the schema's references that other schemas may hold too: a comparable identity of each, and
// its share of the [ReferenceCost]. The holder of many schemas can count each part once.
func (s *Schema) Shared() iter.Seq2[any, int64] {
	if f, ok := s.format.(protoFormat); ok {
		return f.Shared()
	}
	return func(func(any, int64) bool) {}
}

type avroFormat struct{ *avro.Schema }

func parseAvro(text string, references []Reference) (format, error) {
	parsed := make([]*avro.Schema, len(references))
	for i, r := range references {
		parsed[i] = r.Schema.format.(avroFormat).Schema
	}
	s, err := avro.Parse([]byte(text), parsed...)
	return avroFormat{s}, err
}

func (f avroFormat) asReference() format        { return f } // a schema points into the types of its references
func (f avroFormat) normal(w io.Writer)         { f.WriteNormal(w) }
func (f avroFormat) name([]int) (string, error) { return f.TypeName(), nil }

func (f avroFormat) reads(c *compat.Check, writer format) []Reason {
	return f.Reads(c, writer.(avroFormat).Schema)
}

func (f avroFormat) encoder(string) (Encoder, []int, error) {
	return f.NewEncoder(avro.Plain), nil, nil
}

func (f avroFormat) decode(dst, body []byte, _ []int) ([]byte, error) { return f.Decode(dst, body) }

type protoFormat struct{ *proto.File }

func parseProto(text string, references []Reference) (protoFormat, error) {
	imports := make(map[string]*proto.File, len(references))
	for _, r := range references {
		imports[r.Name] = r.Schema.format.(protoFormat).File
	}
	f, err := proto.ParseStoredFile(text, imports)
	return protoFormat{f}, err
}

func (f protoFormat) asReference() format { return protoFormat{f.AsImport()} }
func (f protoFormat) normal(w io.Writer)  { _, _ = w.Write(f.Normal()) } // w is a hash

func (f protoFormat) reads(c *compat.Check, writer format) []Reason {
	return f.Reads(c, writer.(protoFormat).File)
}

func (f protoFormat) name(indexes []int) (string, error) {
	m, err := f.MessageAt(indexes)
	if err != nil {
		return "", err
	}
	return m.Name(), nil
}

func (f protoFormat) encoder(message string) (Encoder, []int, error) { return f.Message(message) }

func (f protoFormat) decode(dst, body []byte, indexes []int) ([]byte, error) {
	m, err := f.MessageAt(indexes)
	if err != nil {
		return dst, err
	}
	return m.Decode(dst, body)
}

type jsonFormat struct{ *jsonschema.Schema }

func parseJSON(text string, references []Reference) (format, error) {
	parsed := make(map[string]*jsonschema.Schema, len(references))
	for _, r := range references {
		parsed[r.Name] = r.Schema.format.(jsonFormat).Schema
	}
	s, err := jsonschema.Parse([]byte(text), parsed)
	return jsonFormat{s}, err
}

func (f jsonFormat) asReference() format        { return jsonFormat{f.AsReference()} }
func (f jsonFormat) normal(w io.Writer)         { _, _ = w.Write(f.Normal()) } // w is a hash
func (f jsonFormat) name([]int) (string, error) { return f.Title(), nil }

func (f jsonFormat) reads(c *compat.Check, writer format) []Reason {
	return f.Reads(c, writer.(jsonFormat).Schema)
}

func (f jsonFormat) encoder(string) (Encoder, []int, error) {
	e, err := f.NewEncoder()
	return e, nil, err
}

func (jsonFormat) decode(dst, body []byte, _ []int) ([]byte, error) {
	return jsonschema.Decode(dst, body)
}
