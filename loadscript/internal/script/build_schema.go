package script

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/schema"
	"github.com/streambus/streambus/loadscript/internal/script/diag"
)

func buildAvro(c *call) (any, error) {
	name := arg[string](c, "schema")
	text, err := c.s.dir.content(name)
	var avro *schema.Avro
	if err == nil {
		avro, err = schema.ParseAvro(text)
	}
	if err != nil {
		c.reject("schema", fmt.Sprintf("%q %v", diag.Clip(name, 60), err), "", c.table.Example)
		return plan.Value{}, nil
	}
	return encoded(c, plan.Schema{Kind: "avro", Text: string(text)}, name, avro.Encode), nil
}

func buildProtobuf(c *call) (any, error) {
	name := arg[string](c, "descriptors")
	set, err := c.s.dir.content(name)
	var message *schema.Protobuf
	if err == nil {
		message, err = schema.ParseProtobuf(set, arg[string](c, "message"))
	}
	if err != nil {
		c.reject("descriptors", fmt.Sprintf("%q %v", diag.Clip(name, 60), err), "", c.table.Example)
		return plan.Value{}, nil
	}
	return encoded(c, plan.Schema{Kind: "protobuf", Place: message.Place()}, name, message.Encode), nil
}

// encoded returns a pool of generated JSON values, each converted by encode.
func encoded(c *call, s plan.Schema, path string, encode func(document []byte) ([]byte, error)) plan.Value {
	s.Subject = arg[string](c, "subject")
	v := plan.Value{Kind: "pool", Path: path, Schema: &s}
	values, err := gen.NewValues(arg[plan.Value](c, "value"), 1, 0, 1)
	if err != nil || c.broken {
		return v // reported elsewhere
	}
	sum, document := 0, []byte(nil)
	for range arg[int](c, "pool") {
		document = values.Append(document[:0], sampleTime)
		body, err := encode(document)
		if sum += len(body); err == nil && sum > maxPoolBytes {
			err = fmt.Errorf("generates more than 64MiB in total: choose a smaller pool")
		}
		if err != nil {
			c.reject("value", fmt.Sprintf("%s does not match the schema: %v", diag.Clip(string(document), 60), err), "", c.table.Example)
			return v
		}
		v.Pool = append(v.Pool, body)
	}
	v.Size = meanLength(v.Pool)
	return v
}

// sampleTime is the fixed Unix time in nanoseconds of precomputed values, so the same script gives the same plan.
const sampleTime = 1_800_000_000_000_000_000
