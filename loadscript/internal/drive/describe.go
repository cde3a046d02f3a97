package drive

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Describe returns a scenario's report with the fields that are known before the first record. topics may be nil.
func Describe(c *Schedule, topics map[string]*topicState) report.Scenario {
	r := report.Scenario{
		Name: c.Plan.Name, Seed: c.Plan.Seed, WarmupNs: int64(c.Plan.Warmup), Config: config(c.Script, topics),
		// Lists in results.json are empty rather than null.
		Flows: []string{}, Stages: []report.Stage{}, Metrics: []report.Metric{}, Ledger: []ledger.Verdict{}, Invariants: []report.Invariant{},
		Thresholds: []report.Threshold{}, Series: []report.Second{}, Curves: []report.Curve{}, Validity: report.Validity{Findings: []report.Finding{}},
	}
	for _, f := range c.Plan.Produce {
		text := fmt.Sprintf("produce %s: %s, %s, keys %s, acks=%s, idempotent=%t, compression %s, linger %s",
			f.Topic.Name, producersText(f), valueText(f.Value), keyText(f.Key), f.Acks,
			f.Idempotent, f.Compression, plan.FormatDuration(f.Linger))
		if len(f.Headers) > 0 {
			text += ", " + plural(len(f.Headers), "header")
		}
		if t := f.Transaction; t != nil {
			text += fmt.Sprintf(", transactions of %s, %s of them aborted", plural(t.Records, "record"), plan.FormatPercent(t.Abort))
		}
		r.Flows = append(r.Flows, text)
	}
	for _, f := range c.Plan.Consume {
		if f.Process != nil {
			r.Flows = append(r.Flows, processText(&f))
			continue
		}
		reader := "direct reader"
		if f.Group != "" {
			reader = fmt.Sprintf("group %s, %s", f.Group, plural(max(f.Members, 1), "member"))
		}
		text := fmt.Sprintf("consume %s: %s, from %s, %s", f.Topic.Name, reader, f.Start, f.Isolation)
		if f.ThinkTime > 0 {
			text += ", think time " + plan.FormatDuration(f.ThinkTime)
		}
		if f.Rate > 0 {
			text += ", at most " + plan.FormatRate(f.Rate)
		}
		switch f.Commit.Kind {
		case "every":
			text += ", commits every " + plan.FormatDuration(f.Commit.Every)
		case "poll":
			text += ", commits after each poll"
		case "none":
			text += ", never commits"
		}
		if f.Protocol == "consumer" {
			text += ", protocol KIP-848"
		}
		r.Flows = append(r.Flows, text)
	}
	var at time.Duration
	for _, st := range c.Plan.Stages {
		r.Stages = append(r.Stages, report.Stage{Name: st.Name, StartNs: int64(at), EndNs: int64(at + st.Duration), From: st.From, To: st.To})
		at += st.Duration
	}
	for _, w := range c.Plan.Watch {
		text := "watch group " + w.Group
		if w.Topic != "" {
			text += " in topic " + w.Topic
		}
		r.Flows = append(r.Flows, text)
	}
	return r
}

// config returns the scenario as the script defined it, with the actual settings of its topics.
func config(script *plan.Scenario, topics map[string]*topicState) plan.Scenario {
	c := *script
	c.Produce, c.Consume = slices.Clone(c.Produce), slices.Clone(c.Consume)
	for i := range c.Produce {
		c.Produce[i].Topic = actualTopic(c.Produce[i].Topic, topics[c.Produce[i].Topic.Name])
	}
	for i := range c.Consume {
		c.Consume[i].Topic = actualTopic(c.Consume[i].Topic, topics[c.Consume[i].Topic.Name])
	}
	return c
}

// producersText describes a flow's producers, with their rate if the flow has its own.
func producersText(f plan.Produce) string {
	text := plural(max(f.Producers, 1), "producer")
	if f.Rate > 0 {
		text += " at " + plan.FormatRate(f.Rate)
	}
	return text
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func valueText(v plan.Value) string {
	size := plan.FormatSize(math.Round(v.MeanSize())) + " values"
	if v.Sizes != nil && v.Sizes.Kind != "fixed" {
		size += " on average (" + v.Sizes.Kind + ")"
	}
	switch v.Kind {
	case "", "bytes":
		return size
	case "pool":
		return "values from " + v.Path
	}
	return v.Kind + " of " + size
}

func keyText(k plan.Key) string {
	switch k.Kind {
	case "", "none":
		return "none"
	case "zipf":
		return fmt.Sprintf("zipf(%d, s=%v)", k.N, k.S)
	case "file":
		return "from " + k.Path
	case "field":
		return k.Path + " of the value"
	case "hot":
		return fmt.Sprintf("hot(%d, %v%% get %v%%)", k.N, k.Hot*100, k.Share*100)
	default:
		return fmt.Sprintf("%s(%d)", k.Kind, k.N)
	}
}
