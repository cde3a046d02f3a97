package reply

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func (f fields) ID(_, _ plan.Locator) []byte { return []byte("id") }

func TestAnItemMayRepeatAsInTheRequest(t *testing.T) {
	field := func(name string) plan.Locator { return plan.Locator{Kind: "field", Name: name} }
	renamed := []plan.Condition{{Part: field("sku"), Op: "in", Request: field("items[].product")}}
	const three = "[{}, {}, {}]"
	for name, c := range map[string]struct {
		request fields
		expect  []plan.Condition
		a, b    string // The request lists a twice, and b once.
	}{
		"the same field":   {fields{"items": three, "items[].sku": `[7,8,7]`}, nil, "7", "8"},
		"a renamed field":  {fields{"items": three, "items[].product": `["a","a","b"]`}, renamed, "a", "b"},
		"a list of values": {fields{"items": `["b", "a", "a"]`, "items[].sku": "[]"}, nil, "a", "b"},
		"whole items":      {fields{"items": `[{"n":1},{"n":1},{"n":2}]`}, nil, `{"n": 1}`, `{"n": 2}`},
	} {
		rules := NewRules(&plan.Replies{Count: &plan.ReplyCount{Part: field("items")}, Distinct: field("sku"), Expect: c.expect})
		for order, repeated := range map[string]int64{"aab": 0, "aba": 0, "abb": 1, "aaa": 1} {
			m := NewMatcher("out", 1, 100, 10)
			m.Start()
			m.Request(rules.Request(c.request), 0)
			for item := range strings.SplitSeq(order, "") {
				reply, _ := rules.Reply(0, fields{"sku": map[string]string{"a": c.a, "b": c.b}[item]})
				m.Reply(reply, 1)
			}
			if got, want := m.Result().Slots[0], (Counts{Answered: 1 - repeated, Received: 3, Repeated: repeated}); got != want {
				t.Errorf("%s, replies %s: got %+v, want %+v", name, order, got, want)
			}
		}
	}
}
