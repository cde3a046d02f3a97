package gen

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestField(t *testing.T) {
	const value = ` { "id" : 17, "a,b": [1, {"id": 2}], "customer": {"name": "J\u00f6rg \"x\"", "id": "c-5", "none": null, "deep": {"x": 1.5e3}}, "list": [1,2] , "last": true }`
	for path, want := range map[string]string{
		"id": "17", "customer.id": "c-5", "customer.name": `Jörg "x"`, "customer.deep.x": "1.5e3", "list": "[1,2]",
		"last": "true", "a,b": `[1, {"id": 2}]`,
		"customer.none": "", "customer.no": "", "id.x": "", "no": "", "": "",
	} {
		got, ok := Field([]byte(value), FieldPath(path))
		if string(got) != want || ok != (want != "") {
			t.Errorf("%s is %q (%t), want %q", path, got, ok, want)
		}
	}
}

// Field agrees with encoding/json on any JSON object, and terminates on any other input.
func FuzzField(f *testing.F) {
	for _, s := range []string{`{"a":1}`, `{"b":"\"","a":"x\\"}`, `{"a":{"a":[]}}`, `{"a"`, `{"a":"`, `[{"a":1}]`,
		`{"b":[{"a":2},"}"],"a":null}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		got, ok := Field(value, []string{"a"})
		var object map[string]json.RawMessage
		if json.Unmarshal(value, &object) != nil || object == nil {
			return
		}
		raw, there := object["a"]
		var text string
		if json.Unmarshal(raw, &text) == nil && len(raw) > 0 && raw[0] == '"' {
			raw = []byte(text)
		}
		if !ok && (!there || string(raw) == "null") {
			return
		}
		// encoding/json takes the last of two members of the same name, and matches names with escapes or in capitals.
		alone := bytes.Count(bytes.ToLower(value), []byte("a")) == 1 && !bytes.Contains(value, []byte(`\`))
		if alone && (!ok || string(got) != string(raw)) {
			t.Errorf("%q: %q (%t), want %q", value, got, ok, raw)
		}
	})
}
