package script

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestTextThatIsSentLiterallyIsNoted(t *testing.T) {
	for value, want := range map[string]string{
		`"order.json"`:              `gen.file("order.json")`,
		`gen.template("order.xml")`: `gen.template(file = "order.xml")`,
		`gen.file("template.json")`: "{{uuid}} is sent as it is",
		`gen.file("nested.json")`:   "",
		`"example.com"`:             "",
		`{"name": "order.json"}`:    "",
	} {
		dir := writeFiles(t, map[string]string{"template.json": `{"id": "{{uuid}}"}`, "nested.json": `{"a": {"b": 1}}`})
		s, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star"),
			Source: fmt.Appendf(nil, `scenario("s", produce("t", value = %s), rate = 1, duration = "1s")`, value)})
		if err != nil {
			t.Fatal(err)
		}
		if (len(s.Notes) == 0) != (want == "") || !strings.Contains(fmt.Sprint(s.Notes), want) {
			t.Errorf("value = %s: notes %v, want %q", value, s.Notes, want)
		}
	}
}

func TestATopicSettingInAFlowSuggestsTopic(t *testing.T) {
	_, err := Load(t.Context(), Options{Path: "x.star", Source: []byte(`scenario("s", produce("t", partitions = 6), rate = 1, duration = "1s")`)})
	if got := fmt.Sprint(err); !strings.Contains(got, "pass it to topic(…)") || strings.Contains(got, "did you mean") {
		t.Error(got)
	}
}

func TestProcessNotesThatNoneIsNoTombstone(t *testing.T) {
	for args, noted := range map[string]bool{"": false, "value = None": true, "value = gen.pick([None])": false} {
		s := load(t, `scenario("s", produce("t"), process("t", to = "u", group = "g", `+args+`), rate = 1, duration = "1s")`)
		if strings.Contains(fmt.Sprint(s.Notes), "copies the input value") != noted {
			t.Errorf("%s: notes %v", args, s.Notes)
		}
	}
}
