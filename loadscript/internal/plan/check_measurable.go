package plan

import (
	"fmt"
	"slices"
)

// measurable reports a threshold for which the scenario can never have a sample, so that it could only fail.
func (c *thresholdChecker) measurable(t *Threshold, m Metric) {
	if why, example := c.s.unmeasurable(t, m); why != "" {
		c.add(t.Pos, "", fmt.Sprintf("%s can never be measured: %s", m.Name, why), example)
	}
}

// unmeasurable returns why a threshold can have no sample, and an example of what works. why is empty if it can have
// one, or if another check reports the problem.
func (s *Scenario) unmeasurable(t *Threshold, m Metric) (why, example string) {
	latency := m.IsLatency()
	throughput := slices.Equal(m.Stats, rateStats)
	readers := slices.DeleteFunc(slices.Clone(s.Consume), func(f Consume) bool {
		return (t.Group != "" && f.Group != t.Group) || (t.Topic != "" && f.Topic.Name != t.Topic)
	})
	noReader := func(is func(Consume) bool) bool { return len(readers) > 0 && !slices.ContainsFunc(readers, is) }
	idle := func(st Stage) bool { return st.Name == t.During && st.From == 0 && st.To == 0 }
	searches := s.Executor != nil && s.Executor.Kind == ExecutorFindMaxRate
	switch {
	case m.Name == "e2e.latency" && slices.ContainsFunc(readers, func(f Consume) bool { return f.ByTimestamp }):
		return "", ""
	case m.Name == "e2e.latency" && len(s.Produce) == 0 && s.PeakRate() == 0 && len(readers) > 0:
		return fmt.Sprintf("%q has no producer, and the records of others count only if a consumer goes by their timestamps", s.Name),
			`consume("orders", start = "latest", latency = "timestamp")`
	case CountsDeliveries(m.Name) && (t.Window > 0 || t.During != "" || t.OutsideFaults || t.Abort || searches):
		return "it has one value for the scenario, so window, during, outside_faults, abort and find_max_rate do not apply", fmt.Sprintf("%q", t.Expr)
	case m.Name == "consume.wrong" && noReader(func(f Consume) bool { return f.ChecksContent() }):
		return "it needs a consumer with expect or schema", `consume("orders", expect = ["value.id exists"])`
	case len(s.Produce) == 0 && s.PeakRate() == 0 && (latency || (throughput && !m.Reads)):
		return fmt.Sprintf("it covers only the scenario's own records, and %q has no producer", s.Name),
			`scenario("e2e", produce("orders"), consume("orders", group = "g"), …)`
	case m.Groups && s.Watches(t.Group):
		return s.unmeasurableFromCommits(t, m)
	case m.Watched && !m.Reads:
		return "it needs the label of a watched group", `watch("billing") and "consume.lag_time.max{group=billing} < 10s"`
	case m.Backlog && t.Group != "" && noReader(func(f Consume) bool { return s.CatchesUp(&f) }):
		return fmt.Sprintf("group %q starts without a backlog", t.Group), `consume("orders", group = "g", start_after = "30s")`
	case m.Writes && len(s.Processes()) > 0 && noReader(func(f Consume) bool { return f.Process != nil }):
		return fmt.Sprintf("group %q has no process(…)", t.Group), `"e2e.latency.p99 < 1s"`
	case m.Name == "e2e.latency" && noReader(s.measuresEndToEnd):
		return `it needs a consumer without a rate, on a topic that the scenario writes or with latency = "timestamp"`, `"consume.lag.max < 50k"`
	case latency && t.During != "" && s.OwnRate() == 0 && slices.ContainsFunc(s.Stages, idle):
		return fmt.Sprintf("a record counts in the stage in which it was due, and stage %q sends none", t.During), ""
	case t.Window > 0 && slices.Equal(m.Stats, longestStats):
		return "it has no value per second, which window needs", fmt.Sprintf("%q", t.Expr)
	}
	return "", ""
}

// unmeasurableFromCommits is unmeasurable for a threshold on a watched group.
func (s *Scenario) unmeasurableFromCommits(t *Threshold, m Metric) (why, example string) {
	once := m.Name == "consume.catch_up" || m.Name == "consume.drain_time"
	switch {
	case !m.Watched || t.Topic != "":
		return fmt.Sprintf("watch(%q) sees only the group's commits; replies(…) measures the latency through an application", t.Group),
			fmt.Sprintf(`"consume.lag_time.max{group=%s} < 10s"`, t.Group)
	case once && (t.Window > 0 || t.During != "" || t.OutsideFaults || t.Abort):
		return "it has one value for the run, so window, during, outside_faults and abort do not apply", fmt.Sprintf("%q", t.Expr)
	case m.Name == "consume.rate" && (t.OutsideFaults || t.Abort):
		return "a watched group's rate is known only after its next commit, too late for outside_faults and abort", fmt.Sprintf("%q", t.Expr)
	case m.Name == "consume.drain_time" && slices.ContainsFunc(s.Watch, func(w Watch) bool { return w.Group == t.Group && w.NoDrain }):
		return "the run does not wait for a group with drain = False", fmt.Sprintf("watch(%q)", t.Group)
	}
	return "", ""
}

// measuresEndToEnd reports whether a consume flow can count in e2e.latency.
func (s *Scenario) measuresEndToEnd(f Consume) bool {
	return f.Rate == 0 && (slices.Contains(s.WrittenTopics(), f.Topic.Name) || s.IsDeadLetterTopic(f.Topic.Name))
}
