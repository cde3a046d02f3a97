package script

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConditionsNameFieldsOfTheSchema(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"i.proto": `syntax = "proto3"; import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto";
			message I { message Line { optional string item_sku = 1; }
			string id = 1; optional string error_code = 2; repeated Line lines = 3; map<string, Line> by_name = 4;
			google.protobuf.Struct extra = 5; google.protobuf.Timestamp at = 6; I parent = 7; }`,
		"i.avsc": `{"type": "record", "name": "I", "fields": [{"name": "id", "type": "string"}, {"name": "parent", "type": ["null", "I"]},
			{"name": "tags", "type": {"type": "map", "values": "I"}}, {"name": "all", "type": {"type": "array", "items": "I"}},
			{"name": "either", "type": ["int", "long"]}]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	consume := func(schema, condition string) string {
		return fmt.Sprintf(`produce("t"), consume("t", schema = "i.%s", expect = %q)`, schema, condition)
	}
	replies := func(args string) string {
		return `produce("t", value = gen.schema("i.proto", fields = {"id": gen.uuid(), "extra": {}})), ` +
			`replies("out", schema = "i.proto", match = "value.id", ` + args + ")"
	}
	const spelling, presence = "did you mean value.error_code?", "warning: declare it optional"
	for flows, want := range map[string]string{
		consume("proto", "value.errorCode missing"):            spelling,
		consume("proto", "value.eror_code == 'E'"):             spelling,
		consume("proto", "value.parnt.id == 'a'"):              "did you mean value.parent.id?",
		consume("proto", "value.lines[].itemSku missing"):      "did you mean value.lines.item_sku?",
		consume("proto", "value.by_name.a.nothing missing"):    "the fields there are item_sku",
		consume("proto", "value.at.seconds > 0"):               "value.at has no fields",
		consume("proto", "value.id exists"):                    presence,
		consume("proto", "value.lines missing"):                presence,
		consume("proto", "value.error_code missing"):           "",
		consume("proto", "value.parent.lines.item_sku exists"): "",
		consume("proto", "value.by_name.a.item_sku missing"):   "",
		consume("proto", "value.extra.any.thing missing"):      "",
		consume("avro", "value.parent.ID missing"):             "did you mean value.parent.id?",
		consume("avro", "value.tags.a.nothing missing"):        "the fields there are all, either",
		consume("avro", "value.id exists"):                     "",
		consume("avro", "value.all.tags.a.parent.id missing"):  "",
		consume("avro", "value.either.long missing"):           "",
		replies(`expect = "value.errorCode missing"`):          spelling,
		replies(`expect = "key == request.value.errorCode"`):   spelling,
		replies(`when = "value.errorCode missing"`):            spelling,
		replies(`reply_when = "value.errorCode missing"`):      spelling,
		replies(`reply_match = "value.errorCode"`):             spelling,
		replies(`count = "value.errorCode"`):                   spelling,
		replies(`count = 2, distinct = "value.errorCode"`):     spelling,
		replies(`expect = "value.id == request.value.id"`):     "",
	} {
		source := `scenario("s", ` + strings.ReplaceAll(flows, "i.avro", "i.avsc") + `, rate = 5, duration = "5s")`
		s, err := Load(t.Context(), Options{Path: filepath.Join(dir, "s.star"), Source: []byte(source)})
		warning, warns := strings.CutPrefix(want, "warning: ")
		switch {
		case want == "" || warns:
			if err != nil || (len(s.Notes) == 1) != warns || !strings.Contains(fmt.Sprint(s.Notes), warning) {
				t.Errorf("%s: %v, notes %v; want %q", flows, err, s.Notes, want)
			}
		case err == nil || !strings.Contains(err.Error(), want):
			t.Errorf("%s: %v; want %q", flows, err, want)
		}
	}
}

func TestConditionsNameFieldsOfTheRequests(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const properties = `"type": "object", "required": ["amount"], "properties": {"amount": {"type": "integer"}}`
	for name, text := range map[string]string{
		"closed.json": `{"additionalProperties": false, ` + properties + `}`, "open.json": `{` + properties + `}`, "rows.ndjson": `{"amount": 1}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ value, when, want string }{
		{`{"amount": 1}`, "value.amuont > 0", "did you mean value.amount?"},
		{`{"items": gen.list({"sku": 1}, min = 1)}`, "value.items.SKU == 1", "did you mean value.items.sku?"},
		{`gen.template('{"amount": {{seq}}}')`, "value.amuont > 0", "did you mean value.amount?"},
		{`gen.schema("closed.json")`, "value.amuont > 0", "did you mean value.amount?"},
		{`gen.json_schema("open.json", {"amount": 1})`, "value.other > 0", ""},
		{`{"amount": 1}`, "value.coupon missing", ""},
		{`gen.pick([{"a": 1}, {"b": 1}])`, "value.b > 0", ""},
		{`gen.template('{"a": {{x}}}', {"x": {"b": 1}})`, "value.a.b > 0", ""},
		{`gen.template('{"a": 1, {{x}}}', {"x": '"b": 1'})`, "value.b > 0", ""},
		{`gen.template('{"{{x}}": 1}', {"x": "b"})`, "value.b > 0", ""},
		{`'{"b": 1}'`, "value.b > 0", ""},
		{`gen.file("rows.ndjson")`, "value.other > 0", ""},
	} {
		source := fmt.Sprintf(`scenario("s", produce("t", key = gen.uuid(), value = %s), replies("out", when = %q), rate = 5, duration = "5s")`,
			c.value, c.when)
		_, err := Load(t.Context(), Options{Path: filepath.Join(dir, "s.star"), Source: []byte(source)})
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s of %s: %v; want %q", c.when, c.value, err, c.want)
		}
	}
}
