package gen

import (
	"bytes"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/avro"
	"github.com/streambus/streambus/wire/schema/jsonschema"
	"github.com/streambus/streambus/wire/schema/proto"
)

func newEncoder(s *plan.Schema) (schema.Encoder, error) {
	switch s.Kind {
	case "protobuf":
		return parseProtobuf(s)
	case "json":
		parsed, err := ParseJSONSchema(s)
		if err != nil {
			return nil, err
		}
		return parsed.NewEncoder()
	}
	parsed, err := parseAvro(s)
	if err != nil {
		return nil, err
	}
	if s.AvroJSON {
		return parsed.NewEncoder(avro.Standard), nil
	}
	return parsed.NewEncoder(avro.Plain), nil
}

// Decoder converts a binary value without a schema ID to JSON. It is safe for concurrent use.
type Decoder interface {
	Decode(dst, body []byte) ([]byte, error)
	shape.Layout
}

// NewDecoder returns the decoder of an Avro or Protobuf schema, or nil if s is nil.
func NewDecoder(s *plan.Schema) (Decoder, error) {
	switch {
	case s == nil:
		return nil, nil
	case s.Kind == "protobuf":
		return parseProtobuf(s)
	}
	return parseAvro(s)
}

func shapeOf(s *plan.Schema) (*shape.Shape, error) {
	switch s.Kind {
	case "protobuf":
		message, err := parseProtobuf(s)
		if err != nil {
			return nil, err
		}
		return message.Shape(), nil
	case "json":
		parsed, err := ParseJSONSchema(s)
		if err != nil {
			return nil, err
		}
		return parsed.Shape()
	}
	parsed, err := parseAvro(s)
	if err != nil {
		return nil, err
	}
	return parsed.Shape(), nil
}

func parseProtobuf(s *plan.Schema) (*proto.Message, error) {
	return proto.Parse(bytes.Join(s.Descriptors, nil), s.Message)
}

// ParseJSONSchema parses a JSON Schema with its references.
func ParseJSONSchema(s *plan.Schema) (*jsonschema.Schema, error) {
	references := map[string]*jsonschema.Schema{}
	for _, r := range s.References {
		parsed, err := jsonschema.Parse([]byte(r.Text), nil)
		if err != nil {
			return nil, err
		}
		references[r.Name] = parsed.AsReference()
	}
	return jsonschema.Parse([]byte(s.Text), references)
}

func parseAvro(s *plan.Schema) (*avro.Schema, error) {
	var references []*avro.Schema
	for _, r := range s.References {
		parsed, err := avro.Parse([]byte(r.Text), references...)
		if err != nil {
			return nil, err
		}
		references = append(references, parsed)
	}
	return avro.Parse([]byte(s.Text), references...)
}
