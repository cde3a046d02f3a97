package gen

import (
	"encoding/json"
	"testing"
)

var replaceCases = map[string]string{
	`{"b":1, "a": {"b" : "x\"" }}`:               `{"b":1, "a": {"b" : 0 }}`,
	`{"a":[{"b":[1]}, {"c":2},[{"b":null}],[]]}`: `{"a":[{"b":0}, {"c":2},[{"b":0}],[]]}`,
	`{"a":"b"}`:  `{"a":"b"}`,
	`{"a":{"b":`: `{"a":{"b":`,
}

func replaced(value string) (string, bool) {
	r := replacement{with: literal("0")}
	out, found := r.apply(nil, nil, []byte(value), FieldPath("a.b"), 0)
	return string(out), found
}

func TestReplaceField(t *testing.T) {
	for value, want := range replaceCases {
		if got, found := replaced(value); got != want || found != (value != want) {
			t.Errorf("%s: got %s, %t", value, got, found)
		}
	}
}

func FuzzReplaceField(f *testing.F) {
	for value := range replaceCases {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		got, found := replaced(value)
		if (!found && got != value) || (json.Valid([]byte(value)) && !json.Valid([]byte(got))) {
			t.Errorf("got %q, %t", got, found)
		}
	})
}
