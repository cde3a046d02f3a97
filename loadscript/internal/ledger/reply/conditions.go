package reply

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Record gives access to the parts of a request or a reply.
type Record interface {
	// Part returns a part as text, or nil if it is absent or null.
	Part(plan.Locator) []byte
}

// Conditions tests records. It is safe for concurrent use.
type Conditions []condition

type condition struct {
	plan.Condition
	pattern *regexp.Regexp
}

// Compile prepares conditions that plan.ParseCondition has returned.
func Compile(list []plan.Condition) (cs Conditions) {
	for _, c := range list {
		compiled := condition{Condition: c}
		if c.Op == "matches" {
			compiled.pattern = regexp.MustCompile(c.Literals[0].Text)
		}
		cs = append(cs, compiled)
	}
	return cs
}

// Hold reports whether a record meets all conditions, none of which may refer to a request.
func (cs Conditions) Hold(r Record) bool {
	return !slices.ContainsFunc(cs, func(c condition) bool { return !c.holds(r.Part(c.Part), nil) })
}

// Save copies the parts of a request that Violation needs. Each has a varint prefix: its length, or -1 if it is absent.
func (cs Conditions) Save(request Record) (saved []byte) {
	for _, c := range cs {
		if c.Request.Kind == "" {
			continue
		}
		if part := request.Part(c.Request); part != nil {
			saved = append(binary.AppendVarint(saved, int64(len(part))), part...)
		} else {
			saved = binary.AppendVarint(saved, -1)
		}
	}
	return saved
}

// Violation describes the first condition that a reply does not meet, or returns "". saved comes from Save.
func (cs Conditions) Violation(reply Record, saved []byte) string {
	for _, c := range cs {
		var want []byte
		if c.Request.Kind != "" {
			length, n := binary.Varint(saved)
			saved = saved[n:]
			if length >= 0 {
				want, saved = saved[:length], saved[length:]
			}
		}
		switch got := reply.Part(c.Part); {
		case c.holds(got, want):
		case c.Request.Kind != "":
			return fmt.Sprintf("expected %s, got %s, and the request has %s", c.Expr, quote(got), quote(want))
		default:
			return fmt.Sprintf("expected %s, got %s", c.Expr, quote(got))
		}
	}
	return ""
}

// holds tests a part. An absent part fails every comparison, so that a misspelled path cannot pass.
func (c *condition) holds(got, ofRequest []byte) bool {
	switch {
	case c.Op == "missing":
		return got == nil
	case got == nil:
		return false
	case c.Op == "exists":
		return true
	case c.pattern != nil:
		return c.pattern.Match(got)
	case c.Request.Kind != "" && c.Op == "in":
		var items []json.RawMessage
		return json.Unmarshal(ofRequest, &items) == nil && slices.ContainsFunc(items, func(item json.RawMessage) bool {
			var text string
			if item[0] == '"' && json.Unmarshal(item, &text) == nil {
				return text == string(got)
			}
			return c.compare(got, item, false)
		})
	case c.Request.Kind != "":
		return ofRequest != nil && c.compare(got, ofRequest, false)
	}
	return slices.ContainsFunc(c.Literals, func(l plan.Literal) bool { return c.compare(got, []byte(l.Text), l.Quoted) })
}

func (c *condition) compare(got, want []byte, asText bool) bool {
	if !slices.Contains(plan.Operators, c.Op) {
		equal := bytes.Equal(got, want) || (!asText && sameJSON(got, want))
		return equal != (c.Op == "!=")
	}
	a, b := number(got), number(want)
	if a == nil || b == nil {
		return false
	}
	switch a.Cmp(b) {
	case -1:
		return c.Op[0] == '<'
	case 1:
		return c.Op[0] == '>'
	}
	return c.Op == "<=" || c.Op == ">="
}

// numberSyntax is that of JSON, with limits that keep exact arithmetic cheap.
var numberSyntax = regexp.MustCompile(`^-?(0|[1-9]\d{0,99})(\.\d{1,100})?([eE][-+]?\d{1,3})?$`)

// number parses a number exactly, because a float64 confuses 64-bit IDs. It returns nil for other text.
func number(text []byte) *big.Rat {
	if !numberSyntax.Match(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(string(text))
	return n
}

// sameJSON reports whether two texts are the same JSON, apart from spacing, the order of fields and the form of numbers.
func sameJSON(a, b []byte) bool {
	decode := func(text []byte) (value any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&value) // The text is valid.
		return normalize(value)
	}
	return json.Valid(a) && json.Valid(b) && reflect.DeepEqual(decode(a), decode(b))
}

func normalize(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n := number([]byte(v)); n != nil {
			return json.Number(n.String())
		}
	case []any:
		for i := range v {
			v[i] = normalize(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = normalize(v[name])
		}
	}
	return value
}

// maxQuoted is how many bytes of an ID or a part an example shows.
const maxQuoted = 64

// quote makes a record's bytes safe to print.
func quote(part []byte) string {
	switch {
	case part == nil:
		return "nothing"
	case len(part) > maxQuoted:
		return strconv.Quote(string(part[:maxQuoted])) + "…"
	}
	return strconv.Quote(string(part))
}
