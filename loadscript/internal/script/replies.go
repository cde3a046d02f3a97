package script

import (
	"fmt"
	"slices"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

var repliesTable = &Builtin{
	Name: "replies", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildReplies,
	Doc: "Checks the output of your own application, and measures the latency through it. The scenario produces requests, the application answers on this topic, and " +
		"loadscript matches the two by a unique ID. Thresholds use reply.latency, reply.missing, reply.repeated and reply.wrong. " +
		"A missing, repeated or wrong reply fails the run unless a threshold allows it.",
	Example: `replies("responses", match = "header:correlation_id", timeout = "5s")`,
	Params: []Param{
		{Name: "topic", Type: typeName,
			Doc: "existing topic that the application writes its replies to; the run only reads it", Example: `"responses"`},
		{Name: "to", Type: optional(typeTopic), Default: starlark.None,
			Doc: "topic of the requests; None: the only topic that the scenario produces to", Example: `"requests"`},
		{Name: "match", Type: typeString, Default: starlark.String("key"),
			Doc: `where a request carries its ID: "key", "header:NAME", or "field:PATH" in a JSON value or one with a registered schema`, Example: `"field:order.id"`},
		{Name: "reply_match", Type: optional(typeString), Default: starlark.None,
			Doc: "where a reply carries that ID; None: as in the request", Example: `"field:request_id"`},
		{Name: "timeout", Type: typeDuration, Default: starlark.String("10s"),
			Doc:     "time from the intended send after which a reply is missing, at most 1m; the run waits this long after its last request",
			Example: `"5s"`},
		{Name: "isolation", Type: typeIsolation, Default: starlark.String("read_committed"),
			Doc: "isolation.level: whether replies in open and aborted transactions count"},
		{Name: "expect", Type: optional(typeConditions), Default: starlark.None,
			Doc: "conditions that each reply must meet: key, value, header:NAME or field:PATH, then ==, !=, <, <=, >, >=, in, matches, " +
				"exists or missing, then a constant or a part of the request",
			Example: `["field:status == 'OK'", "field:total == request.field:amount"]`},
		{Name: "when", Type: optional(typeConditions), Default: starlark.None,
			Doc: "conditions under which a request gets a reply; a reply to any other request is wrong", Example: `["field:amount >= 100"]`},
		{Name: "reply_when", Type: optional(typeConditions), Default: starlark.None,
			Doc: "conditions under which a record of the topic is a reply; other records are ignored", Example: `["header:type == 'invoice'"]`},
	},
}

const wantConditions = `a list of conditions such as ["field:status == 'OK'"]`

var typeConditions = &argType{name: "conditions", want: wantConditions, example: `["field:status == 'OK'"]`, unpack: unpackConditions}

func unpackConditions(c *conv, v starlark.Value) any {
	var list []plan.Condition
	add := func(v starlark.Value) {
		text, ok := starlark.AsString(v)
		if !ok {
			c.err(units.WrongType(v, wantConditions), "")
			return
		}
		condition, err := plan.ParseCondition(text)
		if err != nil {
			c.reject(problem{off: -1, msg: fmt.Sprintf("%q is not a condition: %v", text, err)})
		}
		list = append(list, condition)
	}
	switch v.(type) {
	case *starlark.List, starlark.Tuple:
		items(c, v, wantConditions, add)
	default:
		add(v)
	}
	return list
}

// filter returns conditions that test one record by itself.
func (c *call) filter(param string) []plan.Condition {
	list := arg[[]plan.Condition](c, param)
	if slices.ContainsFunc(list, func(condition plan.Condition) bool { return condition.Request.Kind != "" }) {
		c.reject(param, "must compare with constants: only expect can refer to the request", "", param+` = ["field:amount >= 100"]`)
	}
	return list
}

func buildReplies(c *call) (any, error) {
	r := &plan.Replies{
		Pos: c.pos, Topic: arg[string](c, "topic"), To: arg[topicUse](c, "to").Name, Request: c.locator("match"),
		Timeout: c.positive("timeout"), Isolation: arg[string](c, "isolation"),
		Expect: arg[[]plan.Condition](c, "expect"), When: c.filter("when"), ReplyWhen: c.filter("reply_when"),
	}
	if r.Reply = r.Request; c.has("reply_match") {
		r.Reply = c.locator("reply_match")
	}
	return flow{replies: r}, nil
}

func (c *call) locator(param string) plan.Locator {
	text := arg[string](c, param)
	l, ok := plan.ParseLocator(text)
	if !ok {
		c.reject(param, fmt.Sprintf(`must be "key", "header:NAME" or "field:PATH", not %q`, text), "", param+` = "header:correlation_id"`)
	}
	return l
}

// addReplies adds the replies(…) flow, after the produce flows whose topic it may default to.
func addReplies(c *call, s *plan.Scenario) {
	for _, v := range c.rest {
		f := v.(*built).value.(flow)
		if f.replies == nil {
			continue
		}
		if s.Replies != nil {
			c.reject("", "a scenario takes one replies(…): put the other in a scenario that runs beside it", "",
				`scenario("refunds", …, beside = "orders")`)
		}
		r := *f.replies
		if r.To == "" && len(s.Produce) > 0 && !slices.ContainsFunc(s.Produce,
			func(p plan.Produce) bool { return p.Topic.Name != s.Produce[0].Topic.Name }) {
			r.To = s.Produce[0].Topic.Name
		}
		s.Replies = &r
	}
}
