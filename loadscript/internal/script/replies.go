package script

import (
	"fmt"
	"slices"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

var repliesTable = &Builtin{
	Name: "replies", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildReplies,
	Doc: "Measures the latency through your own application. The scenario produces requests, the application answers on this topic, and " +
		"loadscript matches the two by a unique ID. Thresholds use reply.latency, reply.missing, reply.missing_rate and reply.repeated. " +
		"A missing or repeated reply fails the run unless a threshold allows it.",
	Example: `replies("responses", match = "header:correlation_id", timeout = "5s")`,
	Params: []Param{
		{Name: "topic", Type: typeName,
			Doc: "existing topic that the application writes its replies to; the run only reads it", Example: `"responses"`},
		{Name: "to", Type: optional(typeTopic), Default: starlark.None,
			Doc: "topic of the requests; None: the only topic that the scenario produces to", Example: `"requests"`},
		{Name: "match", Type: typeString, Default: starlark.String("key"),
			Doc: `where a request carries its ID: "key", "header:NAME", or "field:PATH" in a JSON value`, Example: `"field:order.id"`},
		{Name: "reply_match", Type: optional(typeString), Default: starlark.None,
			Doc: "where a reply carries that ID; None: as in the request", Example: `"field:request_id"`},
		{Name: "timeout", Type: typeDuration, Default: starlark.String("10s"),
			Doc:     "time from the intended send after which a reply is missing, at most 1m; the run waits this long after its last request",
			Example: `"5s"`},
		{Name: "isolation", Type: typeIsolation, Default: starlark.String("read_committed"),
			Doc: "isolation.level: whether replies in open and aborted transactions count"},
	},
}

func buildReplies(c *call) (any, error) {
	r := &plan.Replies{
		Pos: c.pos, Topic: arg[string](c, "topic"), To: arg[topicUse](c, "to").Name, Request: c.locator("match"),
		Timeout: c.positive("timeout"), Isolation: arg[string](c, "isolation"),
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
