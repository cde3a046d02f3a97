package registry

import (
	"context"
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/schema"
)

// The check of a record holds memory that the producers of all topics share, so it must not wait for a parser (R14).
func TestValidationParsesBetweenAttempts(t *testing.T) {
	r := newRegistry(Options{Memory: 1 << 30})
	defer r.cancel()
	r.replica.apply(decodeRecord(0, key{kindSchema, "Color", 1}.encode(), encodeVersion(Version{Subject: "Color", Number: 1, ID: 7,
		Schema: &Schema{Type: schema.Avro, Text: `{"type":"record","name":"Color","fields":[]}`}})))
	topic := &topics.Topic{Topic: &meta.Topic{}, Schemas: topics.SchemaRules{Value: config.RecordNameStrategy}}
	var reasons []string
	attempt := func(check admit.Check) error {
		reasons = append(reasons, check(&batch.Record{Value: schema.AppendHeader(nil, 7)}))
		return nil
	}
	r.parser.slots.TryAcquire(maxParses)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.Validate(topic, attempt, func(f func(context.Context)) { f(expired) }); err == nil {
		t.Fatalf("with busy parsers, the batch got the verdict %q", reasons)
	}
	for _, want := range []string{"2 attempts, 1 waits", "1 attempts, 0 waits"} {
		waits := 0
		reasons = nil
		err := r.Validate(topic, attempt, func(f func(context.Context)) {
			waits++
			r.parser.slots.Release(1)
			f(t.Context())
		})
		if got := fmt.Sprint(len(reasons), " attempts, ", waits, " waits"); err != nil || got != want || reasons[len(reasons)-1] != "" {
			t.Errorf("%s with the reasons %q and the error %v, want %s", got, reasons, err, want)
		}
	}
}
