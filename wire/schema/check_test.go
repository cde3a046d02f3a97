package schema

import (
	"fmt"
	"strings"
	"testing"
)

// change is a pair of versions, with the path and code of the first reason in each direction; empty means compatible.
type change struct{ before, after, backward, forward string }

func checkChanges(t *testing.T, kind Type, policy Policy, changes []change) {
	t.Helper()
	for _, c := range changes {
		before, after := mustParse(t, kind, c.before), mustParse(t, kind, c.after)
		for level, want := range map[Level]string{Backward: c.backward, Forward: c.forward} {
			reasons, got := after.Check(level, policy, []Version{{3, before}}), ""
			if len(reasons) > 0 {
				r := reasons[0]
				got = strings.TrimSpace(r.Path + " " + r.Code)
				if r.Version != 3 || r.Forward != (level == Forward) || r.Remedy == "" {
					t.Errorf("incomplete reason %#v", r)
				}
			}
			if got != want {
				t.Errorf("%s from %s to %s:\ngot %v, want %q", level, c.before, c.after, reasons, want)
			}
		}
	}
}

func TestCheckAvro(t *testing.T) {
	field := func(of string) string { return record(`{"name": "a", "type": ` + of + `}`) }
	const enum = `{"type": "enum", "name": "E", "symbols": `
	checkChanges(t, Avro, Strict, []change{
		{record(""), field(`"int"`), "/a READER_FIELD_MISSING_DEFAULT_VALUE", ""},
		{record(""), field(`"int", "default": 0`), "", ""},
		{field(`"int"`), record(`{"name": "b", "type": "int", "aliases": ["a"]}`), "", "/a READER_FIELD_MISSING_DEFAULT_VALUE"},
		{record(`{"name": "a", "type": "int"}, {"name": "b", "type": "int", "default": 0}`), field(`"int", "aliases": ["b"]`),
			"/a AMBIGUOUS_ALIAS", ""},
		{field(`{"type": "array", "items": "int"}`), field(`{"type": "array", "items": "long"}`), "", "/a/items TYPE_MISMATCH"},
		{`"bytes"`, `"string"`, "", ""},
		{`["null", "int"]`, `["null", "string", "int"]`, "", "MISSING_UNION_BRANCH"},
		{`["null", ` + record("") + `]`, `["null", ` + field(`"int"`) + `]`, "/a READER_FIELD_MISSING_DEFAULT_VALUE", ""},
		{enum + `["A"]}`, enum + `["A", "B"]}`, "", "MISSING_ENUM_SYMBOLS"},
		{enum + `["A"], "default": "A"}`, enum + `["A", "B"]}`, "", ""},
		{enum + `[]}`, `{"type": "enum", "name": "F", "aliases": ["E"], "symbols": []}`, "", "NAME_MISMATCH"},
		{field(`["null", "R"]`), field(`["null", "R", "int"]`), "", "/a MISSING_UNION_BRANCH"},
	})
}

func TestCheckProtobuf(t *testing.T) {
	m := message
	proto2 := func(body string) string { return `message M { ` + body + ` }` }
	both := func(before, after, reason string) change { return change{before, after, reason, reason} }
	checkChanges(t, Protobuf, Strict, []change{
		both(m(`int32 a = 1; string b = 2;`), m(`bool renamed = 1; repeated bytes b = 2; M c = 3;`), ""),
		both(m(`int32 a = 1;`), m(`E a = 1; enum E { X = 0; }`), ""),
		both(m(`int32 a = 1;`), m(`optional int32 a = 1;`), ""),
		{m(`int32 a = 1;`), m(`oneof o { int32 a = 1; int32 b = 2; }`), "", "/M/b ONEOF_FIELD_REMOVED"},
		both(m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`string c = 3;`), ""),
		{m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`oneof renamed { int32 a = 1; }`), "/M/b ONEOF_FIELD_REMOVED", ""},
		{m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`oneof o { int32 a = 1; } oneof p { int32 b = 2; }`), "",
			"/M/o FIELD_MOVED_TO_EXISTING_ONEOF"},
		both(m(`map<int32, M> a = 1;`), m(`map<int64, M> b = 1;`), ""),
		both(m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`oneof renamed { int32 a = 1; int32 b = 2; }`), ""),
		both(`message A {} message B {}`, `message B {} message A {}`, ""),
		both(m(``), proto2(``), "PACKAGE_CHANGED"),
		both(m(`int32 a = 1;`), m(`sint32 a = 1;`), "/M/a FIELD_SCALAR_KIND_CHANGED"),
		both(m(`map<int32, float> a = 1;`), m(`map<int32, double> a = 1;`), "/M/a FIELD_SCALAR_KIND_CHANGED"),
		both(m(`bytes a = 1;`), m(`M a = 1;`), "/M/a FIELD_KIND_CHANGED"),
		both(m(`N a = 1; message N {}`), m(`M a = 1; message N {}`), "/M/a FIELD_NAMED_TYPE_CHANGED"),
		{m(`message N { int32 a = 1; }`), m(`message N { repeated int32 a = 1; }`), "", "/M.N/a FIELD_NUMERIC_LABEL_CHANGED"},
		both(m(`optional int32 a = 1;`), m(`repeated int32 a = 1;`), "/M/a FIELD_NUMERIC_LABEL_CHANGED"),
		{m(`message N {}`), m(``), "/M.N MESSAGE_REMOVED", ""},
		{proto2(``), proto2(`required int32 a = 1;`), "/M/a REQUIRED_FIELD_ADDED", "/M/a REQUIRED_FIELD_REMOVED"},
		{proto2(`optional int32 a = 1;`), proto2(`required int32 a = 1;`), "/M/a REQUIRED_FIELD_ADDED", ""},
		{m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`oneof o { int32 a = 1; }`), "/M/b ONEOF_FIELD_REMOVED", ""},
		{m(`int32 a = 1; int32 b = 2;`), m(`oneof o { int32 a = 1; int32 b = 2; }`), "/M/o MULTIPLE_FIELDS_MOVED_TO_ONEOF", ""},
		{m(`oneof o { int32 a = 1; } int32 b = 2;`), m(`oneof o { int32 a = 1; int32 b = 2; }`),
			"/M/o FIELD_MOVED_TO_EXISTING_ONEOF", ""},
	})

	// A message that moves to another package is compared by its fields.
	using := func(pkg, field string) *Schema {
		imported := mustParse(t, Protobuf, `syntax = "proto3"; package `+pkg+`; message N { `+field+` }`)
		return mustParse(t, Protobuf, `syntax = "proto3"; import "n.proto"; message M { `+pkg+`.N n = 1; }`, Reference{"n.proto", imported})
	}
	for field, want := range map[string]int{"int64 a = 1;": 0, "string a = 1;": 1} {
		if reasons := using("y", field).Check(Backward, "", []Version{{1, using("x", "int32 a = 1;")}}); len(reasons) != want {
			t.Errorf("%s in another package: %v", field, reasons)
		}
	}
}

func TestCheckJSON(t *testing.T) {
	open := func(properties string) string { return `{"type": "object", "properties": {` + properties + `}}` }
	closed := func(properties string) string { return `{"additionalProperties": false, ` + open(properties)[1:] }
	event := func(name string) string {
		return fmt.Sprintf(`{"type": "object", "properties": {"kind": {"const": %q}}, "required": ["kind"]}`, name)
	}
	const a, b = `"a": {"type": "string"}`, `"b": {"type": "string"}`
	const modern = `{"$schema": "https://json-schema.org/draft/2020-12/schema", `
	sealed := func(properties, more string) string {
		return modern + `"unevaluatedProperties": false, ` + more + open(properties)[1:]
	}
	const base = `"allOf": [{"properties": {"c": {}}}], `
	contains := func(of, counts string) string { return modern + `"contains": {"type": "` + of + `"}` + counts + `}` }
	proved := []change{
		{sealed(a, ""), sealed(a+","+b, ""), "", "/b PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{sealed(a, base), sealed(a+","+b, base), "", "/b PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{sealed(a, base), closed(a + `, "c": {}`), "", ""},
		{modern + `"unevaluatedItems": false}`, modern + `"prefixItems": [true], "unevaluatedItems": false}`, "", "/0 TYPE_CHANGED"},
		{contains("null", `, "minContains": 3`), contains("null", ""), "", "KEYWORD_CHANGED"},
		{contains("integer", ""), contains("number", ""), "", "KEYWORD_CHANGED"},
		{contains("integer", `, "maxContains": 1`), contains("number", `, "maxContains": 1`), "KEYWORD_CHANGED", "KEYWORD_CHANGED"},
		{`{"not": {"type": "number"}}`, `{"not": {"type": "integer"}}`, "", "NOT_TYPE_EXTENDED"},
		{`{"propertyNames": {"maxLength": 1}}`, `{"propertyNames": {"maxLength": 2}}`, "", "KEYWORD_CHANGED"},
		{`{"if": {"minimum": 1}, "then": {"maximum": 2}}`, `{"if": {"minimum": 1}, "then": {"maximum": 3}}`, "", "KEYWORD_CHANGED"},
		{`{"anyOf": [` + open(a) + "," + open(b) + `]}`, `{"oneOf": [` + open(a) + "," + open(b) + `]}`, "ONE_OF_OVERLAPS", ""},
		{open(a), open(a + "," + b), "/b PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ""},
		{open(a), open(a + `, "b": {"title": "anything"}`), "", ""},
		{closed(a), closed(a + "," + b), "", "/b PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{closed(a), open(a), "", "ADDITIONAL_PROPERTIES_REMOVED"},
		{`{"required": []}`, `{"required": ["a"]}`, "/a REQUIRED_ATTRIBUTE_ADDED", ""},
		{`{"patternProperties": {"^a": {"type": "string"}}}`, `{"properties": {` + a + `}}`, "", "/^a TYPE_CHANGED"},
		{`{"type": "integer"}`, `{"type": "number"}`, "", "TYPE_CHANGED"},
		{`{"type": "string"}`, `{"oneOf": [{"type": "null"}, {"type": "string"}]}`, "", "TYPE_CHANGED"},
		{`{"type": ["null", "string"]}`, `{"oneOf": [{"type": "null"}, {"type": "string"}]}`, "", ""},
		{`{"type": "integer", "exclusiveMinimum": 0}`, `{"type": "integer", "minimum": 1}`, "", ""},
		{`{"maximum": 5, "exclusiveMaximum": true}`, `{"maximum": 5}`, "", "MAXIMUM_DECREASED"},
		{`{"multipleOf": 0.3}`, `{"multipleOf": 0.1}`, "", "MULTIPLE_OF_CHANGED"},
		{`{"maxLength": 5}`, `{}`, "", "MAXIMUM_DECREASED"},
		{`{"enum": ["a", 1]}`, `{"enum": [1.0, "a", "b"]}`, "", "ENUM_ARRAY_NARROWED"},
		{`{"enum": ["ab"]}`, `{"type": "string", "pattern": "^a", "maxLength": 2}`, "", "ENUM_ADDED"},
		{`{"pattern": "^(?!a)"}`, `{"pattern": "^(?!b)"}`, "PATTERN_CHANGED", "PATTERN_CHANGED"},
		{`{"items": [{"type": "null"}], "additionalItems": false}`, modern + `"prefixItems": [{"type": "null"}], "items": false}`, "", ""},
		{`{"items": [{"type": "null"}]}`, `{"items": {"type": "null"}}`, "/items TYPE_CHANGED", ""},
		{`{"oneOf": [` + event("a") + `]}`, `{"oneOf": [` + event("a") + "," + event("b") + `]}`, "", "SUM_TYPE_NARROWED"},
		{`{"allOf": [` + open(a) + "," + open(b) + `]}`, open(a + "," + b), "", ""},
		{`{"dependencies": {"a": ["b", "c"]}}`, `{"dependencies": {"a": ["b"]}}`, "", "/a DEPENDENCY_ADDED"},
		{`{"if": {"minimum": 1}, "then": false, "maxLength": 1}`, `{"if": {"minimum": 1}, "then": false}`, "", "MAXIMUM_DECREASED"},
		{closed(`"next": {"$ref": "#"}`), closed(a + `, "next": {"$ref": "#"}`), "", "/a PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{`{"$ref": "#x", "type": "null", "definitions": {"x": {"$id": "#x", "type": "string"}}}`, `{"type": "string"}`, "", ""},
		{modern + `"$ref": "#x", "maxLength": 1, "$defs": {"x": {"$anchor": "x"}}}`, `{"maxLength": 1}`, "", ""},
	}
	checkChanges(t, JSON, Strict, proved)
	checkChanges(t, JSON, Sound, proved)

	// Strict assumes what Confluent's registry does.
	const branches = `"anyOf": [{"properties": {"c": {}}}, {}], `
	for _, c := range []change{
		{`{"oneOf": [` + open(a) + `]}`, `{"oneOf": [` + open(a) + "," + open(b) + `]}`, "ONE_OF_OVERLAPS", "SUM_TYPE_NARROWED"},
		{`{"anyOf": [{"type": "null"}, {"oneOf": [` + open(a) + `]}]}`,
			`{"anyOf": [{"type": "null"}, {"oneOf": [` + open(a) + "," + open(b) + `]}]}`, "ONE_OF_OVERLAPS", "SUM_TYPE_NARROWED"},
		{`{}`, `{"format": "date"}`, "KEYWORD_CHANGED", ""},
		{closed(""), `{"required": ["a"], ` + closed(`"a": {"default": 1}`)[1:], "/a REQUIRED_ATTRIBUTE_ADDED",
			"/a PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
		{sealed(a, branches), sealed(a+","+b, branches), "KEYWORD_CHANGED", "/b PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	} {
		checkChanges(t, JSON, Sound, []change{c})
		c.backward = ""
		checkChanges(t, JSON, "", []change{c})
	}
	connect := func(of string) string { return `{"type": "` + of + `", "connect.type": "bytes"}` }
	checkChanges(t, JSON, Strict, []change{{connect("string"), connect("number"), "", ""}})
	checkChanges(t, JSON, Lenient, []change{
		{open(a), open(b), "", ""},
		{open(a), open(`"a": {"type": "null"}`), "/a TYPE_CHANGED", "/a TYPE_CHANGED"},
		{open(a), `{"required": ["a"], ` + open(a)[1:], "/a REQUIRED_ATTRIBUTE_ADDED", ""},
		{open(""), `{"required": ["a"], ` + open(`"a": {"default": 1}`)[1:], "", ""},
		{`{"oneOf": [` + open(a) + `]}`, `{"oneOf": [` + open(a) + "," + open(b) + `]}`, "", "SUM_TYPE_NARROWED"},
	})
}

func TestLevels(t *testing.T) {
	// Version 2 can read and be read by the others, but 1 and 3 conflict.
	var history []Version
	for i, fields := range []string{`{"name": "a", "type": "int", "default": 0}`, ""} {
		history = append(history, Version{i + 1, mustParse(t, Avro, record(fields))})
	}
	s := mustParse(t, Avro, record(`{"name": "a", "type": "string", "default": ""}`))
	const (
		remedy   = "; keep the type, and put the new type in a new field with a default (TYPE_MISMATCH)"
		backward = "/a: the type changed from int to string, so the new schema cannot read data of version 1" + remedy
		forward  = "/a: the type changed from int to string, so version 1 cannot read data of the new schema" + remedy
	)
	for name, want := range map[string]string{"none": "", "backward": "", "forward": "", "full": "",
		"backward_transitive": backward, "forward_transitive": forward, "FULL_TRANSITIVE": backward + " " + forward} {
		level, err := ParseLevel(name)
		if got := fmt.Sprint(s.Check(level, "", history)); err != nil || got != "["+want+"]" || s.Check(level, "", nil) != nil {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
	if _, err := ParseLevel("sideways"); err == nil {
		t.Error("an unknown level was accepted")
	}
	if reasons := mustParse(t, JSON, `{}`).Check(Backward, "", history); len(reasons) != 1 || reasons[0].Code != "SCHEMA_TYPE_CHANGED" {
		t.Errorf("another format: %v", reasons)
	}
}
