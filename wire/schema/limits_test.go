package schema

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// allocated returns the bytes that f allocates. Unlike time, that does not depend on the machine's load; a loop that
// allocates nothing ends in the test's timeout.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// each joins n copies of a format, in which %[1]d is the copy's number and %[2]d the next.
func each(n int, format, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format+"%.0[3]s", i, i+1, "")
	}
	return strings.Join(parts, separator)
}

func nested(n int, opening, inner, closing string) string {
	return strings.Repeat(opening, n) + inner + strings.Repeat(closing, n)
}

// field returns a length-delimited Protobuf field.
func field(number byte, content string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(content)))) + content
}

// R13: a schema over a limit is refused before it costs much.
func TestParseLimits(t *testing.T) {
	descriptor := field(1, "M")
	for range 200 {
		descriptor = field(1, "M") + field(3, descriptor)
	}
	long := strings.Repeat("n", 400_000)
	for _, c := range []struct {
		kind       Type
		text, want string
	}{
		{Avro, strings.Repeat(" ", MaxText) + `"int"`, "the limit is"},
		{Avro, strings.Repeat("[", MaxText), "levels deep"},
		{Avro, nested(65, `{"type": "array", "items": `, `"int"`, `}`), "levels deep"},
		{Avro, `{"type": "record", "name": "` + long + `.R", "fields": [` + each(5000, `{"name": "f%[1]d", "type": "R"}`, ",") + `]}`, "too long"},
		{Avro, `[` + each(100, `{"type": "record", "name": "R%[1]d", "fields": [{"name": "f", "type": "R%[2]d"}]}`, ",") + `]`, "levels deep"},
		{JSON, strings.Repeat(`{"a":`, MaxText/5), "levels deep"},
		{JSON, nested(65, `{"not": `, `{}`, `}`), "levels deep"},
		{JSON, `{"$id": "` + long + `"}`, "at most 1000 bytes"},
		{JSON, `{"$ref": "#/$defs/0", "$defs": {"1000": {},` + each(1000, `"%[1]d": {"$ref": "#/$defs/%[2]d"}`, ",") + `}}`, "longer than"},
		{Protobuf, "option a = " + strings.Repeat("{a", 400_000), "levels deep"},
		{Protobuf, `/* " */ option a = "\"" // '` + "\n" + strings.Repeat("<a", 400_000), "levels deep"},
		{Protobuf, nested(32, "message M {", "", "}"), "nesting depth"},
		{Protobuf, strings.Repeat(";", MaxText), "tokens"},
		{Protobuf, "message " + long + " {}", "longer than 512"},
		{Protobuf, nested(6, "message "+long[:100]+" {", "", "}"), "longer than 512"},
		{Protobuf, "option " + strings.Repeat("(a).", 1000) + "b = 1;", "levels deep"},
		{Protobuf, message(each(4200, "optional int32 f%[1]d = %[2]d;", "")), "too many oneofs"},
		{Protobuf, "message M { extensions " + each(101, "%[2]d", ",") + "; }", "extension ranges"},
		{Protobuf, "message M { extensions " + each(99, "%[2]d", ",") + " [(a) = 1]; }", "separate statement"},
		{Protobuf, each(201, "option (a) = %[1]d;", ""), "more than 200 options"},
		{Protobuf, "enum E {" + each(4200, `V%[1]d = %[1]d; reserved "r%[1]d";`, "") + "}", "too many options and reserved names"},
		{Protobuf, base64.StdEncoding.EncodeToString([]byte(field(4, descriptor))), "too large or complex"},
		{Protobuf, base64.StdEncoding.EncodeToString([]byte(field(4, field(1, long)))), "longer than 512"},
	} {
		var err error
		n := allocated(func() { _, err = ParseStored(c.kind, c.text) })
		if err == nil || !strings.Contains(err.Error(), c.want) || n > 64<<20 {
			t.Errorf("%.80s: got %.200v after %d MiB, want %s", c.text, err, n>>20, c.want)
		}
	}
	mustParse(t, Avro, nested(64, `{"type": "array", "items": `, `"int"`, `}`))
	mustParse(t, JSON, nested(64, `{"properties": {"a": `, `{}`, `}}`))
	mustParse(t, Protobuf, nested(31, "message M {", "", "}"))

	leaf, references := mustParse(t, JSON, `{}`), []Reference{}
	for i := range MaxReferences {
		references = append(references, Reference{fmt.Sprint(i), leaf})
	}
	if _, err := Parse(JSON, `{}`, Reference{"all", mustParse(t, JSON, `{}`, references...)}); err == nil {
		t.Error("too many indirect references were accepted")
	}
	// Each schema of a chain is linked with all before it, so the work grows with the square of its length.
	text, err := strings.Repeat(" ", 100_000)+`{}`, error(nil)
	for i := 0; err == nil && i < 30; i++ {
		leaf, err = Parse(JSON, text, Reference{fmt.Sprint(i), leaf})
	}
	if err == nil {
		t.Error("a long chain of large references was accepted")
	}
}

// live returns the size of the reachable heap.
func live() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// R13: ReferenceCost covers what a Protobuf schema keeps of an import, and stays near it. A second importer shares it.
func TestReferenceCost(t *testing.T) {
	testenv.Slow(t)
	const n = 1000
	long := strings.Repeat("n", 400)
	for _, text := range []string{
		message(each(n, `int32 f%[1]d=%[2]d;`, "")), message(each(n, `optional int32 f%[1]d=%[2]d;`, "")),
		message(each(n, `map<int32,M> f%[1]d=%[2]d;`, "")), message(each(n, `int32 f%[1]d=%[2]d[deprecated=true];`, "")),
		`package ` + long + `;` + each(n, `message M%[1]d{}`, ""), each(n, `enum E%[1]d{V%[1]d=0;}`, ""),
		`message ` + long + `{` + each(n, `optional int32 f%[1]d=%[2]d;`, "") + `}`,
	} {
		importer := func(of *Schema) *Schema {
			s, err := ParseStored(Protobuf, `import "i";`, Reference{Name: "i", Schema: of})
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		before := live()
		imported := mustParse(t, Protobuf, text).AsReference()
		first := importer(imported)
		kept, cost := live()-before, ReferenceCost(Protobuf, text)
		if kept > cost || cost > 5*kept {
			t.Errorf("%.60s: keeps %d bytes at a cost of %d", text, kept, cost)
		}
		second, parts := importer(imported), maps.Collect(first.Shared())
		for part := range second.Shared() {
			cost -= parts[part]
		}
		if more := live() - before - kept; more > cost+Cost(Protobuf, "import;") || more > kept/3 {
			t.Errorf("%.60s: a second importer keeps %d bytes at a cost of %d", text, more, cost)
		}
		runtime.KeepAlive([]*Schema{first, second})
	}
}

// Importers share a linked file only if they agree on its path and on the version of all that it imports.
func TestImportersKeepTheirVersions(t *testing.T) {
	parse := func(text string, references ...Reference) *Schema {
		s, err := Parse(Protobuf, `syntax = "proto3"; `+text, references...)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	leaf1, leaf2 := parse(`message Leaf { int32 one = 1; }`), parse(`message Leaf { int32 two = 1; }`)
	middle := parse(`import "leaf"; message Middle { Leaf l = 1; }`, Reference{"leaf", leaf1})
	const top = `message Top { Middle m = 1; }`
	first := parse(`import "middle"; `+top, Reference{"middle", middle})
	for _, c := range []struct {
		s      *Schema
		field  string
		shared int // with first
	}{
		{parse(`import "middle"; `+top, Reference{"middle", middle}, Reference{"leaf", leaf2}), "two", 0},
		{parse(`import "renamed"; `+top, Reference{"renamed", middle}), "one", 1},
		{parse(`import "middle"; `+top, Reference{"middle", middle}), "one", 2},
	} {
		frame, _ := ReadFrame(append(AppendIndexes(AppendHeader(nil, 1), []int{0}), 10, 4, 10, 2, 8, 7), nil)
		if got, err := c.s.Decode(nil, frame); string(got) != `{"m":{"l":{"`+c.field+`":7}}}` {
			t.Errorf("got %s, %v, want the field %s", got, err, c.field)
		}
		parts := maps.Collect(first.Shared())
		maps.Insert(parts, c.s.Shared())
		if shared := 4 - len(parts); shared != c.shared {
			t.Errorf("%s shares %d imports, want %d", c.s.Text(), shared, c.shared)
		}
	}
}

// A file sees what its imports export, and must not clash with anything below them.
func TestIndirectImports(t *testing.T) {
	leaf := mustParse(t, Protobuf, `import "google/protobuf/descriptor.proto"; message Leaf {}
		extend google.protobuf.MessageOptions { optional Leaf tag = 5000; }`)
	for _, c := range []struct{ how, text, want string }{
		{"public", `import "leaf"; message Top { option (tag) = {}; optional Leaf l = 1; }`, "<nil>"},
		{"public", `message Top { option (tag) = {}; optional Leaf l = 1; }`, "<nil>"},
		{"", `message Top { option (m) = { l {} }; }`, "<nil>"},
		{"", `message Top { optional Leaf l = 1; }`, "unknown type Leaf"},
		{"", `message Leaf {}`, "Leaf"},
	} {
		middle, err := Parse(Protobuf, `import `+c.how+` "leaf"; import "google/protobuf/descriptor.proto";
			message Middle { optional Leaf l = 1; } extend google.protobuf.MessageOptions { optional Middle m = 5001; }`,
			Reference{"leaf", leaf})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Parse(Protobuf, `import "middle"; `+c.text, Reference{"middle", middle}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// R13: Cost covers the memory that a parsed schema keeps, with a margin for what only the parser needs.
func TestCost(t *testing.T) {
	testenv.Slow(t)
	const n = 2000
	long := strings.Repeat("n", 400)
	for kind, texts := range map[Type][]string{
		Avro: {
			record(each(n, `{"name":"f%[1]d","type":"int"}`, ",")), `[` + each(n, `"int"`, ",") + `]`,
			`[` + each(n, `{"type":"enum","name":"E%[1]d","symbols":["A"],"aliases":["B"]}`, ",") + `]`,
			`{"type":"fixed","size":1,"name":"` + long + `.F","aliases":[` + each(n, `"a%[1]d"`, ",") + `]}`,
			`{"type":"int","x":[` + each(n, `{"":{"":0}}`, ",") + `]}`,
		},
		JSON: {
			`{"anyOf":[` + each(n, `{"not":{}}`, ",") + `]}`, `{"anyOf":[` + each(n, `{"enum":[0],"required":[""]}`, ",") + `]}`,
			`{"enum":[` + each(n, `%[2]de390`, ",") + `]}`, `{"dependencies":{` + each(n, `"%[1]d":[""]`, ",") + `}}`,
			`{"$id":"http://a/` + long + `/","anyOf":[` + each(n, `{"$id":"%[1]d"}`, ",") + `]}`,
			`{"anyOf":[` + each(n, `{"if":true,"contains":true,"format":"","minimum":1,"maximum":1}`, ",") + `]}`,
		},
		Protobuf: {message(each(n, `int32 f%[1]d=%[2]d;`, "")), `package ` + long + `;` + each(n, `message M%[1]d{}`, ""),
			message(each(n, `map<int32,M> f%[1]d=%[2]d;`, ""))},
	} {
		for _, text := range texts {
			before := live()
			s, err := ParseStored(kind, text)
			if kept, cost := live()-before, Cost(kind, text); err != nil || 4*kept > 3*cost || cost > 20*kept {
				t.Errorf("%.60s: keeps %d bytes at a cost of %d: %v", text, kept, cost, err)
			}
			runtime.KeepAlive(s)
		}
	}
}

// R13: a small record cannot stand for a huge value.
func TestDecodeLimits(t *testing.T) {
	doubling := `[{"type": "record", "name": "R0", "fields": []},` +
		each(40, `{"type": "record", "name": "R%[2]d", "fields": [{"name": "a", "type": "R%[1]d"}, {"name": "b", "type": "R%[1]d"}]}`, ",") + `]`
	deep, packed := "", ""
	for range 1000 {
		deep = field(1, deep)
		packed = field(1, "/google.protobuf.Any") + field(2, packed)
	}
	for _, c := range []struct {
		kind       Type
		text, body string
	}{
		{Avro, `{"type": "array", "items": "null"}`, "\xfe\xff\xff\xff\xff\xff\xff\xff\x7f"},
		{Avro, `{"type": "array", "items": "null"}`, strings.Repeat("\xff", 9) + "\x01\x00"},
		{Avro, `{"type": "array", "items": ` + record(`{"name": "`+strings.Repeat("n", 500_000)+`", "type": "null"}`) + `}`, "\xfe\x7f\x00"},
		{Avro, doubling, "\x50"},
		{Avro, record(`{"name": "r", "type": "R"}`), ""},
		{Avro, record(`{"name": "r", "type": ["R"]}`), strings.Repeat("\x00", 1<<20)},
		{Protobuf, message(`M m = 1;`), "\x00" + deep},
		{Protobuf, message(`repeated M m = 1;` + each(500, "int32 f%[1]d = 1%03[1]d;", "")), "\x00" + strings.Repeat("\x0a\x00", 20_000)},
		{Protobuf, `import "google/protobuf/any.proto"; message M { optional google.protobuf.Any a = 1; }`, "\x00" + field(1, packed)},
		{JSON, `{}`, nested(100_000, "[", "", "]")},
	} {
		s, f := mustParse(t, c.kind, c.text), frame(c.body)
		var err error
		n := allocated(func() { _, err = s.Decode(nil, f) })
		if err == nil || !strings.Contains(err.Error(), "too large or complex") || n > 32<<20 {
			t.Errorf("%.80s: got %.200v after %d MiB", c.text, err, n>>20)
		}
	}
	// The library assumes that this type has its usual fields.
	s := mustParse(t, Protobuf, `package google.protobuf; message Timestamp {} message Any {}`)
	for _, indexes := range []string{"\x00", "\x02\x02"} {
		if _, err := s.Decode(nil, frame(indexes)); err == nil {
			t.Error("a redefined well-known type was decoded")
		}
	}
}

// R13: comparing is bounded, and ordinary large schemas stay within the bound.
func TestCheckLimits(t *testing.T) {
	testenv.Slow(t)
	// Two cycles of coprime lengths meet in every pair of their types.
	cycle := func(n int) string {
		return `{"$ref": "#/$defs/0", "$defs": {` + each(n, `"%[1]d": {"items": {"$ref": "#/$defs/%[2]d"}}`, ",") +
			fmt.Sprintf(`, "%d": {"items": {"$ref": "#"}}}}`, n)
	}
	records := func(namespace string) string {
		return `[` + each(1500, `{"type": "record", "name": "`+namespace+`%[1]d.R", "fields": [{"name": "`+namespace+`", "type": "int"}]}`, ",") + `]`
	}
	for _, c := range []struct {
		kind                Type
		before, after, want string
	}{
		{JSON, cycle(100), cycle(102), "TOO_COMPLEX"},
		{JSON, `{"allOf": [` + each(40, `{"anyOf": [{"minimum": %[1]d}, {"minimum": %[2]d}]}`, ",") + `]}`, `{"minimum": 0}`, "TOO_COMPLEX"},
		{Avro, records("a"), records("b"), "TOO_COMPLEX"},
		{JSON, `{"properties": {` + each(5000, `"p%[1]d": {"maxLength": %[1]d}`, ",") + `}}`,
			`{"properties": {` + each(5000, `"p%[1]d": {"maxLength": %[2]d}`, ",") + `}}`, ""},
		{JSON, `{"enum": [` + each(5000, `"%[1]d"`, ",") + `]}`, `{"enum": [` + each(5001, `"%[1]d"`, ",") + `]}`, ""},
		{Avro, record(each(5000, `{"name": "f%[1]d", "type": "int"}`, ",")), record(each(5000, `{"name": "f%[1]d", "type": "long"}`, ",")), ""},
	} {
		before, after := mustParse(t, c.kind, c.before), mustParse(t, c.kind, c.after)
		got := ""
		n := allocated(func() {
			for _, r := range after.Check(Backward, Strict, []Version{{1, before}}) {
				got = r.Code
			}
		})
		if got != c.want || n > 256<<20 {
			t.Errorf("%.80s: got %q after %d MiB, want %q", c.after, got, n>>20, c.want)
		}
	}
}

// fuzzFormat checks that any two schemas and a record are processed within a memory limit, and the laws that connect
// parsing, equality, compatibility and the codecs.
func fuzzFormat(f *testing.F, kind Type, seeds ...[3]string) {
	for _, seed := range seeds {
		f.Add(seed[0], seed[1], []byte(seed[2]))
		f.Add(mustParse(f, kind, seed[1]).Serialized(), seed[0], []byte(seed[2]))
	}
	f.Fuzz(func(t *testing.T, text, other string, data []byte) {
		n := allocated(func() {
			s, err := ParseStored(kind, text)
			if err != nil {
				return
			}
			for _, form := range []string{s.Text(), s.Serialized()} {
				if form != text && s.Validate() != nil { // the descriptor of a repaired file lacks what was dropped
					continue
				}
				again, err := ParseStored(kind, form)
				if err != nil || again.Fingerprint() != s.Fingerprint() {
					t.Fatalf("%s is another schema: %v", form, err)
				}
				if reasons := again.Check(Full, Strict, []Version{{1, s}}); reasons != nil && reasons[0].Code != "TOO_COMPLEX" && kind != Avro {
					t.Errorf("incompatible with itself: %v", reasons) // in Avro, an alias can name another field
				}
			}
			if earlier, err := ParseStored(kind, other); err == nil {
				s.Check(Full, Strict, []Version{{1, earlier}})
				s.Check(Full, Lenient, []Version{{1, earlier}})
			}
			for _, header := range [][]byte{nil, data} {
				if f, err := ReadFrame(append(AppendHeader(nil, 1), data...), header); err == nil {
					if document, err := s.Decode(nil, f); err == nil && !json.Valid(document) {
						t.Errorf("decoded to %s", document)
					}
					s.Undeclared(f)
				}
			}
		})
		if n > 1<<30 {
			t.Errorf("allocated %d MiB", n>>20)
		}
	})
}

func FuzzAvro(f *testing.F) {
	fuzzFormat(f, Avro,
		[3]string{record(`{"name": "a", "type": ["null", "R", {"type": "map", "values": "double"}], "aliases": ["b"]}`),
			record(`{"name": "b", "type": {"type": "enum", "name": "n.E", "symbols": ["A"], "default": "A"}, "default": "A"}`), "\x02\x00"},
		[3]string{`{"type": "array", "items": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}}`,
			`[{"type": "long", "logicalType": "timestamp-nanos"}, {"type": "bytes", "logicalType": "big-decimal"},
			{"type": "fixed", "name": "F", "size": 12, "logicalType": "duration"}]`, "\x02\x02\xff\x00"})
}

func FuzzProtobuf(f *testing.F) {
	fuzzFormat(f, Protobuf,
		[3]string{message(`map<string, M> m = 1; message N {} oneof o { int32 a = 2; E e = 3; } enum E { X = 0; } optional bytes b = 4;`),
			`import "google/protobuf/any.proto"; message M { optional google.protobuf.Any a = 1; extensions 9 to max;
			repeated group G = 2 { required string s = 1 [default = "\n"]; } reserved 5, 7 to 8; } extend M { optional M x = 9; }`, "\x00\x0a\x00"},
		[3]string{`edition = "2023"; message M { M m = 1 [features.message_encoding = DELIMITED]; reserved a; }`,
			`syntax = "proto3"; import "confluent/meta.proto"; service S { rpc R(stream M) returns (M); }
			message M { int32 a = 1 [(confluent.field_meta) = {tags: ["a"], params: {key: "k", value: "v"}}]; }`, "\x00\x08\x01"})
}

func FuzzJSONSchema(f *testing.F) {
	fuzzFormat(f, JSON,
		[3]string{`{"type": ["object", "null"], "properties": {"a": {"$ref": "#"}}, "patternProperties": {"^b": {"enum": [1, "x"]}},
			"additionalProperties": {"multipleOf": 0.5, "maximum": 3}, "required": ["a"], "dependencies": {"a": ["b"]}}`,
			`{"$schema": "https://json-schema.org/draft/2020-12/schema", "$id": "http://a/b", "oneOf": [{"$ref": "b#x"}, {"not": {"const": 1}}],
			"$defs": {"x": {"$anchor": "x", "prefixItems": [true], "if": {"pattern": "a"}, "then": false}}}`, `{"a": [1]}`})
}
