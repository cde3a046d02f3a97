package script

import (
	"fmt"
	"maps"
	"slices"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

var repliesTable = &Builtin{
	Name: "replies", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildReplies,
	Doc: "Checks the output of your own application, and measures the latency through it. The scenario produces requests, the application answers on this topic, and " +
		"loadscript matches the two by a unique ID. Thresholds use reply.latency, reply.missing, reply.repeated and reply.wrong. " +
		"A missing, repeated or wrong reply fails the run unless a threshold allows it. A scenario can have several, and each must hold.",
	Example: `replies("responses", match = "header.correlation_id", timeout = "5s")`,
	Params: []Param{
		{Name: "topic", Type: typeReplyTopics,
			Doc: "existing topic that the application writes its replies to, or a list of topics on any of which a reply may come; the run only reads them", Example: `"responses"`},
		{Name: "to", Type: optional(typeTopic), Default: starlark.None,
			Doc: "topic of the requests; None: the only topic that the scenario produces to", Example: `"requests"`},
		{Name: "match", Type: typeString, Default: starlark.String("key"),
			Doc: `where a request carries its ID: "key", "header.NAME", or "value.PATH" in a JSON value or one with a registered schema`, Example: `"value.order.id"`},
		{Name: "reply_match", Type: optional(byTopic(typeString)), Default: starlark.None,
			Doc: "where a reply carries that ID, or a dict of that by topic; None: as in the request", Example: `"value.request_id"`},
		{Name: "timeout", Type: typeDuration, Default: starlark.String("10s"),
			Doc:     "time from the intended send after which a reply is missing, at most 1m; the run waits this long after its last request",
			Example: `"5s"`},
		{Name: "isolation", Type: typeIsolation, Default: starlark.String("read_committed"),
			Doc: "isolation.level: whether replies in open and aborted transactions count"},
		{Name: "expect", Type: optional(byTopic(typeConditions)), Default: starlark.None,
			Doc: "conditions that each reply must meet: key, value, header.NAME or value.PATH, then ==, !=, <, <=, >, >=, in, matches, " +
				"exists or missing, then a constant or a part of the request; or a dict of such lists by topic",
			Example: `["value.status == 'OK'", "value.total == request.value.amount"]`},
		{Name: "when", Type: optional(typeConditions), Default: starlark.None,
			Doc: "conditions under which a request gets a reply; a reply to any other request is wrong", Example: `["value.amount >= 100"]`},
		{Name: "reply_when", Type: optional(typeConditions), Default: starlark.None,
			Doc: "conditions under which a record of the topic is a reply; other records are ignored", Example: `["header.type == 'invoice'"]`},
		{Name: "count", Type: typeReplyCount, Default: starlark.MakeInt(1), Example: `"value.items"`,
			Doc: `replies to each request: a number, or the "value.PATH" or "header.NAME" of the request that holds a number or a list; ` +
				"with 0, every new record that meets reply_when is wrong"},
		{Name: "distinct", Type: optional(typeString), Default: starlark.None, Example: `"value.line"`,
			Doc: `with count, the part in which the replies to one request differ, so that a duplicate cannot replace a missing one; ` +
				`as in match, or "value"; a value may repeat as often as in the request's list`},
		decodingParams[0], decodingParams[1],
	},
}

const (
	wantReplyTopics = "a topic's name, or a list of them"
	wantReplyCount  = `a number, or a part of the request such as "value.items"`
)

var (
	typeReplyTopics = &argType{name: "names", want: wantReplyTopics, example: `"responses"`, unpack: unpackReplyTopics}
	typeReplyCount  = &argType{name: "number or part", want: wantReplyCount, example: `"value.items"`, unpack: unpackReplyCount}
)

func unpackReplyTopics(c *conv, v starlark.Value) any {
	var names []string
	add := func(v starlark.Value) {
		name, _ := unpackName(c, v).(string)
		if slices.Contains(names, name) {
			c.reject(problem{off: -1, msg: fmt.Sprintf("lists %q twice", name)})
		}
		names = append(names, name)
	}
	if _, ok := v.(starlark.String); ok {
		add(v)
	} else {
		items(c, v, wantReplyTopics, add)
	}
	return names
}

func unpackReplyCount(c *conv, v starlark.Value) any {
	text, _ := starlark.AsString(v)
	if part, ok := plan.ParseLocator(text); ok {
		return plan.ReplyCount{Part: part}
	}
	n, err := starlark.AsInt32(v)
	if err != nil || n < 0 || n > plan.MaxReplyCount {
		c.reject(problem{off: -1, msg: fmt.Sprintf(`must be a number from 0 to %d, or a part of the request such as "value.items"`, plan.MaxReplyCount)})
	}
	return plan.ReplyCount{Fixed: n}
}

// byTopic returns a type that also accepts a dict from topics to values of t. topicArgs reads such an argument.
func byTopic(t *argType) *argType {
	either := *t
	either.unpack = func(c *conv, v starlark.Value) any {
		dict, ok := v.(*starlark.Dict)
		if !ok {
			return t.unpack(c, v)
		}
		values := map[string]any{}
		for key, value := range dict.Entries() {
			var entry conv
			topic, _ := unpackName(&entry, key).(string)
			values[topic] = t.unpack(&entry, value)
			c.broken = c.broken || entry.broken
			for _, p := range entry.problems {
				c.reject(problem{off: -1, msg: fmt.Sprintf("must be %s, or a dict of that by topic; for topic %s: %s", t.want, key, p.msg)})
			}
		}
		return values
	}
	return &either
}

// topicArgs returns the value of a byTopic argument for each of the topics that has one.
func topicArgs[T any](c *call, param string, topics []string) map[string]T {
	values := map[string]T{}
	switch given := arg[any](c, param).(type) {
	case map[string]any:
		for _, topic := range slices.Sorted(maps.Keys(given)) {
			if !slices.Contains(topics, topic) {
				c.reject(param, fmt.Sprintf("has the key %q, which is not among the topics %q", topic, topics), "", "")
			}
			values[topic], _ = given[topic].(T)
		}
	case T:
		for _, topic := range topics {
			values[topic] = given
		}
	}
	return values
}

const wantConditions = `a list of conditions such as ["value.status == 'OK'"]`

var typeConditions = &argType{name: "conditions", want: wantConditions, example: `["value.status == 'OK'"]`, unpack: unpackConditions}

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
		c.reject(param, "must compare with constants: only the expect of replies(…) can refer to a request", "", param+` = ["value.amount >= 100"]`)
	}
	return list
}

func buildReplies(c *call) (any, error) {
	r := &plan.Replies{
		Pos: c.pos, To: arg[topicUse](c, "to").Name, Request: c.locator("match", arg[string](c, "match")),
		Timeout: c.positive("timeout"), Isolation: arg[string](c, "isolation"), When: c.filter("when"), ReplyWhen: c.filter("reply_when"),
	}
	r.Schema = c.decodingSchema()
	topics := arg[[]string](c, "topic")
	if len(topics) == 0 {
		c.reject("topic", "must name a topic", "", c.table.Example)
	}
	matches, expect := topicArgs[string](c, "reply_match", topics), topicArgs[[]plan.Condition](c, "expect", topics)
	for i, topic := range topics {
		o := plan.Output{Topic: topic, Reply: r.Request, Expect: expect[topic]}
		if text, ok := matches[topic]; ok {
			o.Reply = c.locator("reply_match", text)
		}
		if i == 0 {
			r.Topic, r.Reply, r.Expect = o.Topic, o.Reply, o.Expect
		} else {
			r.Alternatives = append(r.Alternatives, o)
		}
	}
	if count := arg[plan.ReplyCount](c, "count"); count.Fixed != 1 {
		r.Count = &count
	}
	if r.ExpectsNone() && len(r.When)+len(expect) > 0 {
		c.reject("count", "is 0, which makes every reply wrong: remove when and expect", "", `replies("dead-letters", count = 0)`)
	}
	switch distinct := arg[string](c, "distinct"); {
	case !c.has("distinct"):
	case !r.FansOut():
		c.reject("distinct", "needs a count that allows several replies", "", `count = "value.items", distinct = "value.line"`)
	case distinct == "value":
		r.Distinct.Kind = distinct
	default:
		r.Distinct = c.locator("distinct", distinct)
	}
	return flow{replies: r}, nil
}

func (c *call) locator(param, text string) plan.Locator {
	l, ok := plan.ParseLocator(text)
	if !ok {
		c.reject(param, fmt.Sprintf(`must be "key", "header.NAME" or "value.PATH", not %q`, text), "", param+` = "header.correlation_id"`)
	}
	return l
}

// addReplies adds the replies(…) flows, after the produce flows whose topic they may default to.
func addReplies(c *call, s *plan.Scenario) {
	for _, v := range c.rest {
		f := v.(*built).value.(flow)
		if f.replies == nil {
			continue
		}
		r := *f.replies
		if r.To == "" && len(s.Produce) > 0 && !slices.ContainsFunc(s.Produce,
			func(p plan.Produce) bool { return p.Topic.Name != s.Produce[0].Topic.Name }) {
			r.To = s.Produce[0].Topic.Name
		}
		if s.Replies == nil {
			s.Replies = &r
		} else {
			s.MoreReplies = append(s.MoreReplies, &r)
		}
	}
}
