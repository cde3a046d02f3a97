package schema

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func mustParse(t testing.TB, kind Type, text string, references ...Reference) *Schema {
	t.Helper()
	s, err := Parse(kind, text, references...)
	if err != nil {
		t.Fatalf("%.500s: %v", text, err)
	}
	return s
}

// frame returns the frame of a record that has rest after its schema ID.
func frame(rest string) Frame {
	f, _ := ReadFrame(append(AppendHeader(nil, 1), rest...), nil)
	return f
}

func record(fields string) string {
	return `{"type": "record", "name": "R", "fields": [` + fields + `]}`
}
func message(body string) string { return `syntax = "proto3"; package p; message M { ` + body + ` }` }

// Schemas in one group are equal, and differ from those of all other groups.
func TestFingerprint(t *testing.T) {
	groups := map[Type][][]string{
		Avro: {
			{`"string"`, ` {"type": "string"} `, `{"type": "string", "doc": "x", "name": "n", "aliases": 1}`, "/* a */ // b\n\"string\""},
			{`{"type": "array", "items": "int"}`, `{"type": "array", "items": "int", "name": "list", "size": 1}`},
			{record(`{"name": "f", "type": "double", "default": 0.0001, "order": "ignore"}`),
				record(`{"name": "f", "type": "double", "default": 1.0E-4, "doc": null, "order": "IGNORE"}`),
				record(`{"name": "f", "type": "double", "default": "1e-4d", "order": "ignore"}`)},
			{record(`{"name": "f", "type": "long", "default": 9007199254740992}`)},
			{record(`{"name": "f", "type": "long", "default": 9007199254740993}`)},
			{`{"type": "record", "name": "a.R", "fields": [{"name": "f", "type": {"type": "fixed", "name": ".F", "size": 1}},
				{"name": "g", "type": ".F"}]}`,
				`{"type": "record", "name": "a.R", "fields": [{"name": "f", "type": ".F"},
				{"name": "g", "type": {"type": "fixed", "name": "F", "namespace": "", "size": 1}}]}`},
			{`{"type": "string", "avro.java.string": "String"}`},
			{`{"type": "record", "name": "a.R", "aliases": ["Q", "b.P"], "fields": [{"name": "f", "type": ["null", "R"]}]}`,
				`{"fields": [{"type": ["null", "a.R"], "name": "f", "order": "ascending"}], "namespace": "a", "name": "R",
				"aliases": ["b.P", "a.Q"], "type": "record"}`},
			{record(`{"name": "f", "type": "float"}`)},
			{record(`{"name": "f", "type": "float", "default": 1}`), record(`{"name": "f", "type": "float", "default": 1.0}`)},
			{record(`{"name": "f", "type": "float", "default": 10}`)},
			{record(`{"name": "f", "type": "float", "doc": "x"}`)},
			{`{"type": "int", "logicalType": "date"}`}, {`"int"`}, {`["int", "null"]`}, {`["null", "int"]`},
		},
		Protobuf: {
			{message(`reserved 9, 4;`), message(`reserved 4; reserved 9;`), message(`reserved 9 to 9, 4;`)},
			{message(`reserved 4 to 9;`), message(`reserved 9, 5 to 8; reserved 4;`)},
			{message(`reserved 4 to 6, 8 to 9;`)},
			{message(`reserved 4 to max;`), message(`reserved 5 to 536870911, 4;`)},
			{message(`message N { reserved "b", "a"; }`), message(`message N { reserved "a"; reserved "b"; }`)},
			{message(`message N { reserved "a"; }`)},
			{message(`enum E { Z = 0; reserved 2 to max, -1, 1; reserved "B", "A"; }`),
				message(`enum E { Z = 0; reserved "A"; reserved -1; reserved "B"; reserved 1 to max; }`)},
			{message(`enum E { Z = 0; reserved 1, 3; }`)}, {message(`enum E { Z = 0; reserved 1 to 3; }`)},
			{message(`int32 a_b = 1; M m = 2;`), "// note\n" + message(`.p.M m = 2; int32 a_b = 1 [json_name = "aB"];`)},
			{message(`int32 a_b = 1 [json_name = "x"]; M m = 2;`)},
			{message(`int32 a_b = 1 [deprecated = true]; M m = 2;`)},
			{message(`optional int32 a_b = 1; M m = 2;`)},
			{message(`oneof o { int32 a_b = 1; } M m = 2;`)},
			{message(`map<string, M> m = 1;`),
				message(`repeated MEntry m = 1; message MEntry { option map_entry = true; string key = 1; M value = 2; }`),
				message(`repeated .p.M.mEntry m = 1; message mEntry { option map_entry = true; string key = 1; M value = 2; }`)},
			{`message A {} message B {}`, `syntax = "proto2"; message A {} message B {}`}, {`message B {} message A {}`},
		},
		JSON: {
			{`{"type": "object", "maximum": 1.50}`, `{ "maximum":1.5,"type":"\u006fbject" }`, `{"type": "object", "maximum": 15E-1}`},
			{`{"type": "object", "maximum": 1.5, "title": "T"}`}, {`{"type": "string"}`},
		},
	}
	seen := map[Fingerprint]string{}
	for kind, groups := range groups {
		for _, group := range groups {
			first := mustParse(t, kind, group[0])
			if other, ok := seen[first.Fingerprint()]; ok {
				t.Errorf("%s equals %s", group[0], other)
			}
			seen[first.Fingerprint()] = group[0]
			for _, text := range append(group, first.Serialized()) {
				s := mustParse(t, kind, text)
				if s.Fingerprint() != first.Fingerprint() || mustParse(t, kind, s.Portable()).LiteralFingerprint() != s.LiteralFingerprint() {
					t.Errorf("%s or %s differs from %s", text, s.Portable(), group[0])
				}
				if p := s.Portable(); kind == Avro && (!json.Valid([]byte(p)) || strings.Contains(p, `"f","type":".F"`)) {
					t.Errorf("only Java parses %s", p)
				}
			}
		}
	}
}

// Versions that were registered as different schemas keep their IDs: the literal fingerprint tells them apart.
func TestLiteralFingerprintCoversFormOfReservations(t *testing.T) {
	literal := func(body string) Fingerprint { return mustParse(t, Protobuf, message(body)).LiteralFingerprint() }
	if literal(`reserved 9, 4;`) == literal(`reserved 4, 9;`) || literal(`reserved 9, 4;`) != literal(`reserved 9; reserved 4;`) {
		t.Error("the literal fingerprint must cover the order of reserved numbers, but not their statements")
	}
}

func TestInvalidSchemas(t *testing.T) {
	for _, c := range []struct {
		kind       Type
		text, want string
		stored     bool // ParseStored accepts it
	}{
		{"XML", `<a/>`, "unknown schema type", false},
		{Avro, ``, "empty", false},
		{Avro, "{\n\"type\" \"int\"}", "line 2", false},
		{Avro, `["int", "int"]`, "contains int twice", true},
		{Avro, `[["int"]]`, "directly contain", true},
		{Avro, record(`{"name": "a-b", "type": "int"}`), `field name "a-b" is invalid`, true},
		{Avro, record(`{"name": "a", "type": ` + record("") + `}`), "defined twice", true},
		{Avro, `[{"type": "map", "values": ` + record("") + `}, ` + record("") + `]`, "", true}, // the same definition
		{Avro, `{"type": "record", "name": "R"}`, "no list", true},
		{Avro, `{"type": "record", "fields": []}`, "record name is missing", true},
		{Avro, `{"type": "enum", "name": "E", "symbols": ["A", "A"]}`, "twice", true},
		{Avro, `{"type": "enum", "name": "E", "symbols": ["A"], "default": "B"}`, "not one of its symbols", true},
		{Avro, `{"type": ["null", "int"]}`, "remove the wrapper", true},
		{Avro, `{"type": {"type": "array", "items": "int"}}`, "remove the wrapper", true},
		{Avro, record(`{"name": "a", "type": "int", "aliases": "b"}`), "list of names", true},
		{Avro, record(`{"name": "a", "type": "int", "order": "up"}`), `"order" of field a`, true},
		{Avro, record(`{"name": "a", "type": "double", "default": "abc"}`), "not a number", true},
		{Avro, `"int" /* open`, "more than one", false},
		{Protobuf, ``, "empty", false},
		{Protobuf, `invalid`, "line 1", false},
		{Protobuf, `/////w==`, "", true}, // a comment
		{Protobuf, `Cv///w==`, "neither a .proto file nor", false},
		{Protobuf, message("\nNope n = 1;"), "line 2, column 1: field p.M.n: unknown type Nope", false},
		{Protobuf, message(`int32 a = 1; int32 b = 1;`), "same tag", false},
		{Protobuf, message(`repeated E e = 1; message E { option map_entry = true; }`), "invalid map", false},
		{JSON, `[]`, "object, true or false", false},
		{JSON, `{"type": "strin"}`, `"type" must be`, true},
		{JSON, `{"properties": {"a": {"required": true}}}`, `"required" must be a list`, true},
		{JSON, `{"properties": {"a": 1}}`, `made of schemas`, true},
		{JSON, `{"maximum": 1e999999999}`, "400 digits", false},
		{JSON, `{"$ref": "#/definitions/a"}`, "does not lead to", true},
		{JSON, `{"anyOf": [{"$ref": "#"}]}`, "leads back to itself", false},
	} {
		if _, err := Parse(c.kind, c.text); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
		if _, err := ParseStored(c.kind, c.text); (err == nil) != c.stored {
			t.Errorf("%s, stored: got %v", c.text, err)
		}
	}
}

// What other registries accept and protoc refuses can be compared and decoded.
func TestRepairedProtobuf(t *testing.T) {
	const head = `syntax = "proto3"; package p; `
	other := Reference{"subject-name", mustParse(t, Protobuf, head+`message Other { int32 n = 1; }`)}
	for text, document := range map[string]string{
		message(`string a = 1 [(company.pii) = true]; option (company.owner) = {team: "x"}; map<string, int32> m = 2;`): `{"a":"x","m":{"k":1}}`,
		message(`string a = 1; E e = 2; enum E { UNKNOWN = 0; } enum F { UNKNOWN = 0; }`):                               `{"a":"x","e":"UNKNOWN"}`,
		message(`string a = 1; E e = 2; enum E { ONE = 1; UNO = 1; }`):                                                  `{"a":"x","e":"ONE"}`,
		message(`string a = 1; google.protobuf.Duration d = 2;`):                                                        `{"a":"x","d":"1s"}`,
		message(`string a = 1; int32 b_c = 2; int32 bC = 3;`):                                                           "",
		message(`oneof o { optional string a = 1; }`):                                                                   `{"a":"x"}`,
		message(`required string a = 1 [default = "y"]; reserved 1;`):                                                   `{"a":"x"}`,
		head + `import "unused.proto"; message M { string a = 1; }`:                                                     `{"a":"x"}`,
		head + `import "other.proto"; message M { string a = 1; Other o = 2; }`:                                         `{"a":"x","o":{"n":1}}`,
		`edition = "2024"; package p; import option "o.proto"; export message M { string a = 1; }`:                      `{"a":"x"}`,
	} {
		s, err := ParseStored(Protobuf, text, other)
		if err != nil || s.Validate() == nil {
			t.Errorf("%s: %v, or it is valid", text, err)
			continue
		}
		if document != "" && roundTrip(t, s, "", document) != document {
			t.Errorf("%s decodes %s as %s", text, document, roundTrip(t, s, "", document))
		}
		for change, want := range map[string]int{"bytes a = 1": 0, "int32 a = 1": 1} {
			next, err := ParseStored(Protobuf, strings.Replace(text, "string a = 1", change, 1), other)
			if err != nil || len(next.Check(Backward, "", []Version{{1, s}})) != want {
				t.Errorf("%s with %s: %v", text, change, err)
			}
		}
	}
	fingerprint := func(body string) Fingerprint {
		s, _ := ParseStored(Protobuf, message(body))
		return s.Fingerprint()
	}
	if a := fingerprint(`int32 a = 1 [(x) = 1];`); a != fingerprint(`int32 a=1 [(x)=1]; /**/`) || a == fingerprint(`int32 a = 1 [(x) = 2];`) {
		t.Error("the fingerprint does not cover just the meaning of an unknown option")
	}
}

// roundTrip encodes a document, decodes the record, and checks that the result encodes to the same record.
func roundTrip(t *testing.T, s *Schema, message, document string) string {
	t.Helper()
	e, err := s.NewEncoder(9, message)
	if err != nil {
		t.Fatal(err)
	}
	record, err := e.Append(nil, []byte(document))
	if err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	f, _ := ReadFrame(record, nil)
	decoded, err := s.Decode(nil, f)
	if err != nil || f.ID != 9 {
		t.Fatalf("%x: schema %d, %v", record, f.ID, err)
	}
	if again, err := e.Append(nil, decoded); err != nil || string(again) != string(record) {
		t.Errorf("%s encodes to %x, %v, not %x", decoded, again, err, record)
	}
	return string(decoded)
}

func TestReferences(t *testing.T) {
	for _, c := range []struct {
		kind                     Type
		names                    [2]string
		inner, middle, outer     string
		changed, document, wrong string
	}{
		{Avro, [2]string{"a.Id", "a.Line"}, `{"type": "fixed", "name": "a.Id", "size": 2}`,
			`{"type": "record", "name": "a.Line", "fields": [{"name": "id", "type": "Id"}]}`,
			record(`{"name": "line", "type": "a.Line"}`),
			`{"type": "fixed", "name": "a.Id", "size": 3}`, `{"line":{"id":"ab"}}`, `{"line":{"id":1}}`},
		{Protobuf, [2]string{"a/id.proto", "line.proto"}, `syntax = "proto3"; package a; message Id { string s = 1; }`,
			`syntax = "proto3"; import "a/id.proto"; import "google/type/date.proto";
			message Line { a.Id id = 1; google.type.Date on = 2; }`,
			`syntax = "proto3"; import "line.proto"; message M { Line line = 1; }`,
			`syntax = "proto3"; package a; message Id { int32 s = 1; }`,
			`{"line":{"id":{"s":"ab"},"on":{"year":2026,"month":0,"day":0}}}`, `{"line":{"id":1}}`},
		{JSON, [2]string{"id.json", "https://example.com/line.json"}, `{"definitions": {"a/b": {"type": "string"}}}`,
			`{"properties": {"id": {"$ref": "id.json#/definitions/a~1b"}}}`,
			`{"$id": "https://example.com/order.json", "properties": {"line": {"$ref": "line.json"}}}`,
			`{"definitions": {"a/b": {"type": "integer"}}}`, `{"line":{"id":"ab"}}`, `{"line":{"id":1}}`},
	} {
		build := func(inner string) *Schema {
			middle := mustParse(t, c.kind, c.middle, Reference{c.names[0], mustParse(t, c.kind, inner)})
			s := mustParse(t, c.kind, c.outer, Reference{c.names[1], middle})
			return mustParse(t, c.kind, s.Serialized(), Reference{c.names[1], middle})
		}
		s := build(c.inner)
		if got := roundTrip(t, s, "", c.document); got != c.document {
			t.Errorf("got %s, want %s", got, c.document)
		}
		e, _ := s.NewEncoder(1, "")
		if got, err := e.Append([]byte("x"), []byte(c.wrong)); err == nil || string(got) != "x" {
			t.Errorf("%s: got %q, %v", c.wrong, got, err)
		}
		if reasons := build(c.inner).Check(Full, Strict, []Version{{1, s}}); reasons != nil {
			t.Errorf("%s, unchanged: %v", c.kind, reasons)
		}
		if reasons := build(c.changed).Check(Backward, Strict, []Version{{1, s}}); len(reasons) != 1 {
			t.Errorf("%s, with a changed reference: %v", c.kind, reasons)
		}
		if c.kind == Avro {
			inlined := strings.Replace(c.outer, `"a.Line"`, strings.Replace(c.middle, `"Id"`, c.inner, 1), 1)
			if got := mustParse(t, Avro, inlined).Fingerprint(); got != s.Fingerprint() || got == build(c.changed).Fingerprint() {
				t.Errorf("%s does not equal just the schema with references", inlined)
			}
		}
		if _, err := Parse(c.kind, c.outer); err == nil {
			t.Errorf("%s parsed without its reference", c.kind)
		}
	}
	if _, err := Parse(JSON, `{}`, Reference{"a", mustParse(t, Avro, `"int"`)}); err == nil {
		t.Error("a JSON Schema referenced an Avro schema")
	}
	leaf := mustParse(t, Protobuf, `message A {}`)
	cyclic := mustParse(t, Protobuf, `import "a.proto";`, Reference{"a.proto", leaf})
	if _, err := Parse(Protobuf, `import "a.proto";`, Reference{"a.proto", cyclic}); err == nil {
		t.Error("an import cycle was accepted")
	}
}

// R12: a reference never reaches a file or URL.
func TestReferencesStayInside(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("fetched %s", r.URL) }))
	defer server.Close()
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{"a.json": `{}`, "a.proto": `message A {}`} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, place := range []string{server.URL + "/a", "file://" + filepath.Join(dir, "a"), filepath.Join(dir, "a"), "a"} {
		for kind, text := range map[Type]string{JSON: `{"$ref": "%s.json"}`, Protobuf: `import "%s.proto";`} {
			if _, err := Parse(kind, fmt.Sprintf(text, place)); err == nil || !strings.Contains(err.Error(), "reference") {
				t.Errorf("%s in %s: %v", place, kind, err)
			}
		}
		// The parser has no reason to follow these, but a validator would.
		s := mustParse(t, JSON, fmt.Sprintf(`{"$schema": "%s.json", "then": {"$id": "x", "$schema": "%[1]s.json"}}`, place))
		if _, err := s.NewEncoder(1, ""); err == nil {
			t.Errorf("the validator loaded %s", place)
		}
	}
}

func TestDecodeAvro(t *testing.T) {
	logical := func(kind, name string) string { return fmt.Sprintf(`{"type": %q, "logicalType": %q}`, kind, name) }
	for text, documents := range map[string][]string{
		`["null", "string", "long"]`:         {`null`, `"a\n\"\u001bé"`, `-9223372036854775808`},
		`["int", "long", "boolean"]`:         {`{"int":1}`, `{"long":1}`, `true`},
		`"double"`:                           {`1000000`, `0.1`, `1e+300`, `"NaN"`, `"-Infinity"`},
		`"bytes"`:                            {`"\u0000\u0080ÿ"`},
		`{"type": "map", "values": "float"}`: {`{}`, `{"a":0.1,"b":2}`},
		`[` + record("") + `, {"type": "map", "values": "int"}]`: {`{"R":{}}`, `{"map":{}}`},
		logical("int", "date"):                                                     {`"1969-12-31"`, `2000000000`},
		logical("int", "time-millis"):                                              {`"23:59:59.999"`, `-1`},
		logical("long", "timestamp-micros"):                                        {`"1969-12-31T23:59:59.999999Z"`, `9223372036854775807`},
		logical("long", "local-timestamp-nanos"):                                   {`"2026-03-04T06:00:00"`, `-9223372036854775808`},
		logical("bytes", "big-decimal"):                                            {`-0.050`, `12e3`},
		`{"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}`: {`0.00`, `-1.28`, `1234567890123456789012.50`},
	} {
		for _, document := range documents {
			if got := roundTrip(t, mustParse(t, Avro, text), "", document); got != document {
				t.Errorf("%s: got %s, want %s", text, got, document)
			}
		}
	}
	s := mustParse(t, Avro, record(`{"name": "a", "type": {"type": "array", "items": ["null", "boolean"]}}`))
	if got, err := s.Decode(nil, frame("\x01\x02\x00\x02\x02\x01\x00")); err != nil || string(got) != `{"a":[null,true]}` {
		t.Errorf("two blocks, the first with a size: got %s, %v", got, err)
	}
	for body, want := range map[string]string{
		"\x02": `field "a": the data ends early`, "\x02\x04": "no alternative 2", "\x02\x02\x07": "7 is not a boolean",
		"\x00\x00": "1 bytes follow", strings.Repeat("\xff", 11): "more than 64 bits",
	} {
		if got, err := s.Decode([]byte("x"), frame(body)); err == nil || !strings.Contains(err.Error(), want) || string(got) != "x" {
			t.Errorf("%x: got %s, %v, want %s", body, got, err, want)
		}
	}
}

func TestEncodeJSON(t *testing.T) {
	s := mustParse(t, JSON, `{"title": "T", "properties": {"a": {"type": "string", "pattern": "^(?!x)"}}, "required": ["a"]}`)
	if got := roundTrip(t, s, "", "{ \"a\":\n\"y\" }"); got != `{"a":"y"}` {
		t.Error(got)
	}
	e, _ := s.NewEncoder(1, "")
	if _, err := e.Append(nil, []byte(`{"a": 1}`)); err == nil || err.Error() != "at '/a': got number, want string" {
		t.Error(err)
	}
	if name, _ := s.RecordName(frame("")); name != "T" {
		t.Errorf("record name %q", name)
	}
}
