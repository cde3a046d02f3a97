package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/wire/schema"
)

const decodeHelp = `
--decode prints Avro, Protobuf and JSON Schema records as JSON, with the schema that each record names, and binary keys of
4, 8 or 16 bytes as integers and UUIDs. Data that cannot be decoded is printed as it is, and the reason goes to stderr;
with --format json it is in key_error or value_error.`

// recordDecoder implements --decode.
type recordDecoder struct {
	keys, values *schema.Decoder
	log          io.Writer
	failed       int64 // records that were not decoded completely
}

// maxDecodeWarnings is the number of records whose reasons are logged.
const maxDecodeWarnings = 10

func newRecordDecoder(ctx context.Context, registry *admin.Registry, topic string, log io.Writer) *recordDecoder {
	return &recordDecoder{keys: registry.Decoder(ctx, topic+"-key"), values: registry.Decoder(ctx, topic+"-value"),
		log: terminalSafe(log)}
}

// decode converts the record's key and value to JSON where it can. It fails only if the registry does.
func (d *recordDecoder) decode(r *admin.Record) (key, value content.Field, err error) {
	field := func(decoder *schema.Decoder, data []byte, headerName string) content.Field {
		var header []byte
		for _, h := range r.Headers {
			if h.Key == headerName {
				header = h.Value
			}
		}
		if data == nil {
			return content.Field{}
		}
		// Most keys are plain, and a small 64-bit integer starts like the ID 0, which no schema has.
		if f, err := schema.ReadFrame(data, header); headerName == schema.KeyHeader && (err != nil || !f.ByGUID && f.ID == 0) {
			return content.KeyField(data)
		}
		document, label, failure := decoder.Decode(nil, data, header)
		if failure == nil {
			return content.Field{Data: content.Readable(nil, document), Schema: label}
		} else if errors.Is(failure, admin.ErrRegistryUnavailable) {
			err = failure
		} else if number := content.KeyField(data); headerName == schema.KeyHeader && header == nil && number.Schema != "" {
			return number
		}
		return content.Field{Data: data, Err: failure.Error()}
	}
	key, value = field(d.keys, r.Key, schema.KeyHeader), field(d.values, r.Value, schema.ValueHeader)
	return key, value, err
}

// filter makes match, which may be nil, look at the decoded form of records.
func (d *recordDecoder) filter(match func(*admin.Record) bool) func(*admin.Record) bool {
	if match == nil {
		return nil
	}
	return func(r *admin.Record) bool {
		key, value, err := d.decode(r)
		return err != nil || match(&admin.Record{Key: key.Data, Value: value.Data, Headers: r.Headers}) // printing it reports the error
	}
}

// warn logs why a record was not decoded completely.
func (d *recordDecoder) warn(r *admin.Record, key, value content.Field) {
	part, why := "value", value.Err
	if why == "" {
		part, why = "key", key.Err
	}
	if why == "" {
		return
	}
	d.failed++
	if d.failed <= maxDecodeWarnings {
		fmt.Fprintf(d.log, "cannot decode the %s at offset %d of partition %d: %s\n", part, r.Offset, r.Partition, why)
	}
}

// summarize reports the failures that were not logged.
func (d *recordDecoder) summarize() {
	if d.failed > maxDecodeWarnings {
		fmt.Fprintf(d.log, "%d more records could not be decoded\n", d.failed-maxDecodeWarnings)
	}
}

const encodeHelp = `
--encode reads each value as JSON and encodes it with the latest schema of the subject TOPIC-value, as a serializer would.
--encode-key does the same for keys, with TOPIC-key. The command stops at the first record that does not match its schema.
Without --layout, --encode also reads indented JSON, an array of records and blank lines, and it checks a file completely
before it sends a record.
--key-encoding int32, int64 or uuid writes keys as Java applications do.`

// encodeFlags implements --encode and --encode-key.
type encodeFlags struct {
	value, key       bool
	subject, message string
	keyEncoding      string
	version          versionFlag
}

func (e *encodeFlags) add(c *cobra.Command) {
	e.version = admin.LatestVersion
	c.Flags().BoolVar(&e.value, "encode", false, "encode JSON values with a schema from the schema registry")
	c.Flags().BoolVar(&e.key, "encode-key", false, "encode JSON keys with the latest schema of TOPIC-key")
	c.Flags().StringVar(&e.keyEncoding, "key-encoding", string(content.Text), "`ENCODING` of the keys: text, hex, int32, int64 or uuid")
	c.Flags().StringVar(&e.subject, "subject", "", "with --encode, the `SUBJECT` of the values' schema (default: TOPIC-value)")
	c.Flags().Var(&e.version, "schema-version", "with --encode, the version of that subject")
	c.Flags().StringVar(&e.message, "message", "", "with --encode, the `NAME` of the Protobuf message (default: the schema's first)")
}

// converter returns the function that encodes a record, or nil if the flags ask for none.
func (e *encodeFlags) converter(ctx context.Context, r *remote, a *admin.Client, topic string) (func(*admin.Record) error, error) {
	if !e.value && (e.subject != "" || e.message != "" || e.version != admin.LatestVersion || !e.key && r.registry != "") {
		return nil, fmt.Errorf("%w: --subject, --schema-version, --message and --schema-registry need --encode", errUsage)
	}
	keys, err := e.keyEncoder()
	if err != nil || keys == nil && !e.value && !e.key {
		return nil, err
	}
	if !e.value && !e.key {
		return recordConverter(keys, nil), nil
	}
	registry, err := r.openRegistry(ctx, a)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	var values schema.Encoder
	if e.key {
		keys, err = registry.Encoder(ctx, topic+"-key", admin.LatestVersion, "")
	}
	if e.value && err == nil {
		values, err = registry.Encoder(ctx, cmp.Or(e.subject, topic+"-value"), int(e.version), e.message)
	}
	return recordConverter(keys, values), err
}

// keyEncoder returns the encoder for --key-encoding, or nil for text.
func (e *encodeFlags) keyEncoder() (schema.Encoder, error) {
	switch encoding := content.Encoding(e.keyEncoding); {
	case encoding == content.Text:
		return nil, nil
	case e.key || !slices.Contains([]content.Encoding{content.Hex, content.Int32, content.Int64, content.UUID}, encoding):
		return nil, fmt.Errorf("%w: --key-encoding must be text, hex, int32, int64 or uuid, and cannot be combined with --encode-key", errUsage)
	default:
		return plainEncoder(encoding), nil
	}
}

// plainEncoder is a schema.Encoder for data without a schema.
type plainEncoder content.Encoding

func (e plainEncoder) Append(dst, text []byte) ([]byte, error) {
	data, err := content.Encoding(e).Parse(string(text))
	return append(dst, data...), err
}

// recordConverter returns the function that encodes a record. A nil encoder leaves its part unchanged.
func recordConverter(keys, values schema.Encoder) func(*admin.Record) error {
	return func(rec *admin.Record) error {
		encode := func(with schema.Encoder, data *[]byte, part, header string) (err error) {
			if with == nil || *data == nil {
				return nil
			}
			if *data, err = with.Append([]byte{}, *data); err != nil {
				if encoding, plain := with.(plainEncoder); plain {
					return fmt.Errorf("the %s is not valid as %s: %w", part, encoding, err)
				}
				return fmt.Errorf("the %s does not match the schema: %w", part, err)
			}
			// A header from a copied record would take precedence over the new prefix.
			rec.Headers = slices.DeleteFunc(rec.Headers, func(h admin.Header) bool { return h.Key == header })
			return nil
		}
		return cmp.Or(encode(keys, &rec.Key, "key", schema.KeyHeader), encode(values, &rec.Value, "value", schema.ValueHeader))
	}
}
