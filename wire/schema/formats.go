package schema

import (
	"github.com/streambus/streambus/wire/schema/avro"
	"github.com/streambus/streambus/wire/schema/compat"
)

type avroFormat struct{ *avro.Schema }

func parseAvro(text string, references []Reference, strict bool) (format, error) {
	parsed := make([]*avro.Schema, len(references))
	for i, r := range references {
		parsed[i] = r.Schema.format.(avroFormat).Schema
	}
	s, err := avro.Parse([]byte(text), parsed...)
	if err == nil && strict {
		err = s.Validate()
	}
	return avroFormat{s}, err
}

func (f avroFormat) canonical() []byte          { return f.Canonical() }
func (f avroFormat) name([]int) (string, error) { return f.TypeName(), nil }

func (f avroFormat) reads(c *compat.Check, writer format) []Reason {
	return f.Reads(c, writer.(avroFormat).Schema)
}

func (f avroFormat) encoder(string) (Encoder, []int, error) {
	return f.NewEncoder(avro.Plain), nil, nil
}

func (f avroFormat) decode(dst, body []byte, _ []int) ([]byte, error) { return f.Decode(dst, body) }
