package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/wire/schema"
)

const decodeHelp = `
--decode prints Avro, Protobuf and JSON Schema records as JSON, with the schema that each record names. Data that cannot be
decoded is printed as it is, and the reason goes to stderr; with --format json it is in key_error or value_error.`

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

// decoded is the outcome for a key or value. If it has neither a schema nor an error, it needed no decoding.
type decoded struct{ schema, err string }

// decode replaces the record's key and value with JSON where it can. It fails only if the registry does.
func (d *recordDecoder) decode(r *admin.Record) (key, value decoded, err error) {
	field := func(decoder *schema.Decoder, data *[]byte, headerName string) decoded {
		var header []byte
		for _, h := range r.Headers {
			if h.Key == headerName {
				header = h.Value
			}
		}
		if *data == nil {
			return decoded{}
		}
		document, label, failure := decoder.Decode(nil, *data, header)
		switch {
		case failure == nil:
			*data = document
			return decoded{schema: label}
		case errors.Is(failure, admin.ErrRegistryUnavailable):
			err = failure
		case errors.Is(failure, schema.ErrNoFrame) && headerName == schema.KeyHeader: // most keys are plain
			return decoded{}
		}
		return decoded{err: failure.Error()}
	}
	key, value = field(d.keys, &r.Key, schema.KeyHeader), field(d.values, &r.Value, schema.ValueHeader)
	return key, value, err
}

// filter makes match, which may be nil, look at the decoded form of records.
func (d *recordDecoder) filter(match func(*admin.Record) bool) func(*admin.Record) bool {
	if match == nil {
		return nil
	}
	return func(r *admin.Record) bool {
		plain := *r
		key, _, err := d.decode(&plain)
		if text := ""; key.schema != "" && plain.Key[0] == '"' && json.Unmarshal(plain.Key, &text) == nil {
			plain.Key = []byte(text)
		}
		return err != nil || match(&plain) // printing the record then reports the error
	}
}

// warn logs why a record was not decoded completely.
func (d *recordDecoder) warn(r *admin.Record, key, value decoded) {
	part, why := "value", value.err
	if why == "" {
		part, why = "key", key.err
	}
	if why == "" {
		return
	}
	if d.failed++; d.failed <= maxDecodeWarnings {
		fmt.Fprintf(d.log, "cannot decode the %s at offset %d of partition %d: %s\n", part, r.Offset, r.Partition, why)
	}
}

// summarize reports the failures that were not logged.
func (d *recordDecoder) summarize() {
	if d.failed > maxDecodeWarnings {
		fmt.Fprintf(d.log, "%d more records could not be decoded\n", d.failed-maxDecodeWarnings)
	}
}

// content returns a key or value for --format json.
func (d decoded) content(data []byte) any {
	if d.schema != "" {
		return json.RawMessage(data)
	}
	return content(data)
}

const encodeHelp = `
--encode reads each value as JSON and encodes it with the latest schema of the subject TOPIC-value, as a serializer would.
--encode-key does the same for keys, with TOPIC-key. The command stops at the first record that does not match its schema.`

// encodeFlags implements --encode and --encode-key.
type encodeFlags struct {
	value, key       bool
	subject, message string
	version          versionFlag
}

func (e *encodeFlags) add(c *cobra.Command) {
	e.version = admin.LatestVersion
	c.Flags().BoolVar(&e.value, "encode", false, "encode JSON values with a schema from the schema registry")
	c.Flags().BoolVar(&e.key, "encode-key", false, "encode JSON keys with the latest schema of TOPIC-key")
	c.Flags().StringVar(&e.subject, "subject", "", "with --encode, the `SUBJECT` of the values' schema (default: TOPIC-value)")
	c.Flags().Var(&e.version, "schema-version", "with --encode, the version of that subject")
	c.Flags().StringVar(&e.message, "message", "", "with --encode, the `NAME` of the Protobuf message (default: the schema's first)")
}

// converter returns the function that encodes a record, or nil if the flags ask for none.
func (e *encodeFlags) converter(ctx context.Context, r *remote, a *admin.Client, topic string) (func(*admin.Record) error, error) {
	if !e.value && (e.subject != "" || e.message != "" || e.version != admin.LatestVersion || !e.key && r.registry != "") {
		return nil, fmt.Errorf("%w: --subject, --schema-version, --message and --schema-registry need --encode", errUsage)
	}
	if !e.value && !e.key {
		return nil, nil
	}
	registry, err := r.openRegistry(ctx, a)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	var keys, values schema.Encoder
	if e.key {
		keys, err = registry.Encoder(ctx, topic+"-key", admin.LatestVersion, "")
	}
	if e.value && err == nil {
		values, err = registry.Encoder(ctx, cmp.Or(e.subject, topic+"-value"), int(e.version), e.message)
	}
	return func(rec *admin.Record) error {
		encode := func(with schema.Encoder, data *[]byte, part, header string) (err error) {
			if with == nil || *data == nil {
				return nil
			}
			if *data, err = with.Append(nil, *data); err != nil {
				return fmt.Errorf("the %s does not match the schema: %w", part, err)
			}
			// A header from a copied record would take precedence over the new prefix.
			rec.Headers = slices.DeleteFunc(rec.Headers, func(h admin.Header) bool { return h.Key == header })
			return nil
		}
		return cmp.Or(encode(keys, &rec.Key, "key", schema.KeyHeader), encode(values, &rec.Value, "value", schema.ValueHeader))
	}, err
}
