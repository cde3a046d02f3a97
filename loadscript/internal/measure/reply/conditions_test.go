package reply

import (
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

type fields map[string]string

func (f fields) Part(l plan.Locator) []byte {
	if text, ok := f[l.Name]; ok {
		return []byte(text)
	}
	return nil
}

func violation(expr string, request, reply Record) (string, error) {
	c, err := plan.ParseCondition(expr)
	if err != nil {
		return "", err
	}
	cs := Compile([]plan.Condition{c, c})
	return cs.Violation(reply, cs.Save(request)), nil
}

func TestConditions(t *testing.T) {
	request := fields{"l": `[null, "OK", 10.50]`, "n": "10.50", "id": "9007199254740992", "zip": "01234", "o": `{"a":1,"b":[2]}`, "empty": ""}
	reply := fields{"s": "OK", "n": "10.5", "id": "9007199254740993", "zip": "1234", "o": `{"b": [2.0], "a": 1}`, "empty": ""}
	for expr, want := range map[string]bool{
		`field:s == "OK"`: true, `field:s=='OK'`: true, `field:s != 'OK'`: false, `field:s == 'ok'`: false,
		`field:s in ["A", "OK"]`: true, `field:s in ['A', 'OK']`: true, `field:s in ["A"]`: false,
		`field:s matches '^\w+$'`: true, `field:s matches '^K'`: false, `field:s > 1`: false,
		`field:n == 1.05e1`: true, `field:n == "10.50"`: false, `field:n >= 10.5`: true, `field:n > 10.5`: false, `field:n < 9`: false,
		`field:n == request.field:n`: true, `field:id == request.field:id`: false, `field:id > request.field:id`: true,
		`field:zip == request.field:zip`: false, `field:o == request.field:o`: true, `field:empty == request.field:empty`: true,
		`field:s in request.field:l`: true, `field:n in request.field:l`: true, `field:empty in request.field:l`: false,
		`field:n in request.field:n`: false, `field:s in request.field:x`: false,
		`field:empty exists`: true, `field:x exists`: false, `field:x missing`: true, `field:s missing`: false,
		`field:x != 'ERROR'`: false, `field:x == request.field:x`: false, `field:s != request.field:x`: false,
	} {
		if got, err := violation(expr, request, reply); err != nil || (got == "") != want {
			t.Errorf("%s: %q, %v; want %t", expr, got, err, want)
		}
	}
	for _, expr := range []string{"", "status == 1", "key = 1", "key", "key == OK", "key < 'a'", "key in 1", "key matches '('",
		"key exists 1", "key == null", "key == request.id", "key == request.field:a * 2", "key == 'a' or key == 'b'"} {
		if _, err := plan.ParseCondition(expr); err == nil {
			t.Errorf("%q is accepted", expr)
		}
	}
}

func FuzzConditions(f *testing.F) {
	f.Add("field:a <= request.field:a", "1e999", "\x1b[2J")
	f.Add(`field:a in [1, "b", {}]`, "", "[1e999999999]")
	f.Fuzz(func(t *testing.T, expr, request, reply string) {
		if got, _ := violation(expr, fields{"a": request}, fields{"a": reply}); len(got) > len(expr)+10*maxQuoted {
			t.Errorf("an example of %d bytes", len(got))
		}
	})
}
