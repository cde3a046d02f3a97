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
		`value.s == "OK"`: true, `value.s=='OK'`: true, `value.s != 'OK'`: false, `value.s == 'ok'`: false,
		`value.s in ["A", "OK"]`: true, `value.s in ['A', 'OK']`: true, `value.s in ["A"]`: false,
		`value.s matches '^\w+$'`: true, `value.s matches '^K'`: false, `value.s > 1`: false,
		`value.n == 1.05e1`: true, `value.n == "10.50"`: false, `value.n >= 10.5`: true, `value.n > 10.5`: false, `value.n < 9`: false,
		`value.n == request.value.n`: true, `value.id == request.value.id`: false, `value.id > request.value.id`: true,
		`value.zip == request.value.zip`: false, `value.o == request.value.o`: true, `value.empty == request.value.empty`: true,
		`value.s in request.value.l`: true, `value.n in request.value.l`: true, `value.empty in request.value.l`: false,
		`value.n in request.value.n`: false, `value.s in request.value.x`: false,
		`value.empty exists`: true, `value.x exists`: false, `value.x missing`: true, `value.s missing`: false,
		`value.x != 'ERROR'`: false, `value.x == request.value.x`: false, `value.s != request.value.x`: false,
	} {
		if got, err := violation(expr, request, reply); err != nil || (got == "") != want {
			t.Errorf("%s: %q, %v; want %t", expr, got, err, want)
		}
	}
	for _, expr := range []string{"", "status == 1", "key = 1", "key", "key == OK", "key < 'a'", "key in 1", "key matches '('",
		"key exists 1", "key == null", "key == request.id", "key == request.value.a * 2", "key == 'a' or key == 'b'"} {
		if _, err := plan.ParseCondition(expr); err == nil {
			t.Errorf("%q is accepted", expr)
		}
	}
}

func FuzzConditions(f *testing.F) {
	f.Add("value.a <= request.value.a", "1e999", "\x1b[2J")
	f.Add(`value.a in [1, "b", {}]`, "", "[1e999999999]")
	f.Fuzz(func(t *testing.T, expr, request, reply string) {
		if got, _ := violation(expr, fields{"a": request}, fields{"a": reply}); len(got) > len(expr)+10*maxQuoted {
			t.Errorf("an example of %d bytes", len(got))
		}
	})
}
