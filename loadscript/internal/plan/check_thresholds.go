package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// thresholdChecker validates a scenario's thresholds and trends.
type thresholdChecker struct {
	*problems
	s *Scenario
}

func (c *thresholdChecker) scenario() {
	for i := range c.s.Thresholds {
		c.threshold(&c.s.Thresholds[i])
	}
	for i := range c.s.Targets {
		c.threshold(&c.s.Targets[i])
	}
	for _, t := range c.s.Trends {
		c.sampled(t.Pos, t.Metric, t.Stat)
	}
}

// sampled validates a metric that steady() or trend() samples every second.
func (c *thresholdChecker) sampled(pos Pos, metric, stat string) {
	m, ok := LookupMetric(metric)
	switch {
	case !ok || !m.HasStat(stat) || !m.PerSecond:
		c.add(pos, "metric", fmt.Sprintf("%s.%s has no per-second series", metric, stat), "")
	case m.Reads && len(c.s.Consume) == 0:
		c.add(pos, "metric", fmt.Sprintf("%s needs a consumer, and scenario %q has none", m.Name, c.s.Name),
			`scenario("e2e", produce("orders"), consume("orders", group = "g"), …)`)
	case m.Writes && len(c.s.Processes()) == 0:
		c.needsProcess(pos, "metric", m)
	default:
		c.replyMetric(pos, m, true)
		c.measurable(&Threshold{Pos: pos}, m)
	}
}

// needsProcess reports a metric that requires a process(…) flow.
func (c *thresholdChecker) needsProcess(pos Pos, arg string, m Metric) {
	c.add(pos, arg, fmt.Sprintf("%s needs a process(…), and scenario %q has none", m.Name, c.s.Name),
		`scenario("bills", produce("orders"), process("orders", to = "invoices", group = "billing"), …)`)
}

func (c *thresholdChecker) threshold(t *Threshold) {
	m, ok := LookupMetric(t.Metric)
	if !ok || !m.HasStat(t.Stat) || !slices.Contains(Operators, t.Op) || math.IsNaN(t.Value) || t.Value < 0 {
		c.add(t.Pos, "", fmt.Sprintf("threshold %q: %s.%s %s %v cannot be evaluated", t.Expr, t.Metric, t.Stat, t.Op,
			t.Value), `"produce.latency.p99 < 50ms"`)
		return
	}
	watched := m.Groups && c.s.Watches(t.Group)
	if m.Watched && len(c.s.Consume) == 0 && len(c.s.Watch) > 0 && !watched {
		c.add(t.Pos, "", t.Metric+" needs the label of a watched group", fmt.Sprintf(`"consume.lag.max{group=%s} < 50k"`, c.s.Watch[0].Group))
		return
	}
	if m.Reads && len(c.s.Consume) == 0 && !watched {
		c.add(t.Pos, "", fmt.Sprintf("%s needs a consumer, and scenario %q has none", t.Metric, c.s.Name),
			`scenario("e2e", produce("orders"), consume("orders", group = "g"), …)`)
	}
	if m.Writes && len(c.s.Consume) > 0 && len(c.s.Processes()) == 0 {
		c.needsProcess(t.Pos, "", m)
	}
	if m.Backlog && !watched && len(c.s.Produce) > 0 && !slices.ContainsFunc(c.s.Consume, func(f Consume) bool { return f.Late }) {
		c.add(t.Pos, "", fmt.Sprintf("%s needs a backlog, but the consumers of scenario %q start before its producers", t.Metric,
			c.s.Name), `consume("orders", group = "g", start_after = "30s")`)
	}
	if t.Group != "" {
		if !m.Groups {
			c.add(t.Pos, "", fmt.Sprintf("%s is not measured per group", t.Metric), `"consume.lag.max{group=billing} < 50k"`)
		} else if len(c.s.Consume) > 0 && !watched {
			c.knownGroup(t.Pos, "", t.Group, c.s)
		}
	}
	if t.Topic != "" {
		c.topicLabel(t, m)
	}
	c.replyMetric(t.Pos, m, t.Window > 0 || t.OutsideFaults || (t.Abort && !m.CountsReplies()))
	c.shareMetric(t, m)
	c.measurable(t, m)
	c.windows(t)
	peak := c.s.RecordRate(c.s.PeakRate())
	if m.Unit == UnitRate && (t.Op == ">" && t.Value >= peak || t.Op == ">=" && t.Value > peak) && m.Name == "produce.rate" && peak > 0 {
		c.add(t.Pos, "", fmt.Sprintf("%q can never pass: the stages offer at most %s", t.Expr, FormatRate(peak)),
			fmt.Sprintf("%q", "produce.rate > "+FormatRate(peak*0.95)))
	}
	if t.During == "" {
		return
	}
	var end time.Duration
	names := make([]string, 0, len(c.s.Stages))
	if c.s.Executor != nil {
		if t.During == c.s.Executor.Kind {
			return
		}
		names = append(names, c.s.Executor.Kind)
	}
	for _, st := range c.s.Stages {
		end += st.Duration
		if st.Name == t.During {
			if end <= c.s.Warmup {
				c.add(t.Pos, "during",
					fmt.Sprintf("stage %q ends at %s, inside the warm-up of %s: nothing is measured there", st.Name,
						FormatDuration(end), FormatDuration(c.s.Warmup)), "")
			}
			return
		}
		names = append(names, st.Name)
	}
	c.report(Problem{Pos: t.Pos, Arg: "during", Wrong: t.During, Among: names,
		Message: fmt.Sprintf("scenario %q has no stage named %q; it has %s", c.s.Name, t.During, quoteList(names)),
		Example: `hold("20s", "20k/s", name = "peak") and threshold("…", during = "peak")`})
}

// topicLabel validates a threshold's topic label.
func (c *thresholdChecker) topicLabel(t *Threshold, m Metric) {
	if !m.Topics {
		c.add(t.Pos, "", fmt.Sprintf("%s is not measured per topic", t.Metric), `"produce.latency.p99{topic=orders} < 50ms"`)
		return
	}
	if c.measuresTopic(m, t.Topic) {
		return
	}
	var names []string
	for _, topic := range c.s.Topics() {
		if c.measuresTopic(m, topic.Name) {
			names = append(names, topic.Name)
		}
	}
	if len(names) == 0 { // a missing flow is reported elsewhere
		return
	}
	what := "does not produce to"
	if m.Reads {
		what = "does not consume"
	}
	c.report(Problem{Pos: t.Pos, Wrong: t.Topic, Among: names,
		Message: fmt.Sprintf("scenario %q %s topic %q, only %s", c.s.Name, what, t.Topic, quoteList(names)),
		Example: fmt.Sprintf("%q", strings.Replace(t.Expr, t.Topic, names[0], 1))})
}

// measuresTopic reports whether the scenario has a flow on the topic that counts in the metric.
func (c *thresholdChecker) measuresTopic(m Metric, topic string) bool {
	if m.Reads {
		return slices.ContainsFunc(c.s.Consume, func(f Consume) bool { return f.Topic.Name == topic })
	}
	return slices.ContainsFunc(c.s.Produce, func(p Produce) bool { return p.Topic.Name == topic })
}

// windows validates the settings of a windowed threshold.
func (c *thresholdChecker) windows(t *Threshold) {
	if t.Window == 0 && t.OfWindows == 0 {
		return
	}
	if t.Window < time.Second || !(t.OfWindows > 0 && t.OfWindows <= 1) {
		c.add(t.Pos, "window", fmt.Sprintf("%s of the %s windows: a window must last at least 1s, and more than 0%% of the windows must pass",
			FormatPercent(t.OfWindows), FormatDuration(t.Window)),
			`window = "1m", of_windows = 0.999`)
		return
	}
	length, known := c.s.Length()
	var end time.Duration
	for _, st := range c.s.Stages {
		end += st.Duration
		length = end - c.s.Warmup
		if st.Name == t.During {
			length = min(length, st.Duration)
			break
		}
	}
	if known && length > 0 && t.Window > length {
		c.add(t.Pos, "window", fmt.Sprintf("a window of %s is longer than the evaluated period of %s",
			FormatDuration(t.Window), FormatDuration(length)), fmt.Sprintf("window = %q", FormatDuration(max(length/20, time.Second))))
	}
}

func quoteList(names []string) string {
	out := ""
	for i, n := range names {
		if i == 8 {
			return out + fmt.Sprintf(" and %d more", len(names)-i)
		}
		if i > 0 {
			out += ", "
		}
		out += fmt.Sprintf("%q", n)
	}
	return out
}
