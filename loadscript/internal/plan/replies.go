package plan

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Replies is a topic on which an external application answers the records that the scenario produces. The run only
// reads it, so it is not among the scenario's Topics.
type Replies struct {
	Pos       Pos           `json:"pos"`
	Topic     string        `json:"topic"`
	To        string        `json:"to"`      // the topic of the requests
	Request   Locator       `json:"request"` // of the correlation ID in a request
	Reply     Locator       `json:"reply"`   // of the same ID in a reply
	Timeout   time.Duration `json:"timeout_ns"`
	Isolation string        `json:"isolation"`

	// Expect is what each reply must meet. Only the requests that meet When may be answered, and only the records of Topic
	// that meet ReplyWhen are replies.
	Expect    []Condition `json:"expect,omitempty"`
	When      []Condition `json:"when,omitempty"`
	ReplyWhen []Condition `json:"reply_when,omitempty"`

	// Schema is that of the values in Topic, if they have no schema ID.
	Schema *Schema `json:"schema,omitempty"`

	// Alternatives are further topics on which a reply may come instead of Topic.
	Alternatives []Output `json:"alternatives,omitempty"`
	// Count is nil if a request gets one reply. Distinct, if set, is the part in which its replies differ.
	Count    *ReplyCount `json:"count,omitempty"`
	Distinct Locator     `json:"distinct,omitzero"`
}

// Output is one of the topics of a replies(…) flow. Its fields are as in Replies.
type Output struct {
	Topic  string      `json:"topic"`
	Reply  Locator     `json:"reply"`
	Expect []Condition `json:"expect,omitempty"`
}

// ReplyCount says how many replies a request gets: the number or the length of the list at Part if that is set, or else
// Fixed.
type ReplyCount struct {
	Fixed int     `json:"fixed"`
	Part  Locator `json:"part,omitzero"`
}

// MaxReplyCount limits the replies that a number can ask for.
const MaxReplyCount = 100_000

// AllReplies returns the scenario's replies(…) flows in script order.
func (s *Scenario) AllReplies() []*Replies {
	if s.Replies == nil {
		return nil
	}
	return append([]*Replies{s.Replies}, s.MoreReplies...)
}

// Outputs returns the flow's first topic and its alternatives.
func (r *Replies) Outputs() []Output {
	return append([]Output{{r.Topic, r.Reply, r.Expect}}, r.Alternatives...)
}

// Topics returns the names of the Outputs.
func (r *Replies) Topics() (names []string) {
	for _, o := range r.Outputs() {
		names = append(names, o.Topic)
	}
	return names
}

// Name identifies the flow in messages: "invoices or rejects".
func (r *Replies) Name() string { return strings.Join(r.Topics(), " or ") }

// ReplyIDs says where the replies carry their ID: "field order or key".
func (r *Replies) ReplyIDs() string {
	var places []string
	for _, o := range r.Outputs() {
		places = append(places, o.Reply.String())
	}
	return strings.Join(slices.Compact(places), " or ")
}

// FansOut reports whether a request can expect several replies.
func (r *Replies) FansOut() bool {
	return r.Count != nil && (r.Count.Fixed > 1 || r.Count.Part.Kind != "")
}

// ExpectsNone reports whether every record that meets ReplyWhen is wrong, whatever its ID.
func (r *Replies) ExpectsNone() bool { return r.Count != nil && *r.Count == ReplyCount{} }

// MaxReplyTimeout is the highest latency that the histograms resolve.
const MaxReplyTimeout = time.Minute

// Locator says where a record carries a correlation ID, or the part that a Condition tests.
type Locator struct {
	Kind string `json:"kind"`           // "key", "header", "field"; in a Condition also "value"
	Name string `json:"name,omitempty"` // the header's name, or the field's path in a JSON value
}

// locatorKinds maps the first word of a path to its kind.
var locatorKinds = map[string]string{"header": "header", "value": "field"}

// ParseLocator parses "key", "header.NAME" or "value.PATH".
func ParseLocator(s string) (l Locator, ok bool) {
	part, name, nested := strings.Cut(s, ".")
	if !nested {
		return Locator{Kind: s}, s == "key"
	}
	l = Locator{Kind: locatorKinds[part], Name: name}
	return l, l.Kind != "" && l.Name != ""
}

func (l Locator) String() string { return strings.TrimSpace(l.Kind + " " + l.Name) }

// Describe returns a line about the flow, for the plan and the report.
func (r *Replies) Describe() string {
	by := r.Request.String()
	if r.ReplyIDs() != by {
		by += " in the request and " + r.ReplyIDs() + " in the reply"
	}
	text := fmt.Sprintf("%s: requests in %s, matched by %s, timeout %s", r.Name(), r.To, by, FormatDuration(r.Timeout))
	switch {
	case r.Count == nil:
	case r.Count.Part.Kind != "":
		text += ", counted by the request's " + r.Count.Part.String()
	default:
		text += fmt.Sprintf(", %d per request", r.Count.Fixed)
	}
	if r.Distinct.Kind != "" {
		text += ", each with its own " + r.Distinct.String()
	}
	text += describeConditions("only for requests with", r.When) + describeConditions("only records with", r.ReplyWhen)
	for _, o := range r.Outputs() {
		label := "expecting"
		if len(r.Alternatives) > 0 {
			label = "in " + o.Topic + " expecting"
		}
		text += describeConditions(label, o.Expect)
	}
	return text
}

func describeConditions(label string, list []Condition) (text string) {
	separator := ", " + label + " "
	for _, c := range list {
		text, separator = text+separator+c.Expr, " and "
	}
	return text
}

// expected returns the conditions on the replies of all topics.
func (r *Replies) expected() (list []Condition) {
	for _, o := range r.Outputs() {
		list = append(list, o.Expect...)
	}
	return list
}

// ChecksReplies reports whether the scenario has conditions that make a reply wrong.
func (s *Scenario) ChecksReplies() bool {
	return slices.ContainsFunc(s.AllReplies(), func(r *Replies) bool { return len(r.expected())+len(r.When) > 0 })
}

// canReplyWrongly also considers the requests that a count of 0 or an aborted transaction leaves without a reply.
func (s *Scenario) canReplyWrongly() bool {
	return s.ChecksReplies() || slices.ContainsFunc(s.AllReplies(), func(r *Replies) bool { return r.Count != nil }) ||
		slices.ContainsFunc(s.Produce, func(p Produce) bool { return p.Transaction != nil })
}

// NeedsRegistry reports whether a flow of the scenario reads a field of requests that only a schema registry lets it decode,
// because they have several schemas.
func (s *Scenario) NeedsRegistry(r *Replies) bool {
	readsField := r.Request.Kind == "field" || (r.Count != nil && r.Count.Part.Kind == "field") ||
		slices.ContainsFunc(r.When, func(c Condition) bool { return c.Part.Kind == "field" }) ||
		slices.ContainsFunc(r.expected(), func(c Condition) bool { return c.Request.Kind == "field" })
	return readsField && s.RequestSchema(r) == nil && slices.ContainsFunc(s.Produce, func(p Produce) bool {
		return p.Topic.Name == r.To && p.Value.Schema != nil && p.Value.Schema.Kind != "json"
	})
}

// RequestSchema returns the Avro or Protobuf schema with which the scenario encodes all requests of a flow, or nil.
func (s *Scenario) RequestSchema(r *Replies) (found *Schema) {
	for _, p := range s.Produce {
		if p.Topic.Name != r.To {
			continue
		}
		schema := p.Value.Schema
		if schema == nil || schema.Kind == "json" || (found != nil && !reflect.DeepEqual(found, schema)) {
			return nil
		}
		found = schema
	}
	return found
}

const repliesExample = `produce("requests", headers = {"id": gen.uuid()}), replies("responses", match = "header.id")`

// replies validates a scenario's replies(…) flows.
func (c *flowChecker) replies(s *Scenario) {
	flows := s.AllReplies()
	for i, r := range flows {
		c.replyFlow(s, r)
		for _, topic := range r.Topics() {
			if slices.ContainsFunc(s.Topics(), func(t Topic) bool { return t.Name == topic }) {
				c.add(r.Pos, "topic", fmt.Sprintf("another flow of scenario %q uses topic %q: the replies need a topic that only the application writes",
					s.Name, topic), repliesExample)
			}
			if slices.ContainsFunc(flows[:i], func(other *Replies) bool {
				return other.To == r.To && slices.Contains(other.Topics(), topic) && len(other.ReplyWhen)+len(r.ReplyWhen) == 0
			}) {
				c.add(r.Pos, "topic", fmt.Sprintf("two replies(…) would both judge every record of topic %q: say which records belong to each", topic),
					`reply_when = ["header.type == 'invoice'"]`)
			}
		}
	}
}

func (c *flowChecker) replyFlow(s *Scenario, r *Replies) {
	var produced []string
	for i := range s.Produce {
		p := &s.Produce[i]
		produced = append(produced, p.Topic.Name)
		if p.Topic.Name == r.To && !r.ExpectsNone() {
			c.requestID(r, p)
		}
	}
	switch {
	case len(produced) == 0:
		c.add(r.Pos, "", "replies(…) needs a produce(…) that sends the requests", repliesExample)
	case r.To == "":
		c.add(r.Pos, "", fmt.Sprintf("scenario %q produces to several topics: say which one holds the requests", s.Name),
			fmt.Sprintf("to = %q", produced[0]))
	case !slices.Contains(produced, r.To):
		c.report(Problem{Pos: r.Pos, Arg: "to", Wrong: r.To, Among: produced,
			Message: fmt.Sprintf("scenario %q does not produce to topic %q", s.Name, r.To)})
	}
	if r.Timeout <= 0 || r.Timeout > MaxReplyTimeout {
		c.add(r.Pos, "timeout", fmt.Sprintf("timeout = %s: must be above 0s and at most %s", FormatDuration(r.Timeout),
			FormatDuration(MaxReplyTimeout)), `timeout = "10s"`)
	}
}

// requestID rejects a flow whose records cannot carry a unique ID. The run detects the cases that depend on the values.
func (c *flowChecker) requestID(r *Replies, p *Produce) {
	switch r.Request.Kind {
	case "key":
		if slices.Contains([]string{"none", "uniform", "zipf", "hot"}, p.Key.Kind) {
			c.add(r.Pos, "match", fmt.Sprintf("matching by key needs a unique key in each request, but the keys of %q are %s; "+
				"check an aggregate per key with --hook verify=COMMAND",
				r.To, p.Key.describe()),
				fmt.Sprintf("produce(%q, key = keys.sequential())", r.To))
		}
	case "header":
		// A replay also sends the captured headers, which the plan does not list.
		if p.Replay == nil && !slices.ContainsFunc(p.Headers, func(h Header) bool { return h.Key == r.Request.Name }) {
			c.add(r.Pos, "match", fmt.Sprintf("the requests in %q have no header %q", r.To, r.Request.Name),
				fmt.Sprintf("produce(%q, headers = {%q: gen.uuid()})", r.To, r.Request.Name))
		}
	case "field":
		if p.Value.Kind == ValueBytes {
			c.add(r.Pos, "match", fmt.Sprintf("matching by field needs JSON values, or values with a schema, in %q; for other formats, match by key or header", r.To),
				fmt.Sprintf(`produce(%q, value = gen.json({"id": gen.uuid()}))`, r.To))
		}
	}
}

// replyMetric validates the use of a metric of replies. sampled is set if the use needs a value for each second.
func (c *thresholdChecker) replyMetric(pos Pos, m Metric, sampled bool) {
	switch {
	case !m.Replies:
	case c.s.Replies == nil:
		c.add(pos, "", fmt.Sprintf("%s needs a replies(…), and scenario %q has none", m.Name, c.s.Name), repliesExample)
	case strings.HasPrefix(m.Name, "reply.wrong") && !c.s.canReplyWrongly():
		c.add(pos, "", m.Name+" needs expect or when: without them, no reply is wrong", `replies("responses", expect = ["value.status == 'OK'"])`)
	case m.Name == "reply.diverted_rate" && !slices.ContainsFunc(c.s.AllReplies(), func(r *Replies) bool { return len(r.Alternatives) > 0 }):
		c.add(pos, "", m.Name+" needs a replies(…) with a list of topics", `replies(["invoices", "dead"])`)
	case sampled && !m.PerSecond:
		c.add(pos, "", m.Name+" is final only after the timeout, so it cannot be used with window or outside_faults, and only a count can abort",
			fmt.Sprintf(`threshold("%s <= 0", during = "peak")`, m.Name))
	}
}
