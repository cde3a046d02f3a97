package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

// Share makes a consume flow a share group (KIP-932), whose members acknowledge each record. The fractions select
// records and deliveries by the scenario's seed.
type Share struct {
	Reject        float64  `json:"reject,omitempty"`  // fraction of the records that are rejected
	Poison        float64  `json:"poison,omitempty"`  // fraction of the records that are released at every delivery
	Release       float64  `json:"release,omitempty"` // fraction of the other deliveries that are released
	Crash         float64  `json:"crash,omitempty"`   // fraction of the deliveries at which the member crashes
	Acquire       string   `json:"acquire"`           // "batch_optimized", "record_limit"
	MaxRecords    int      `json:"max_records"`       // per fetch
	DeliveryLimit int      `json:"delivery_limit"`
	Ordered       bool     `json:"ordered,omitempty"` // by key
	DeadLetter    *Topic   `json:"dead_letter,omitempty"`
	Config        []Config `json:"config,omitempty"` // further group settings, in script order
}

// AcquireChoices are the valid values of Share.Acquire.
var AcquireChoices = []string{"batch_optimized", "record_limit"}

// The group settings that the run derives from a flow, and the setting that a dead-letter topic needs.
const (
	OffsetResetSetting   = "share.auto.offset.reset"
	deliveryLimitSetting = "share.delivery.count.limit"
	isolationSetting     = "share.isolation.level"
	orderSetting         = "share.delivery.order"
	deadLetterSetting    = "errors.deadletterqueue.topic.name"
	DeadLetterEnable     = "errors.deadletterqueue.group.enable"
)

// ShareConsumers returns the share_consume(…) flows in script order.
func (s *Scenario) ShareConsumers() (list []*Consume) {
	for i := range s.Consume {
		if s.Consume[i].Share != nil {
			list = append(list, &s.Consume[i])
		}
	}
	return list
}

// OrdersByKey reports whether a share group of the scenario is ordered by key.
func (s *Scenario) OrdersByKey() bool {
	return slices.ContainsFunc(s.ShareConsumers(), func(f *Consume) bool { return f.Share.Ordered })
}

// VerifiesKeyOrder reports whether in_key_order() covers a share_consume(…) flow: if the flow is ordered, or if the script
// names the invariant although none is, as for a broker that orders in another way.
func (s *Scenario) VerifiesKeyOrder(f *Consume) bool {
	return f.Share.Ordered || slices.Contains(s.Verify, InKeyOrder) && !s.OrdersByKey()
}

// IsDeadLetterTopic reports whether a share group of the scenario writes its dead letters to the topic.
func (s *Scenario) IsDeadLetterTopic(topic string) bool {
	return slices.ContainsFunc(s.ShareConsumers(), func(f *Consume) bool {
		return f.Share.DeadLetter != nil && f.Share.DeadLetter.Name == topic
	})
}

// deadLetterTopic returns the topic with the setting that lets groups write to it.
func deadLetterTopic(t Topic) Topic {
	if !slices.ContainsFunc(t.Config, func(c Config) bool { return c.Name == DeadLetterEnable }) {
		t.Config = append(slices.Clip(t.Config), Config{DeadLetterEnable, "true"})
	}
	return t
}

// GroupSettings returns the settings of a share_consume(…) flow's group.
func (c *Consume) GroupSettings() []Config {
	list := []Config{{deliveryLimitSetting, strconv.Itoa(c.Share.DeliveryLimit)}, {isolationSetting, c.Isolation}}
	if t := c.Share.DeadLetter; t != nil {
		list = append(list, Config{deadLetterSetting, t.Name})
	}
	if c.Share.Ordered {
		list = append(list, Config{orderSetting, "key"})
	}
	return append(list, c.Share.Config...)
}

// DescribeShare returns a line about a share_consume(…) flow, for the plan and the report.
func (c *Consume) DescribeShare() string {
	sh := c.Share
	parts := []string{
		fmt.Sprintf("%s: share group %s", c.Topic.Name, c.Group), text.Plural(c.Members, "member"),
		fmt.Sprintf("%s fetches of %s", sh.Acquire, text.Plural(sh.MaxRecords, "record")), c.Isolation,
	}
	if sh.Ordered {
		parts = append(parts, "ordered by key")
	}
	if c.ThinkTime > 0 {
		parts = append(parts, "think time "+FormatDuration(c.ThinkTime))
	}
	for _, f := range sh.fractions() {
		if f.value > 0 {
			parts = append(parts, f.arg+" "+FormatPercent(f.value))
		}
	}
	parts = append(parts, fmt.Sprintf("delivery limit %d", sh.DeliveryLimit))
	if sh.DeadLetter != nil {
		parts = append(parts, "dead letters to "+sh.DeadLetter.Name)
	}
	for _, kv := range sh.Config {
		parts = append(parts, kv.Name+"="+kv.Value)
	}
	return strings.Join(parts, ", ") + c.ClientSettings()
}

// fraction is a fraction of a Share with the name of its argument in a script.
type fraction struct {
	arg   string
	value float64
}

func (sh *Share) fractions() []fraction {
	return []fraction{{"release", sh.Release}, {"reject", sh.Reject}, {"poison", sh.Poison}, {"crash", sh.Crash}}
}

const shareExample = `produce("jobs"), share_consume("jobs", group = "workers", members = 4)`

// share validates a share_consume(…) flow. The verification needs the offset of every record, and offsets that the log
// never reuses.
func (c *flowChecker) share(f *Consume, s *Scenario) {
	produced, keyed := false, false
	for _, p := range s.Produce {
		if p.Topic.Name != f.Topic.Name {
			continue
		}
		produced = true
		if p.Acks != "all" {
			c.add(p.Pos, "acks", fmt.Sprintf(`share_consume(…) verifies records by offset, so the producers of %q need acks = "all"`,
				f.Topic.Name), `acks = "all"`)
		}
		keyed = keyed || p.Key.Kind != "none" && p.Key.Kind != ""
	}
	if produced && !keyed && s.VerifiesKeyOrder(f) {
		c.add(f.Pos, "order", fmt.Sprintf("the records of topic %q have no keys, so there is no order to verify", f.Topic.Name),
			`produce("jobs", key = keys.uniform(1000))`)
	}
	if !produced {
		c.add(f.Pos, "topic", fmt.Sprintf("share_consume(…) verifies the records of a produce(…) in its own scenario, and scenario %q has none for topic %q",
			s.Name, f.Topic.Name), shareExample)
	}
	for i := range s.Consume {
		if other := &s.Consume[i]; other != f && other.Group == f.Group {
			c.add(f.Pos, "group", fmt.Sprintf("another flow of scenario %q uses group %q: each share_consume(…) needs its own group",
				s.Name, f.Group), "")
			break
		}
	}
	if s.Searches() {
		c.add(f.Pos, "", "find_max_rate(…) does not support share_consume(…): raise the rate with steps(…) and read e2e.latency by stage",
			`stages = steps("1k/s", "10k/s", step = "1k/s", each = "30s")`)
	}
	if f.Share.Reject+f.Share.Poison > 1 {
		c.add(f.Pos, "poison", "reject and poison together exceed 100% of the records", `reject = "1%", poison = "0.1%"`)
	}
	for _, kv := range f.Share.Config {
		if instead, derived := map[string]string{
			deliveryLimitSetting: "use delivery_limit", isolationSetting: "use isolation", deadLetterSetting: "use dead_letter",
			orderSetting: "use order", OffsetResetSetting: "the group starts at the run's first record",
		}[kv.Name]; derived {
			c.add(f.Pos, "config", fmt.Sprintf("the run sets %q: %s", kv.Name, instead), "")
		}
	}
	if t := f.Share.DeadLetter; t != nil {
		c.topic(*t)
		if slices.Contains(s.WrittenTopics(), t.Name) || slices.ContainsFunc(s.Consume, func(o Consume) bool { return o.Topic.Name == t.Name }) {
			c.add(f.Pos, "dead_letter", fmt.Sprintf("another flow of scenario %q uses topic %q: dead letters need a topic of their own",
				s.Name, t.Name), `dead_letter = "dlq.jobs"`)
		}
	}
}

// shareMetric validates a threshold on a metric of share groups.
func (c *thresholdChecker) shareMetric(t *Threshold, m Metric) {
	switch {
	case m.Name == "rebalance.duration" && len(c.s.Consume) > 0 && len(c.s.ShareConsumers()) == len(c.s.Consume):
		c.add(t.Pos, "", "rebalance.duration needs a consumer group: the members of a share group do not wait for a rebalance", "")
	case !m.Shares:
	case !slices.ContainsFunc(c.s.ShareConsumers(), func(f *Consume) bool { return t.Group == "" || t.Group == f.Group }):
		c.add(t.Pos, "", fmt.Sprintf("%q needs a share_consume(…), and scenario %q has none that matches", t.Expr, c.s.Name), shareExample)
	case t.During != "" || t.Window > 0 || t.OutsideFaults || t.Abort:
		c.add(t.Pos, "", m.Name+" covers the whole run, so it cannot be used with during, window, outside_faults or abort",
			fmt.Sprintf("%q", t.Expr))
	}
}
