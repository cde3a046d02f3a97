package mask

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/wire/schema"
)

// maxCachedText limits the text of the schemas that a Codec keeps parsed.
const maxCachedText = 4 << 20

// Codec edits the keys or the values of a topic as JSON. The caller calls Decode, Replace and Encode for each. It is not
// safe for concurrent use.
type Codec struct {
	part       capture.Part
	metadata   *capture.Metadata
	cache      map[string]*parsedSchema
	cachedText int

	// schema is nil for JSON without a known schema.
	schema *parsedSchema
	frame  schema.Frame
	// prefix is the schema ID in front of the current data, and body the rest.
	prefix, body             []byte
	document, spare, encoded []byte
}

type parsedSchema struct {
	*schema.Schema
	stored *capture.Schema
	// encoders is indexed by Protobuf message.
	encoders map[string]schema.Encoder
}

// NewCodec returns a Codec for one part of a topic's records.
func NewCodec(part capture.Part, metadata *capture.Metadata) *Codec {
	return &Codec{part: part, metadata: metadata, cache: map[string]*parsedSchema{}}
}

func (c *Codec) lookUp(id []byte) (*parsedSchema, error) {
	if cached := c.cache[string(id)]; cached != nil || id == nil {
		return cached, nil
	}
	stored := c.metadata.Resolve(c.part, id)
	if stored == nil {
		return nil, nil
	}
	parsed, err := stored.Parse()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", stored, err)
	}
	c.cachedText += parsed.Size()
	if c.cachedText > maxCachedText {
		clear(c.cache)
		c.cachedText = parsed.Size()
	}
	c.cache[string(id)] = &parsedSchema{parsed, stored, map[string]schema.Encoder{}}
	return c.cache[string(id)], nil
}

func (c *Codec) format() schema.Type {
	if c.schema == nil {
		return schema.JSON
	}
	return c.schema.Type()
}

// isPositional reports whether the current data has no field names of its own, and an ID that can mean another schema in
// another registry. A GUID is derived from its schema.
func (c *Codec) isPositional() bool { return c.format() != schema.JSON && !c.frame.ByGUID }

// isDoubtful reports whether the current data, which is the record's, can as well be integers as have its schema.
func (c *Codec) isDoubtful(r *capture.Record) bool {
	return c.schema != nil && c.schema.stored.Doubtful && capture.CanBeIntegers(*r.Data(c.part), r.SchemaHeader(c.part))
}

// binary returns the bytes for which a string of the document can stand, or nil if it is only text. Protobuf
// writes bytes in base64, and Avro with one character for each.
func (c *Codec) binary(text []byte) (data []byte) {
	if c == nil {
		return nil
	}
	switch c.format() {
	case schema.Protobuf:
		if data, err := base64.StdEncoding.AppendDecode(nil, text); err == nil {
			return data
		}
	case schema.Avro:
		if utf8.RuneCount(text) == len(text) && !isBinaryInteger(text) {
			return nil
		}
		for _, r := range string(text) {
			if r > unicode.MaxLatin1 {
				return nil
			}
			data = append(data, byte(r))
		}
	}
	return data
}

// Decode makes the record's part the current document.
func (c *Codec) Decode(r *capture.Record) (err error) {
	data, header := *r.Data(c.part), r.SchemaHeader(c.part)
	id := capture.SchemaID(data, header)
	if c.metadata.IsBinary(r, c.part) {
		id = nil
	}
	if c.schema, err = c.lookUp(id); err != nil {
		return err
	}
	c.prefix, c.body = nil, data
	if header == nil {
		c.prefix, c.body = id, data[len(id):]
	}
	c.frame, _ = schema.ReadFrame(data, header) // Only data with a schema uses the frame.
	if c.format() != schema.JSON {
		if c.document, err = c.schema.Decode(c.document[:0], c.frame); err != nil {
			return fmt.Errorf("the %s does not match its schema %s", c.part, c.frame)
		}
		return nil
	}
	// Binary data can be a JSON scalar by chance, so without a schema only containers count.
	c.document = append(c.document[:0], bytes.TrimSpace(c.body)...)
	switch {
	case json.Valid(c.document) && (c.schema != nil || bytes.ContainsAny(c.document[:1], "{[n")):
		return nil
	case c.schema != nil || !c.metadata.NeedsSchema(r, c.part):
		return fmt.Errorf("the %s is not a JSON object or array", c.part)
	}
	alternative := ""
	if capture.CanBeIntegers(data, header) {
		alternative = ", or, if it is integers, pass " + capture.Declaration{Topic: string(r.Topic), Part: c.part, Format: capture.Binary}.Flag()
	}
	return fmt.Errorf("the schema of the %s is unknown: capture with the --schema-registry that has it%s", c.part, alternative)
}

// Document returns the current document, which is valid until it changes.
func (c *Codec) Document() []byte { return c.document }

// Replace replaces the values at a path of the current document by the JSON that with appends. It leaves alone what the
// path cannot reach, which a Masker has judged before.
func (c *Codec) Replace(path string, with func(dst, original []byte) []byte) error {
	e := edit{with: with}
	c.edit(&e, path)
	switch {
	case e.exceedsLimit():
		return e.err
	case !json.Valid(c.document):
		return errors.New("gets a replacement that is not JSON")
	}
	return nil
}

func (c *Codec) edit(e *edit, path string) {
	e.format = c.format()
	c.document, c.spare = e.apply(c.spare[:0], c.document, path, 0), c.document
}

// Encode appends the current document in the format that it was decoded from. Protobuf fields that the schema does not
// declare are dropped.
func (c *Codec) Encode(dst []byte) ([]byte, error) {
	if c.schema == nil {
		return append(append(dst, c.prefix...), c.document...), nil
	}
	encoder, err := c.encoder()
	if err != nil {
		return dst, fmt.Errorf("schema %s: %w", c.frame, err)
	}
	c.encoded, err = encoder.Append(c.encoded[:0], c.document)
	if err != nil && c.format() == schema.JSON {
		// Producers need not validate JSON. The replacement is not at fault if the original is invalid too.
		if _, invalid := encoder.Append(nil, c.body); invalid != nil {
			return append(append(dst, c.prefix...), c.document...), nil
		}
	}
	if err != nil {
		return dst, fmt.Errorf("a replacement in the %s does not match the schema %s: "+
			"give a field with restricted values a constant that fits", c.part, c.frame)
	}
	const idLength = 5
	body := c.encoded[idLength:]
	if c.prefix == nil && c.format() == schema.Protobuf {
		// The message indexes stay in the record's header.
		count, n := binary.Varint(body)
		for body = body[n:]; count > 0; count-- {
			_, n = binary.Varint(body)
			body = body[n:]
		}
	}
	return append(append(dst, c.prefix...), body...), nil
}

func (c *Codec) encoder() (e schema.Encoder, err error) {
	message := ""
	if c.format() == schema.Protobuf {
		if message, err = c.schema.RecordName(c.frame); err != nil {
			return nil, err
		}
	}
	if c.schema.encoders[message] == nil {
		c.schema.encoders[message], err = c.schema.NewEncoder(0, message)
	}
	return c.schema.encoders[message], err
}
