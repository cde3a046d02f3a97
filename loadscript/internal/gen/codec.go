package gen

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/schema"
)

// codec converts the captured values of one Avro or Protobuf schema to JSON and back.
type codec struct {
	// header holds the schema's ID. A value with another one could be misread, so it is not decoded.
	header  []byte
	decoder interface {
		Decode(dst, body []byte) ([]byte, error)
	}
	encoder        schema.Encoder
	document, body []byte
	// err is the first error of encode.
	err error
}

func newCodec(v plan.Value) (c *codec, err error) {
	c = &codec{header: v.Header}
	if c.encoder, err = newEncoder(v.Schema); err != nil {
		return nil, err
	}
	if v.Schema.Kind == "protobuf" {
		c.decoder, err = parseProtobuf(v.Schema)
	} else {
		c.decoder, err = parseAvro(v.Schema)
	}
	return c, err
}

// decode sets c.document, which stays empty if the value does not have the schema.
func (c *codec) decode(value []byte) {
	c.document = c.document[:0]
	if body, ok := bytes.CutPrefix(value, c.header); ok {
		c.document, _ = c.decoder.Decode(c.document, body)
	}
}

// encode converts c.document to c.body, and reports whether it could.
func (c *codec) encode() bool {
	if len(c.document) == 0 {
		return false
	}
	var err error
	if c.body, err = c.encoder.Append(c.body[:0], c.document); err != nil {
		c.err = cmp.Or(c.err, fmt.Errorf("a replaced field does not match the schema: %w", err))
	}
	return err == nil
}
