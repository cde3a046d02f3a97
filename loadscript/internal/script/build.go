package script

import (
	"slices"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/script/threshold"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

func buildTopic(c *call) (any, error) {
	t := plan.Topic{
		Name:        arg[string](c, "name"),
		Pos:         c.pos,
		Partitions:  arg[int](c, "partitions"),
		Replication: arg[int](c, "replication"),
		MinInsync:   arg[int](c, "min_insync"),
		Config:      arg[[]plan.Config](c, "config"),
		Keep:        arg[bool](c, "keep"),
	}
	if i := slices.IndexFunc(c.table.Params, func(p Param) bool { return p.Name == "config" }); c.given[i] != nil {
		c.given[i] = copyDict(c.given[i].(*starlark.Dict)) // the script may mutate the original
	}
	c.s.topics = append(c.s.topics, t)
	return topicUse{Topic: t, described: true}, nil
}

func copyDict(d *starlark.Dict) *starlark.Dict {
	out := starlark.NewDict(d.Len())
	for _, kv := range d.Items() {
		out.SetKey(kv[0], kv[1]) // cannot fail: the keys were in a dict
	}
	out.Freeze()
	return out
}

func (c *call) topic() topicUse { return c.topicOf("topic") }

func (c *call) topicOf(param string) topicUse {
	t := arg[topicUse](c, param)
	if !t.described {
		t.Pos = c.argPos(param, -1)
	}
	return t
}

// flow is a produce, consume, watch or replies value. Its topic may still be only a name.
type flow struct {
	produce *plan.Produce
	consume *plan.Consume
	replies *plan.Replies
	topic   topicUse
	// add puts a flow that uses no topic(…) into a scenario. Such a flow has none of the other fields.
	add func(*plan.Scenario)
	// others holds the rest of a list of topics. The scenario gets a copy of the flow for each.
	others []topicUse
	// replays holds the flows of a replay(…), which has none of the other fields.
	replays []replayed
	// steps holds the flows of a lifecycle(…), which has none of the other fields.
	steps []plan.Produce
}

// onTopics completes a flow with the call's topic, or list of topics. The topics divide the flow's rate and weight.
func (c *call) onTopics(f flow) flow {
	list := arg[[]topicUse](c, "topic")
	if list == nil {
		f.topic = c.topic()
		return f
	}
	for i := range list {
		if !list[i].described {
			list[i].Pos = c.argPos("topic", i)
		}
	}
	f.topic, f.others = list[0], list[1:]
	n := float64(len(list))
	if f.produce != nil {
		f.produce.Rate, f.produce.Weight = f.produce.Rate/n, f.produce.Weight/n
	} else {
		f.consume.Rate /= n
	}
	return f
}

// defaultBatch is the batch size of a flow whose records fit into it.
const defaultBatch = 1 << 20

// completeProducer links a flow's generators, and applies the defaults of its client.
func (c *call) completeProducer(p *plan.Produce) {
	c.link(p)
	fallBack(c, "batch", &p.BatchBytes, max(p.BatchBytes, defaultBatch))
	p.Walk(func(v *plan.Value) { *v = clamped(*v, min(p.BatchBytes-plan.BatchOverhead, plan.MaxValueBytes)) })
	fallBack(c, "batch", &p.BatchBytes, min(max(p.BatchBytes, p.SmallestBatch()), plan.MaxValueBytes))
	c.producerDefaults(p)
}

func buildProduce(c *call) (any, error) {
	p := c.producer()
	p.Value, p.Weight = c.recordValue(), arg[float64](c, "weight")
	if c.given[c.table.index("value")] == starlark.None && !c.has("key") {
		c.s.note(c.argPos("value", -1), "value = None sends tombstones, which delete nothing without a key: omit value for 1KiB of random bytes")
	}
	c.completeProducer(p)
	if c.has("rate") {
		setRate(c, p, arg[units.Rate](c, "rate"))
	}
	return c.onTopics(flow{produce: p}), nil
}

// clamped gives an unbounded size distribution a maximum.
func clamped(v plan.Value, limit int) plan.Value {
	if sz := v.Sizes; sz != nil && sz.Max == 0 && (sz.Kind == "normal" || sz.Kind == "lognormal") {
		bounded := *sz
		bounded.Max = limit
		v.Sizes = &bounded
	}
	return v
}

// setRate sets a flow's own rate, converting a byte rate to records by the mean value size.
func setRate(c *call, p *plan.Produce, r units.Rate) {
	if r.PerSecond <= 0 && !c.broken {
		c.reject("rate", "must be more than 0/s", "", `rate = "50/s"`)
	}
	p.Rate = r.PerSecond
	if !r.Bytes {
		return
	}
	if mean, err := gen.Mean(p.Value); err == nil && mean > 0 { // an invalid generator is reported elsewhere
		p.Rate /= mean
	}
}

func buildConsume(c *call) (any, error) {
	f := &plan.Consume{
		Pos:        c.pos,
		Group:      arg[string](c, "group"),
		Members:    arg[int](c, "members"),
		ThinkTime:  time.Duration(arg[units.Dur](c, "think_time")),
		Isolation:  arg[string](c, "isolation"),
		Start:      arg[string](c, "start"),
		Rate:       arg[units.Rate](c, "rate").PerSecond,
		Late:       c.has("start_after"),
		StartAfter: time.Duration(arg[units.Dur](c, "start_after")),
		Commit:     arg[plan.Commit](c, "commit"),
		Protocol:   arg[string](c, "protocol"),
		ClientID:   arg[string](c, "client_id"),
		Fetch: plan.Fetch{MinBytes: c.fetchSize("fetch_min"), MaxBytes: c.fetchSize("fetch_max"),
			PartitionBytes: c.fetchSize("fetch_partition_max")},
	}
	if c.has("fetch_wait") {
		f.Fetch.MaxWait = c.positive("fetch_wait")
	}
	f.ByTimestamp, f.Expect, f.Schema = arg[string](c, "latency") == "timestamp", c.filter("expect"), c.decodingSchema()
	if f.ByTimestamp && f.Rate > 0 {
		c.reject("latency", "a consumer with a rate falls behind on purpose, so it measures no latency: remove rate", "", "")
	}
	c.consumerDefaults(f)
	if f.Group == "" {
		for _, name := range []string{"commit", "protocol"} {
			if c.has(name) {
				c.reject(name, "needs a consumer group", "", c.table.Example)
			}
		}
		f.Commit, f.Protocol = plan.Commit{}, ""
	}
	return c.onTopics(flow{consume: f}), nil
}

// fetchSize returns an optional size argument, or 0 if it is absent. It rejects an explicit zero.
func (c *call) fetchSize(param string) int {
	size := int(arg[units.Size](c, param))
	if size == 0 && c.has(param) {
		c.reject(param, "must be at least 1B", "", param+` = "1MiB"`)
	}
	return size
}

func buildProcess(c *call) (any, error) {
	p := &plan.Process{To: c.topicOf("to").Topic, Transaction: arg[*plan.Txn](c, "transaction")}
	if c.has("value") {
		output := plan.Produce{Value: arg[plan.Value](c, "value")}
		c.link(&output)
		p.Value = &output.Value
	} else if c.given[c.table.index("value")] == starlark.None {
		c.s.note(c.argPos("value", -1), "value = None in process(…) copies the input value: omit it, or write gen.pick([None]) for tombstones")
	}
	return flow{topic: c.topic(), consume: &plan.Consume{
		Pos: c.pos, Group: arg[string](c, "group"), Members: arg[int](c, "members"),
		ThinkTime: time.Duration(arg[units.Dur](c, "think_time")),
		Isolation: "read_committed", Start: "earliest", Commit: plan.Commit{Kind: "every", Every: c.positive("commit")}, Process: p,
	}}, nil
}

func buildWatch(c *call) (any, error) {
	w := plan.Watch{Pos: c.pos, Group: arg[string](c, "group"), Topic: arg[string](c, "topic"), NoDrain: !arg[bool](c, "drain")}
	return flow{add: func(s *plan.Scenario) { s.Watch = append(s.Watch, w) }}, nil
}

// labelWatchedGroup lets thresholds omit the label of a watched group, if they can mean no other consumer.
func labelWatchedGroup(s *plan.Scenario) {
	for _, list := range [][]plan.Threshold{s.Thresholds, s.SLO()} {
		for i, t := range list {
			m, _ := plan.LookupMetric(t.Metric)
			if m.Watched && t.Group == "" && len(s.Watch) == 1 && (len(s.Consume) == 0 || !m.Reads) {
				list[i].Group = s.Watch[0].Group
			}
		}
	}
}

func buildTxn(c *call) (any, error) {
	return &plan.Txn{Pos: c.pos, Records: arg[int](c, "records"), Abort: float64(arg[units.Percent](c, "abort"))}, nil
}

func buildThreshold(c *call) (any, error) {
	l := limit{Expr: arg[threshold.Expr](c, "expr"), during: arg[string](c, "during"), window: time.Duration(arg[units.Dur](c, "window")),
		ofWindows: float64(arg[units.Percent](c, "of_windows")), outsideFaults: arg[bool](c, "outside_faults"),
		abort: arg[bool](c, "abort")}
	switch {
	case c.has("window") && l.window < time.Second:
		c.reject("window", "must be at least 1s, the sampling interval", "", `window = "1m"`)
	case c.has("of_windows") && !c.has("window"):
		c.reject("of_windows", "needs window to be set", "", `window = "1m", of_windows = 0.999`)
	case c.has("of_windows") && l.ofWindows == 0:
		c.reject("of_windows", "must be more than 0%, or the threshold always passes", "", `of_windows = 0.999`)
	case l.window > 0 && !c.has("of_windows"):
		l.ofWindows = 1
	}
	return l, nil
}

func buildTrend(c *call) (any, error) {
	m := arg[threshold.Series](c, "metric")
	t, err := threshold.ParseSlope(arg[string](c, "slope"), m)
	if err != nil {
		i := c.positionOf("slope")
		c.problems = append(c.problems, problem{param: "slope", index: i, elem: -1, off: err.Off, width: err.Width,
			text: arg[string](c, "slope"), msg: err.Msg, suggest: err.Suggest, example: err.Example})
	}
	t.Pos, t.Optional = c.outsideStd(), arg[bool](c, "optional")
	return t, nil
}

func buildDur(c *call) (any, error) { return arg[units.Dur](c, "text"), nil }

func buildPerSecond(c *call) (any, error) { return arg[units.Rate](c, "text"), nil }

func buildFail(c *call) (any, error) {
	d := Diagnostic{Message: arg[string](c, "msg")}
	c.s.sources.locate(&d, c.callee())
	for _, via := range c.via {
		d.Notes = append(d.Notes, "called from "+posText(via))
	}
	if set := c.s.params.summary(); set != "" {
		d.Notes = append(d.Notes, "with "+set)
	}
	return nil, &fatalError{d}
}
