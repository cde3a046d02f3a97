// Package schema parses and compares the schemas of a schema registry, and converts records between their binary
// encoding and JSON. It dispatches to the formats in the subpackages avro, proto and jsonschema.
//
//	s, err := schema.Parse(schema.Avro, text)
//	reasons := s.Check(schema.Backward, schema.Strict, earlier)
//	frame, err := schema.ReadFrame(record.Value, nil) // names the record's schema
//	document, err := s.Decode(nil, frame)
//
// Schemas and records are untrusted: size and nesting are checked before a parser runs, and comparing and decoding have
// budgets. No package here reads a file or uses the network.
package schema

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/wire/schema/compat"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Limits on the work for one schema or document.
const (
	MaxText       = limit.Text  // size of a schema
	MaxDepth      = limit.Depth // nesting of types and values
	MaxBytes      = limit.Value // size of an encoded or decoded value
	MaxReferences = 1000        // schemas that one schema references, directly or not
	MaxTotalText  = 32 << 20    // the sum of their Sizes, which is the work to parse them all
)

// Type is a schema format, spelled as in the REST API.
type Type string

// The schema formats.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// ParseType returns the format with the given name, in any case. As in the REST API, the empty name means Avro.
func ParseType(name string) (Type, error) {
	switch t := Type(strings.ToUpper(name)); t {
	case "":
		return Avro, nil
	case Avro, Protobuf, JSON:
		return t, nil
	}
	return "", fmt.Errorf("unknown schema type %.40q: use AVRO, PROTOBUF or JSON", name)
}

// Title returns the format's name for people.
func (t Type) Title() string {
	switch t {
	case Avro, "":
		return "Avro"
	case Protobuf:
		return "Protobuf"
	case JSON:
		return "JSON Schema"
	}
	return string(t)
}

// Reference is a resolved reference. Name is how the referring text names it: an Avro type, the path of a Protobuf
// import, or the URL in a $ref.
type Reference struct {
	Name   string
	Schema *Schema
}

// Fingerprint is equal for two schemas that differ only in spelling: whitespace, comments, the order of JSON keys, the
// notation of numbers, the qualification of names, attributes that Apache Avro drops, Protobuf text versus descriptor, or
// the order and grouping of Protobuf's reservations. It covers defaults, docs, options and the order of fields and
// messages. Of references, it covers only the Avro types that the schema uses, as if they were inlined. It can change
// between releases: never store it.
type Fingerprint [sha256.Size]byte

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema struct {
	kind        Type
	text        string
	size        int
	references  []Reference
	fingerprint Fingerprint
	literal     Fingerprint
	format      format
	reduced     bool // by AsReference
}

// format is a parsed schema of one Type. Only Protobuf uses message names and indexes.
type format interface {
	Validate() error
	Canonical() []byte // keeps more of the spelling than normal
	normal(w io.Writer)
	asReference() format
	reads(c *compat.Check, writer format) []Reason
	name(indexes []int) (string, error)
	encoder(message string) (e Encoder, indexes []int, err error)
	decode(dst, body []byte, indexes []int) ([]byte, error)
}

// Parse parses a schema that is to be registered. A Protobuf schema is the text of a .proto file or a base64
// FileDescriptorProto. An empty type means Avro.
func Parse(t Type, text string, references ...Reference) (*Schema, error) {
	s, err := ParseStored(t, text, references...)
	if err == nil {
		err = s.Validate()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// ParseStored is like Parse for a schema that some registry has already accepted. It tolerates violations of the
// format's specification that do not affect the encoding, such as invalid Avro names or unknown Protobuf options.
func ParseStored(t Type, text string, references ...Reference) (*Schema, error) {
	t, err := ParseType(string(t))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxText {
		return nil, fmt.Errorf("the schema has %d bytes, and the limit is %d: split it with references", len(text), MaxText)
	}
	all, err := closure(t, references)
	if err != nil {
		return nil, err
	}
	s := &Schema{kind: t, text: text}
	for _, r := range references {
		s.references = append(s.references, Reference{r.Name, r.Schema.AsReference()})
	}
	switch t {
	case Avro:
		s.format, err = parseAvro(text, all)
	case Protobuf:
		var f protoFormat
		if f, err = parseProto(text, all); err == nil {
			s.format, s.text = f, f.Text()
		}
	case JSON:
		s.format, err = parseJSON(text, all)
	}
	if err != nil {
		return nil, err
	}
	s.size = len(s.text)
	for _, r := range all {
		s.size += len(r.Schema.text)
	}
	h := sha256.New()
	s.format.normal(h)
	h.Write([]byte(t))
	h.Sum(s.fingerprint[:0])
	s.literal = s.fingerprint
	if t != Protobuf || strings.Contains(s.text, "reserved") { // otherwise the forms are equal
		s.literal = sha256.Sum256(append(s.format.Canonical(), t...))
	}
	return s, nil
}

// closure returns the direct and indirect references, nearest first. Of several with one name, the nearest wins.
func closure(t Type, direct []Reference) ([]Reference, error) {
	var all []Reference
	seen, size := map[string]bool{}, 0
	for i, next := 0, direct; ; i, next = i+1, all[i].Schema.references {
		for _, r := range next {
			if seen[r.Name] {
				continue
			}
			if r.Schema.kind != t {
				return nil, fmt.Errorf("the reference %.100q is %s, but the schema is %s", r.Name, r.Schema.kind, t)
			}
			seen[r.Name], size, all = true, size+r.Schema.size, append(all, r)
			if len(all) > MaxReferences || size > MaxTotalText {
				return nil, fmt.Errorf("the schema references more than %d schemas or %d MiB, directly or indirectly",
					MaxReferences, MaxTotalText>>20)
			}
		}
		if i == len(all) {
			return all, nil
		}
	}
}

// AsReference returns a form of the schema that is good only in a [Reference]. It lacks what the schema has built from
// its own references, so the memory of a chain grows with its length. A parsed schema keeps its references in this form.
func (s *Schema) AsReference() *Schema {
	if s.reduced {
		return s
	}
	reduced := *s
	reduced.format, reduced.reduced = s.format.asReference(), true
	return &reduced
}

// Type returns the schema's format.
func (s *Schema) Type() Type { return s.kind }

// Text returns the text to store and show: the parsed text, or for a Protobuf descriptor an equal .proto file.
func (s *Schema) Text() string { return s.text }

// Serialized returns the answer to format=serialized: the base64 descriptor of a Protobuf schema, and otherwise Text.
func (s *Schema) Serialized() string {
	if f, ok := s.format.(protoFormat); ok {
		return f.Serialized()
	}
	return s.text
}

// Size returns the length of the schema's text and of all that it references. Cost estimates its memory.
func (s *Schema) Size() int { return s.size }

// Fingerprint returns the value that defines the equality of schemas.
func (s *Schema) Fingerprint() Fingerprint { return s.fingerprint }

// LiteralFingerprint is a finer Fingerprint, to choose among equal schemas. It also covers the notation of numbers,
// the attributes that Apache Avro drops and the form of reservations, and it covers no references.
func (s *Schema) LiteralFingerprint() Fingerprint { return s.literal }

// Validate returns why Parse refuses a schema that ParseStored has returned, or nil.
func (s *Schema) Validate() error { return s.format.Validate() }

// Portable returns the text to store for a new schema. JSON loses its whitespace, so that subjects share an ID however
// their clients format the schema. Avro loses the extensions that only Java's parser has.
func (s *Schema) Portable() string {
	text := []byte(s.text)
	if f, ok := s.format.(avroFormat); ok {
		text = f.Portable(s.text)
	}
	var compact bytes.Buffer
	if s.kind == Protobuf || json.Compact(&compact, text) != nil || compact.Len() > MaxText {
		return s.text
	}
	return compact.String()
}

// RecordName returns the name that the record name strategies use for a record of this schema: the full name of the
// Avro type or of the Protobuf message that the frame selects, or the title of a JSON Schema.
func (s *Schema) RecordName(f Frame) (string, error) {
	indexes, _, err := f.split(s.kind)
	if err != nil {
		return "", err
	}
	return s.format.name(indexes)
}

// Decode appends a record's content to dst as one line of JSON, which an encoder of the schema accepts. On error it
// returns dst unchanged.
func (s *Schema) Decode(dst []byte, f Frame) ([]byte, error) {
	indexes, body, err := f.split(s.kind)
	if err != nil {
		return dst, err
	}
	return s.format.decode(dst, body, indexes)
}

// Undeclared returns proto.Message.Undeclared of a Protobuf record. The decoders of the other types drop no data.
func (s *Schema) Undeclared(f Frame) string {
	file, isProto := s.format.(protoFormat)
	indexes, body, err := f.split(s.kind)
	if !isProto || err != nil {
		return ""
	}
	m, err := file.MessageAt(indexes)
	if err != nil {
		return ""
	}
	return m.Undeclared(body)
}

// Layout describes the documents that Decode writes. For a JSON Schema, it describes the valid ones.
func (s *Schema) Layout() shape.Layout {
	layout, _ := s.format.(shape.Layout)
	return layout
}

// Encoder converts JSON documents to a schema's binary encoding. It is not safe for concurrent use.
type Encoder interface {
	// Append appends the encoding of document to dst. On error it returns dst unchanged.
	Append(dst, document []byte) ([]byte, error)
}

// NewEncoder returns an encoder of whole records: the header with the given schema ID, then the body. message names a
// Protobuf message; the empty name means the file's first. Validating with a JSON Schema has no work limit, so a broker
// must not encode for that type.
func (s *Schema) NewEncoder(id uint32, message string) (Encoder, error) {
	if message != "" && s.kind != Protobuf {
		return nil, fmt.Errorf("only Protobuf schemas have messages, and this schema is %s", s.kind)
	}
	body, indexes, err := s.format.encoder(message)
	if err != nil {
		return nil, err
	}
	header := AppendHeader(nil, id)
	if s.kind == Protobuf {
		header = AppendIndexes(header, indexes)
	}
	return framed{header, body}, nil
}

type framed struct {
	header []byte
	body   Encoder
}

func (f framed) Append(dst, document []byte) ([]byte, error) {
	out, err := f.body.Append(append(dst, f.header...), document)
	if err != nil {
		return dst, err
	}
	return out, nil
}
