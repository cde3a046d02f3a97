//go:build clients

package clients

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// serializers are the cells of the rows that use the built-in schema registry. Their topics validate schema IDs.
var serializers = []cell{
	{"avro", "a schema with a reference is registered; a record passes the broker's validation, and another client decodes it", nil},
	{"protobuf", "the same", nil},
	{"json", "the same", nil},
	{"header-id", "the same without a reference, with the schema's GUID in a record header", nil},
	{"incompatible", "an incompatible schema is refused with status 409, and the message names the version", nil},
}

func (w row) usesRegistry() bool { return w.cells[0].name == serializers[0].name }

// withRegistry creates the topics of the serializer cells, and passes the registry's URL to a row's program.
func withRegistry(program func(*run) error) func(*run) error {
	return func(r *run) error {
		c, err := kgo.NewClient(kgo.SeedBrokers(r.peer.addr))
		if err != nil {
			return err
		}
		defer c.Close()
		for _, cell := range serializers {
			validate := map[string]*string{"confluent.value.schema.validation": new("true")}
			if _, err := kadm.NewClient(c).CreateTopic(r.ctx, 1, 1, validate, r.prefix+cell.name); err != nil {
				return err
			}
		}
		r.args = []string{r.peer.registry}
		return program(r)
	}
}

// runFranzSerde runs franz-go's registry client and framing. It has no codecs, so the payloads are literal.
func runFranzSerde(r *run) error {
	r.version = moduleVersion("github.com/twmb/franz-go/pkg/sr")
	registry, err := sr.NewClient(sr.URLs(r.peer.registry))
	if err != nil {
		return err
	}
	for _, f := range []struct {
		cell                       string
		kind                       sr.SchemaType
		name, item, order, payload string
		index                      []int
	}{
		{"avro", sr.TypeAvro, "Item", `{"type":"record","name":"Item","fields":[{"name":"sku","type":"string"}]}`,
			`{"type":"record","name":"Order","fields":[{"name":"item","type":"Item"}]}`, "\x02a", nil},
		{"protobuf", sr.TypeProtobuf, "item.proto", `syntax = "proto3"; message Item { string sku = 1; }`,
			`syntax = "proto3"; import "item.proto"; message Unused {} message Order { Item item = 1; }`, "\n\x03\n\x01a", []int{1}},
		{"json", sr.TypeJSON, "item.json", `{"type":"object","properties":{"sku":{"type":"string"}}}`,
			`{"type":"object","properties":{"item":{"$ref":"item.json"}}}`, `{"item":{"sku":"a"}}`, nil},
	} {
		r.try(f.cell, func() error {
			topic := r.prefix + f.cell
			item, err := registry.CreateSchema(r.ctx, topic+"-item", sr.Schema{Schema: f.item, Type: f.kind})
			if err != nil {
				return err
			}
			order := sr.Schema{Schema: f.order, Type: f.kind,
				References: []sr.SchemaReference{{Name: f.name, Subject: item.Subject, Version: item.Version}}}
			return franzRoundTrip(r, registry, topic, order, f.index, f.payload)
		})
	}
	r.report("header-id", "n.a.", "the serializer puts the ID only in the payload")
	r.try("incompatible", func() error {
		subject := r.prefix + "incompatible-value"
		if _, err := registry.CreateSchema(r.ctx, subject, sr.Schema{Schema: `"long"`}); err != nil {
			return err
		}
		_, err := registry.CreateSchema(r.ctx, subject, sr.Schema{Schema: `"int"`})
		if e := (*sr.ResponseError)(nil); errors.As(err, &e) && e.StatusCode == 409 && strings.Contains(e.Message, "version 1") {
			return nil
		}
		return fmt.Errorf("the result is %v", err)
	})
	return nil
}

func franzRoundTrip(r *run, registry *sr.Client, topic string, s sr.Schema, index []int, payload string) error {
	registered, err := registry.CreateSchema(r.ctx, topic+"-value", s)
	if err != nil {
		return err
	}
	var serde sr.Serde
	serde.Register(registered.ID, "", sr.Index(index...),
		sr.EncodeFn(func(v any) ([]byte, error) { return []byte(v.(string)), nil }),
		sr.DecodeFn(func(b []byte, v any) error { *v.(*string) = string(b); return nil }))
	c, err := kgo.NewClient(kgo.SeedBrokers(r.peer.addr), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Value: serde.MustEncode(payload)}).FirstErr(); err != nil {
		return err
	}
	fetches := c.PollFetches(r.ctx)
	if err := fetches.Err(); err != nil {
		return err
	}
	value, decoded := fetches.Records()[0].Value, ""
	id, _, err := serde.DecodeID(value)
	if err = errors.Join(err, serde.Decode(value, &decoded)); err != nil {
		return err
	}
	got, err := registry.SchemaByID(r.ctx, id)
	if err == nil && (decoded != payload || got.Schema != s.Schema || got.Type != s.Type || !slices.Equal(got.References, s.References)) {
		err = fmt.Errorf("read %q with the schema %+v", decoded, got)
	}
	return err
}
