package runner

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// order makes the records small JSON documents with two headers.
func order(sc *plan.Scenario) {
	sc.Produce[0].Value = plan.Value{Kind: "json", Size: 150, Fields: []plan.Field{
		{Name: "id", Value: plan.Value{Kind: "uuid"}}, {Name: "at", Value: plan.Value{Kind: "now"}},
		{Name: "pad", Value: plan.Value{Kind: "filler"}},
	}}
	sc.Produce[0].Headers = []plan.Header{
		{Key: "kind", Value: plan.Value{Kind: "const", Text: `"order"`}}, {Key: "n", Value: plan.Value{Kind: "seq"}},
	}
}

// Structured values and their headers arrive unchanged and are still verified (G5). Probes have the same form, so other
// consumers can parse them.
func TestDocumentsWithHeaders(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		p := load(order, withGroup(1), func(sc *plan.Scenario) { sc.Produce[0].Topic.Keep = true })
		res := run(t, c, p)
		expect(t, res, plan.ExitPass)
		if v := res.Scenarios[0].Ledger[0].Views[0]; v.Seen != 1500 {
			t.Errorf("view %+v, want all 1,500 verified", v)
		}
		client := c.client(t, kgo.ConsumeTopics("orders"))
		numbers := map[string]bool{}
		for len(numbers) < 1500 {
			fetches := client.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if !json.Valid(r.Value) || len(r.Value) != 150 {
					t.Fatalf("%d bytes, want 150 of JSON: %q", len(r.Value), r.Value)
				}
				if len(r.Headers) != 3 || string(r.Headers[0].Value) != "order" || r.Headers[2].Key != stamps.Header {
					t.Fatalf("headers %v", r.Headers)
				}
				numbers[string(r.Headers[1].Value)] = true
			})
		}
	})
}
