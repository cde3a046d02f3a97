package script

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

var sampledFiles = map[string]string{
	"all.avsc": `{"type": "record", "name": "a.All", "fields": [
		{"name": "id", "type": {"type": "string", "logicalType": "uuid"}},
		{"name": "at", "type": {"type": "long", "logicalType": "local-timestamp-nanos"}},
		{"name": "day", "type": {"type": "int", "logicalType": "date"}},
		{"name": "clock", "type": {"type": "int", "logicalType": "time-millis"}},
		{"name": "tiny", "type": {"type": "fixed", "name": "F", "size": 1, "logicalType": "decimal", "precision": 3, "scale": 2}},
		{"name": "fine", "type": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 30}},
		{"name": "took", "type": {"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}},
		{"name": "hash", "type": {"type": "fixed", "name": "H", "size": 20}},
		{"name": "state", "type": {"type": "enum", "name": "S", "symbols": ["NEW", "PAID"]}},
		{"name": "tags", "type": {"type": "map", "values": ["null", "int", "long", "bytes", "double"]}},
		{"name": "items", "type": {"type": "array", "items": {"type": "record", "name": "I", "fields": [{"name": "n", "type": "int"}]}}},
		{"name": "who", "type": ["null", "I", {"type": "record", "name": "P", "fields": [{"name": "name", "type": "string"}]}]}]}`,
	"tree.avsc":    `{"type": "record", "name": "T", "fields": [{"name": "n", "type": "long"}, {"name": "l", "type": ["null", "T"]}, {"name": "r", "type": {"type": "array", "items": "T"}}]}`,
	"wide.avsc":    `{"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 18}`,
	"datagen.avsc": `{"type": "string", "arg.properties": {"options": ["a", "b"]}}`,
	"endless.avsc": `{"type": "record", "name": "T", "fields": [{"name": "next", "type": "T"}]}`,
	"all.proto": `syntax = "proto3"; package shop;
		import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "google/protobuf/any.proto";
		import "google/protobuf/struct.proto"; import "google/protobuf/duration.proto";
		message Order {
			enum State { STATE_UNSPECIFIED = 0; NEW = 1; }
			uint64 order_id = 1; State state = 2; bytes blob = 3; map<bool, Order> children = 4; map<int32, float> scores = 5;
			oneof payment { string card = 6; int32 points = 7; }
			google.protobuf.Timestamp at = 8; google.protobuf.StringValue note = 9; google.protobuf.Any extra = 10;
			google.protobuf.Struct more = 11; repeated google.protobuf.Duration waits = 12;
		}
		message Refund { int32 cents = 1; }`,
	"any.proto":  `syntax = "proto2"; import "google/protobuf/any.proto"; message E { required google.protobuf.Any data = 1; }`,
	"part.json":  `{"type": "integer", "minimum": 7, "maximum": 7}`,
	"ahead.json": `{"properties": {"user": {"properties": {"pin": {"pattern": "^(?!0)\\d+$"}}, "required": ["pin"]}}, "required": ["user"]}`,
}

// sampledValues returns the JSON of values that their schema's encoder has accepted.
func sampledValues(t *testing.T, files map[string]string, generator string, subjects ...plan.Subject) []string {
	t.Helper()
	s, err := evaluate(t, files, "", "value = "+generator, subjects...)
	if err != nil {
		t.Fatalf("%s with %.200v: %v", generator, files["s.json"], err)
	}
	lines := sampled(t, s, nil, 200)
	for i, line := range lines {
		lines[i] = line[len("-|"):]
	}
	return lines
}

func TestValuesFromSchemas(t *testing.T) {
	for _, c := range []struct {
		generator string
		all       string   // every value matches it
		some      []string // each occurs in some value, but not in all
	}{
		{`gen.schema("all.avsc")`, `"id":"[0-9a-f-]{36}","at":"2027-01-15T08:00:00.012Z"`,
			[]string{`"NEW"`, `"who":null`, `"who":{"n":`, `"who":{"a.P":`, `{"long":`}},
		{`gen.schema("all.avsc", {"state": "NEW", "items.n": 5, "who": {"name": gen.template("u{{seq}}")}, "tags.k": None})`,
			`"state":"NEW","tags":{"k":null.*"items":\[({"n":5},?)+\],"who":{"a.P":{"name":"u\d+"}}`, []string{`"u199"`}},
		{`gen.schema("all.avsc", {"at": gen.now("unix_ns")})`, `"at":18\d{17},`, nil},
		{`gen.schema("wide.avsc")`, `^\d{1,3}\.\d{6}$`, nil},
		{`gen.schema("tree.avsc")`, `^.{10,1000}$`, []string{`"l":{`}},
		{`gen.schema("all.proto")`, `^{"order_id":\d+,"state":"NEW"`, []string{`"note"`, `"true":{"order_id"`}},
		{`gen.schema("all.proto", fields = {"orderId": gen.seq(), "points": 3})`, `"points":3[,}]`, []string{`{"order_id":199,`}},
		{`gen.schema("all.proto", message = "Refund")`, `^{"cents":\d+}$`, nil},
		{`gen.schema("ahead.json", {"user.pin": gen.template("1{{seq}}")})`, `^{"user":{"pin":"1\d+"}}$`, nil},
	} {
		values := sampledValues(t, sampledFiles, c.generator)
		if i := slices.IndexFunc(values, func(v string) bool { return !regexp.MustCompile(c.all).MatchString(v) }); i >= 0 {
			t.Errorf("%s: %s does not match %s", c.generator, values[i], c.all)
		}
		for _, piece := range c.some {
			if n := len(slices.DeleteFunc(slices.Clone(values), func(v string) bool { return strings.Contains(v, piece) })); n == 0 || n == len(values) {
				t.Errorf("%s: %d of %d values lack %s", c.generator, n, len(values), piece)
			}
		}
		if distinct(values) < len(values)*3/4 || !slices.Equal(values, sampledValues(t, sampledFiles, c.generator)) {
			t.Errorf("%s: %d distinct values, or other ones from the same seed", c.generator, distinct(values))
		}
	}
}

// The encoder validates each value, and sampled fails on a mismatch.
func TestValuesFromJSONSchemaKeywords(t *testing.T) {
	const modern = `"$schema": "https://json-schema.org/draft/2020-12/schema", `
	for text, leastDistinct := range map[string]int{
		`{"type": "number", "exclusiveMinimum": 0, "exclusiveMaximum": 0.001}`:                                              9,
		`{"allOf": [{"multipleOf": 0.5}, {"type": "integer", "multipleOf": 3}], "maximum": -10}`:                            100,
		`{"$schema": "http://json-schema.org/draft-04/schema#", "type": "integer", "minimum": 1, "exclusiveMinimum": true}`: 100,
		`{"pattern": "^[a-f0-9]+$", "minLength": 64, "maxLength": 64}`:                                                      200,
		`{"pattern": "^(SKU|ref)-\\d{3}[^\\w]\\.\"?$"}`:                                                                     150,
		`{"pattern": "^[\\u00e0-\\u00ff]{4}\\\\u0041[\\w-.]$"}`:                                                             190,
		`{"items": {"enum": [1, 2, 3]}, "minItems": 3, "uniqueItems": true}`:                                                6,
		`{"items": [{"const": "a"}, {"type": "integer"}], "additionalItems": false}`:                                        100,
		`{"items": {"type": "integer"}, "contains": {"const": 7}}`:                                                          50,
		`{"oneOf": [{"required": ["a"]}, {"required": ["b"]}], "properties": {"a": {}, "b": {}}}`:                           100,
		`{"properties": {"a": {}, "b": {}}, "dependencies": {"a": ["b"]}, "not": {"required": ["a"]}, "minProperties": 1}`:  100,
		`{"properties": {"k": {"enum": ["x", "y"]}, "v": {}}, "required": ["k", "v"], "if": {"properties": {"k": {"const": "x"}}},
			"then": {"properties": {"v": {"type": "integer"}}}, "else": {"properties": {"v": {"type": "boolean"}}}}`: 50,
		`{"patternProperties": {"^x-[a-z]+$": {"type": "integer"}}, "additionalProperties": false, "minProperties": 2}`:           200,
		`{"propertyNames": {"enum": ["a", "b"]}, "additionalProperties": {"$ref": "part.json"}, "type": "object"}`:                4,
		`{"properties": {"kids": {"items": {"$ref": "#"}}, "n": {"type": "integer"}}, "required": ["n"]}`:                         190,
		`{` + modern + `"allOf": [{"properties": {"a": {"format": "uuid"}}, "required": ["a"]}], "unevaluatedProperties": false}`: 200,
		`{"items": [{"format": "email"}, {"format": "uri"}, {"format": "ipv4"}, {"format": "ipv6"}, {"format": "date"}, {"format": "time"},
			{"format": "date-time"}, {"format": "duration"}, {"format": "hostname"}, {"format": "json-pointer"}, {"format": "regex"}]}`: 200,
	} {
		values := sampledValues(t, map[string]string{"s.json": text, "part.json": sampledFiles["part.json"]}, `gen.schema("s.json")`)
		if n := distinct(values); n < leastDistinct {
			t.Errorf("%s: %d distinct values such as %s, want %d", text, n, values[0], leastDistinct)
		}
	}
}

func TestSchemaConstructsAreRefusedByName(t *testing.T) {
	for generator, want := range map[string]string{
		`gen.schema("endless.avsc")`:                         `the field "next": it must contain itself`,
		`gen.schema("any.proto")`:                            `the field "data": google.protobuf.Any`,
		`gen.schema("ahead.json")`:                           `the field "user.pin": the "pattern"`,
		`gen.schema("all.avsc", {"who.nme": "x"})`:           `no field "who.nme": the fields there are ["n" "name"]`,
		`gen.schema("all.avsc", {"id.x": 1})`:                `no record or object`,
		`gen.schema("all.avsc", {"state": "LOST"})`:          `field "state"`,
		`gen.schema("all.avsc", message = "A")`:              "only to a Protobuf schema",
		`gen.schema("all.avsc", {"at": gen.now("unix_ms")})`: "the current time in another unit",
		`gen.schema("all.avsc", {"day": gen.now("unix")})`:   "the current time in another unit",
		`gen.schema()`:                                                       "name a schema file",
		`gen.schema(subject = "orders-value")`:                               "--schema-registry",
		`{"type": "integer", "not": {"minimum": 0}}`:                         `satisfies "not" at #`,
		`{"oneOf": [{"type": "string"}, {}]}`:                                `satisfies "oneOf"`,
		`{"minimum": 2, "maximum": 1}`:                                       `no number satisfies "minimum"`,
		`{"type": "string", "minLength": 1000000000}`:                        "exceeds 4MiB",
		`{"$ref": "https://example.com/order.json"}`:                         "never opened",
		`{"items": {"type": "boolean"}, "minItems": 3, "uniqueItems": true}`: `"uniqueItems"`,
	} {
		files := sampledFiles
		if generator[0] == '{' {
			files, generator = map[string]string{"s.json": generator}, `gen.schema("s.json")`
		}
		if _, err := evaluate(t, files, "", "value = "+generator); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %s", generator, err, want)
		}
	}
	for file, want := range map[string]string{"all.proto": "google.protobuf.Any", "datagen.avsc": "arg.properties"} {
		s, err := evaluate(t, sampledFiles, "", `value = gen.schema("`+file+`")`)
		if err != nil || !strings.Contains(fmt.Sprint(s.Notes), want) {
			t.Errorf("%s: notes %v and error %v, want a note on %s", file, s.Notes, err, want)
		}
	}
}

func TestKeyFromSampledValue(t *testing.T) {
	s, err := evaluate(t, sampledFiles, `order = gen.schema("all.avsc")`, `key = order["id"], value = order`)
	for _, line := range sampled(t, s, err, 20) {
		if key, value, _ := strings.Cut(line, "|"); len(key) != 36 || !strings.HasPrefix(value, `{"id":"`+key+`"`) {
			t.Fatalf("the key is not the value's ID: %s", line)
		}
	}
}

func TestFieldOfEachUnionBranch(t *testing.T) {
	const event = `{"type": "record", "name": "%s", "fields": [{"name": "id", "type": ["int", "long"]}]}`
	events := fmt.Sprintf("["+event+", "+event+"]", "Paid", "Sent")
	for field, text := range map[string]string{
		`o["id"]`:      events,
		`o["e"]["id"]`: `{"type": "record", "name": "Envelope", "fields": [{"name": "e", "type": ` + events + `}]}`,
	} {
		s, err := evaluate(t, map[string]string{"s.avsc": text}, `o = gen.schema("s.avsc")`, "value = o, key = "+field)
		lines := sampled(t, s, err, 50)
		for _, line := range lines {
			if m := regexp.MustCompile(`^(\d+)\|\D+(\d+)}+$`).FindStringSubmatch(line); m == nil || m[1] != m[2] {
				t.Fatalf("%s: the key is not the value's ID: %s", field, line)
			}
		}
		if !strings.Contains(strings.Join(lines, ""), `{"Sent":{"id":{"long":`) {
			t.Errorf("%s: no value has the second branches: %s", field, lines)
		}
	}
}

func TestValuesFromSubjects(t *testing.T) {
	for header, subject := range map[string]plan.Subject{
		"\x00\x00\x00\x00\x07": {ID: 7, Kind: "avro", Text: `{"type": "array", "items": "I"}`,
			References: []plan.Reference{{Name: "I", Text: `{"type": "record", "name": "I", "fields": [{"name": "n", "type": "int"}]}`}}},
		"\x00\x00\x00\x00\x08\x00": {ID: 8, Kind: "protobuf", Text: `syntax = "proto3"; import "i.proto"; message O { repeated I i = 1; }`,
			References: []plan.Reference{{Name: "i.proto", Text: `syntax = "proto3"; message I { int32 n = 1; }`}}},
		"\x00\x00\x00\x00\x09": {ID: 9, Kind: "json", Text: `{"items": {"$ref": "i.json"}}`,
			References: []plan.Reference{{Name: "i.json", Text: `{"required": ["n"]}`}}},
	} {
		subject.Name = "s"
		for _, generator := range []string{`gen.schema(subject = "s")`, `gen.schema(subject = "s", pool = 3)`} {
			s, err := evaluate(t, nil, "", "value = "+generator, subject)
			if err != nil {
				t.Fatal(err)
			}
			if _, values := records(t, &s.Plan.Scenarios[0].Produce[0], 1); !strings.HasPrefix(values[0], header) || len(values[0]) == len(header) {
				t.Errorf("%s of %s: the value %q lacks the header %q or a body", generator, subject.Kind, values[0], header)
			}
		}
		if value := sampledValues(t, nil, `gen.schema(subject = "s")`, subject)[0]; !strings.Contains(value, `[{"n":`) {
			t.Errorf("%s: %s lacks the referenced type", subject.Kind, value)
		}
	}
}
