package gen

import (
	"os"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestMismatchRepeatsLastValidValue(t *testing.T) {
	v := plan.Value{Kind: "encoded", Header: []byte("H"), List: []plan.Value{{Kind: "seq"}},
		Schema: &plan.Schema{Kind: "avro", Text: `{"type": "bytes", "logicalType": "decimal", "precision": 1}`}}
	// the second never has a valid value
	for worker, want := range map[int]string{3: "H\x02\x03H\x02\x03", 11: "H\x02\x00H\x02\x00"} {
		g, err := NewValues(v, 1, worker, 12)
		if err != nil {
			t.Fatal(err)
		}
		got := g.Append(g.Append(nil, 0), 0)
		if n, err := g.Mismatches(); string(got) != want || n != int64(1+worker/10) || !strings.Contains(err.Error(), "too many digits") {
			t.Errorf("worker %d: %q with %d mismatches: %v", worker, got, n, err)
		}
	}
}

func BenchmarkEncoded(b *testing.B) {
	set, err := os.ReadFile("../../script/testdata/design/lib/shop.desc")
	if err != nil {
		b.Fatal(err)
	}
	order := plan.Value{Kind: "json", Fields: []plan.Field{{Name: "id", Value: plan.Value{Kind: "seq"}},
		{Name: "item", Value: plan.Value{Kind: "uuid"}}}}
	for _, s := range []*plan.Schema{
		{Kind: "avro", Text: `{"type": "record", "name": "O", "fields": [{"name": "id", "type": "long"}, {"name": "item", "type": "string"}]}`},
		{Kind: "protobuf", Message: "shop.Order", Descriptors: [][]byte{set}},
	} {
		b.Run(s.Kind, func(b *testing.B) {
			g, err := NewValues(plan.Value{Kind: "encoded", Schema: s, List: []plan.Value{order}}, 1, 0, 1)
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			var buf []byte
			for b.Loop() {
				buf = g.Append(buf[:0], 0)
			}
		})
	}
}
