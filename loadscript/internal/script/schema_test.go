package script

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// loadProduce loads a script with one produce("t", args) next to some schemas.
func loadProduce(t *testing.T, args string, more map[string]string) (*plan.Produce, string) {
	t.Helper()
	set, err := os.ReadFile("testdata/design/lib/shop.desc")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"x.star":       `scenario("s", produce("t", ` + args + `), rate = 5, duration = "5s")`,
		"shop.desc":    string(set),
		"id.avsc":      "\ufeff" + `{"type": "record", "name": "a.Id", "fields": [{"name": "id", "type": "long"}]}`,
		"line.avsc":    `{"type": "record", "name": "a.Line", "fields": [{"name": "of", "type": "Id"}]}`,
		"cart.avsc":    `{"type": "array", "items": "a.Line"}`,
		"id.json":      `{"properties": {"id": {"type": "integer"}}, "required": ["id"]}`,
		"ref.json":     `{"$ref": "missing.json"}`,
		"string.avsc":  `"string"`,
		"time.avsc":    `{"type": "long", "logicalType": "timestamp-millis"}`,
		"decimal.avsc": `{"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}`,
	}
	maps.Copy(files, more)
	p, diags := loadFrom(t, files)
	if p == nil {
		return nil, diags
	}
	return &p.Scenarios[0].Produce[0], ""
}

// keyedByID returns the arguments of a flow whose key is the field id of its value.
func keyedByID(value string) string {
	return `**(lambda v: dict(value = v, key = v["id"]))(` + value + `)`
}

// records returns the keys and values that a producer sends at the Unix times 0 ms, 1 ms, and so on. Null is "null".
func records(t *testing.T, f *plan.Produce, n int) (keys, values []string) {
	t.Helper()
	r, err := gen.NewRecords(f, 7, 0, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	k, v := r.Keys, r.Values
	for i := range int64(n) {
		r.Begin(0)
		key, keyed := k.Append(nil, i*1e6)
		value := v.Append(nil, i*1e6)
		if !keyed {
			key = []byte("null")
		}
		if v.Null() {
			value = []byte("null")
		}
		keys, values = append(keys, string(key)), append(values, string(value))
	}
	return keys, values
}

func distinct(list []string) int {
	set := map[string]bool{}
	for _, s := range list {
		set[s] = true
	}
	return len(set)
}

// Values repeat only if the script says so, and come from a pool whenever that makes no difference.
func TestEncodedValuesAreDistinct(t *testing.T) {
	var lines strings.Builder
	for i := range 2500 {
		fmt.Fprintf(&lines, "{\"id\": %d}\n", i)
	}
	for _, c := range []struct {
		value, kind string
		distinct    int
	}{
		{`gen.avro("id.avsc", gen.json({"id": gen.seq()}))`, "encoded", 3000},
		{`gen.avro("id.avsc", gen.template('{"id": {{seq}}}'))`, "encoded", 3000},
		{`gen.avro("string.avsc", gen.uuid())`, "encoded", 3000},
		{`gen.avro("time.avsc", gen.now(), pool = 5)`, "encoded", 3000},
		{`gen.protobuf("shop.desc", gen.json({"item": gen.uuid()}), message = "shop.Order")`, "encoded", 3000},
		{`gen.protobuf("shop.desc", gen.json({"id": gen.seq(), "item": gen.text(sizes.lognormal(p50 = "9B", p99 = "30B"))}), message = "shop.Order")`,
			"encoded", 3000},
		{`gen.avro("id.avsc", gen.json({"id": gen.seq()}), pool = 10)`, "pool", 10},
		{`gen.avro("id.avsc", gen.json({"id": gen.int(1, 1 << 60)}))`, "pool", 1000},
		{`gen.avro("id.avsc", gen.file("ids.ndjson"))`, "pool", 2500},
	} {
		f, diags := loadProduce(t, "value = "+c.value, map[string]string{"ids.ndjson": lines.String()})
		if diags != "" {
			t.Fatal(diags)
		}
		if _, values := records(t, f, 3000); f.Value.Kind != c.kind || distinct(values) != c.distinct {
			t.Errorf("%s: %s with %d distinct values, want %s with %d", c.value, f.Value.Kind, distinct(values), c.kind, c.distinct)
		}
	}
}

func TestEncodedRecords(t *testing.T) {
	for _, c := range [][3]string{
		{`value = gen.avro("time.avsc", gen.now()), key = gen.seq()`, `["0" "1" "2"]`, `["\x00" "\x02" "\x04"]`},
		{`value = gen.avro("decimal.avsc", gen.pick([1.5])), key = gen.pick([None])`, `["null" "null" "null"]`,
			`["\x04\x00\x96" "\x04\x00\x96" "\x04\x00\x96"]`},
		{`value = gen.avro("decimal.avsc", gen.pick(['"12"']), avro_json = True), key = gen.avro("time.avsc", gen.now())`,
			`["\x00" "\x02" "\x04"]`, `["\x0412" "\x0412" "\x0412"]`},
		{`value = gen.avro("cart.avsc", gen.json([{"of": {"id": gen.seq()}}]), references = ["line.avsc", "id.avsc"]), key = gen.avro("string.avsc", gen.template("k{{seq}}"))`,
			`["\x04k0" "\x04k1" "\x04k2"]`, `["\x02\x00\x00" "\x02\x02\x00" "\x02\x04\x00"]`},
		{`value = gen.avro("cart.avsc", gen.json([]), references = ["id.avsc", "line.avsc"]), key = gen.json({"a": [], "b": {}})`,
			`["{\"a\":[],\"b\":{}}" "{\"a\":[],\"b\":{}}" "{\"a\":[],\"b\":{}}"]`, `["\x00" "\x00" "\x00"]`},
		// A message with default values only is empty, which is not a tombstone.
		{`value = gen.protobuf("shop.desc", gen.custom(lambda i: [{"id": 0}, None, {"id": 3}][i], pool = 3), message = "shop.Order")`,
			`["null" "null" "null"]`, `["" "null" "\b\x03"]`},
		{keyedByID(`gen.protobuf("shop.desc", gen.custom(lambda i: {"id": i + 1}), message = "shop.Order")`),
			`["1" "2" "3"]`, `["\b\x01" "\b\x02" "\b\x03"]`},
	} {
		f, diags := loadProduce(t, c[0], nil)
		if diags != "" {
			t.Fatal(diags)
		}
		if keys, values := records(t, f, 3); fmt.Sprintf("%q", keys) != c[1] || fmt.Sprintf("%q", values) != c[2] {
			t.Errorf("%s:\nkeys %q, want %s\nvalues %q, want %s", c[0], keys, c[1], values, c[2])
		}
	}
}

func TestKeyFieldMatchesEncodedValue(t *testing.T) {
	f, diags := loadProduce(t, keyedByID(`gen.avro("id.avsc", gen.json({"id": gen.int(1, 1000)}))`), nil)
	if diags != "" {
		t.Fatal(diags)
	}
	keys, values := records(t, f, 100)
	for i, key := range keys {
		if id, _ := binary.Varint([]byte(values[i])); fmt.Sprint(id) != key {
			t.Fatalf("record %d has the key %q and the id %d", i, key, id)
		}
	}
}

func TestSchemaErrors(t *testing.T) {
	for args, want := range map[string]string{
		`value = gen.avro("cart.avsc", gen.json([]))`:                                               `references = ["lib/item.avsc"]`,
		`value = gen.avro("cart.avsc", gen.json([]), references = ["line.avsc"])`:                   `"line.avsc" is not a valid Avro schema: field of: unknown type "Id"`,
		`value = gen.avro("cart.avsc", gen.json([]), references = ["no.avsc"])`:                     `"no.avsc" file not found`,
		`value = gen.avro("cart.avsc", gen.json([]), references = ["string.avsc"])`:                 "defines no record",
		`value = gen.avro("cart.avsc", gen.json([]), references = ["id.avsc", "id.avsc"])`:          "as does another reference",
		`value = gen.avro("cart.avsc", gen.json([]), references = {"id.avsc": 1})`:                  "a file name or subject",
		`value = gen.avro("id.avsc", gen.json({"id": gen.now()}))`:                                  `field "id": want long`,
		`value = gen.avro("decimal.avsc", gen.pick([1.234]))`:                                       "too many digits after the point",
		`value = gen.avro("string.avsc", gen.pick([gen.uuid(), gen.text("2KiB")])), batch = "2KiB"`: "does not fit into a batch",
		`value = gen.json_schema("id.json", gen.json({"ID": 1}))`:                                   "missing property",
		`value = gen.json_schema("ref.json", gen.json({"id": 1}))`:                                  `refers to "missing.json"`,
		`key = gen.bytes("1MiB"), batch = "1MiB"`:                                                   "does not fit into a batch",
		`key = gen.filler()`: "a value of its own",
	} {
		if _, diags := loadProduce(t, args, nil); !strings.Contains(diags, want) {
			t.Errorf("%s: no %q in\n%s", args, want, diags)
		}
	}
}

func TestProtoFiles(t *testing.T) {
	files := map[string]string{
		"lib/shop/order.proto": `syntax = "proto3"; package shop; import "common/money.proto"; import "line.proto";
			message Other {} message Order { Money total = 1; Line line = 2; }`,
		"lib/shop/line.proto":    `syntax = "proto3"; import "common/money.proto"; message Line { Money price = 1; }`,
		"lib/common/money.proto": `syntax = "proto3"; import "google/type/date.proto"; message Money { int32 cents = 1; }`,
		"cycle.proto":            `import "cycle.proto";`,
		"outside.proto":          `import "../outside.proto";`,
		"wrong.proto":            "message M {\n optional Nope n = 1; }",
	}
	value := func(file string) string {
		return `value = gen.protobuf("` + file + `", gen.json({"total": {"cents": 5}}), message = "shop.Order")`
	}
	f, diags := loadProduce(t, value("lib/shop/order.proto"), files)
	if diags != "" {
		t.Fatal(diags)
	}
	if _, values := records(t, f, 1); values[0] != "\x0a\x02\x08\x05" || string(f.Value.Schema.Place) != "\x02\x02" {
		t.Errorf("value %q, indexes %q", values[0], f.Value.Schema.Place)
	}
	for file, want := range map[string]string{
		"cycle.proto": "imports itself", "outside.proto": `import "../outside.proto": must be under`, "wrong.proto": "line 2",
	} {
		if _, diags := loadProduce(t, value(file), files); !strings.Contains(diags, want) {
			t.Errorf("%s: got %s, want %s", file, diags, want)
		}
	}
}
