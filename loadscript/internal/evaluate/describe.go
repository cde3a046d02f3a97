package evaluate

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Describe returns a scenario's report with the fields that are known before the first record. topics may be nil.
func Describe(c *workload.Schedule, topics []Topic) report.Scenario {
	r := report.Scenario{
		Name: c.Plan.Name, Seed: c.Plan.RepeatingSeed(), WarmupNs: int64(c.Plan.Warmup), Config: config(c.Script, topics),
		// Lists in results.json are empty rather than null.
		Flows: []string{}, Stages: []report.Stage{}, Metrics: []report.Metric{}, Ledger: []ledger.Verdict{},
		Invariants: []report.Invariant{},
		Thresholds: []report.Threshold{}, Series: []report.Second{}, Curves: []report.Curve{},
		Validity: report.Validity{Findings: []report.Finding{}},
	}
	for i, f := range c.Plan.Produce {
		line := fmt.Sprintf("produce %s: %s, %s, keys %s, acks=%s, idempotent=%t, compression %s, linger %s",
			f.Topic.Name, producersText(f), valueText(f.Value), keyText(f.Key), f.Acks,
			f.Idempotent, f.Compression, plan.FormatDuration(f.Linger))
		if len(f.Headers) > 0 {
			line += ", " + text.Plural(len(f.Headers), "header")
		}
		if t := f.Transaction; t != nil {
			line += fmt.Sprintf(", transactions of %s, %s of them aborted", text.Plural(t.Records, "record"), plan.FormatPercent(t.Abort))
		}
		r.Flows = append(r.Flows, line+f.ClientSettings()+c.Plan.DescribeStep(i))
	}
	for _, f := range c.Plan.Consume {
		if f.Process != nil {
			r.Flows = append(r.Flows, processText(&f))
			continue
		}
		if f.Share != nil {
			r.Flows = append(r.Flows, "consume "+f.DescribeShare())
			continue
		}
		reader := "direct reader"
		if f.Group != "" {
			reader = fmt.Sprintf("group %s, %s", f.Group, text.Plural(max(f.Members, 1), "member"))
		}
		line := fmt.Sprintf("consume %s: %s, from %s, %s", f.Topic.Name, reader, f.Start, f.Isolation) + f.DescribeInspection()
		if f.ThinkTime > 0 {
			line += ", think time " + plan.FormatDuration(f.ThinkTime)
		}
		if f.Rate > 0 {
			line += ", at most " + plan.FormatRate(f.Rate)
		}
		switch f.Commit.Kind {
		case "every":
			line += ", commits every " + plan.FormatDuration(f.Commit.Every)
		case "poll":
			line += ", commits after each poll"
		case "none":
			line += ", never commits"
		}
		if f.Protocol == "consumer" {
			line += ", protocol KIP-848"
		}
		r.Flows = append(r.Flows, line+f.ClientSettings())
	}
	for _, f := range c.Plan.AllReplies() {
		r.Flows = append(r.Flows, "replies "+f.Describe())
	}
	var at time.Duration
	for _, st := range c.Plan.Stages {
		r.Stages = append(r.Stages, report.Stage{Name: st.Name, StartNs: int64(at), EndNs: int64(at + st.Duration),
			From: st.From, To: st.To})
		at += st.Duration
	}
	for _, w := range c.Plan.Watch {
		r.Flows = append(r.Flows, "watch "+w.Describe(c.Plan.Drain))
	}
	return r
}

// config returns the scenario as the script defined it, with the actual settings of its topics.
func config(script *plan.Scenario, topics []Topic) plan.Scenario {
	byName := map[string]*Topic{}
	for i := range topics {
		byName[topics[i].Name] = &topics[i]
	}
	c := *script
	c.Produce, c.Consume = slices.Clone(c.Produce), slices.Clone(c.Consume)
	for i := range c.Produce {
		c.Produce[i].Topic = actualTopic(c.Produce[i].Topic, byName[c.Produce[i].Topic.Name])
	}
	for i := range c.Consume {
		c.Consume[i].Topic = actualTopic(c.Consume[i].Topic, byName[c.Consume[i].Topic.Name])
	}
	return c
}

// producersText describes a flow's producers, with their rate if the flow has its own.
func producersText(f plan.Produce) string {
	line := text.Plural(max(f.Producers, 1), "producer")
	if f.Rate > 0 {
		line += " at " + plan.FormatRate(f.Rate)
	}
	return line
}

func valueText(v plan.Value) string {
	if v.IsNull() {
		return "tombstones"
	}
	size := plan.FormatSize(math.Round(v.MeanSize())) + " values"
	if v.Sizes != nil && v.Sizes.Kind != "fixed" {
		size += " on average (" + v.Sizes.Kind + ")"
	}
	switch v.Kind {
	case "", "bytes":
		return size
	case "pool", "captured":
		return "values from " + v.Path
	case "encoded":
		return "values encoded with " + v.Path
	}
	return v.Kind + " of " + size
}

func keyText(k plan.Key) string {
	switch k.Kind {
	case "", "none":
		return "none"
	case "captured":
		return "as captured"
	case "zipf":
		return fmt.Sprintf("zipf(%d, s=%v)", k.N, k.S)
	case "file":
		return "from " + k.Path
	case "generated":
		if k.Value.Key != nil {
			return keyText(*k.Value.Key)
		}
		if k.Value.Path != "" {
			return "from " + k.Value.Path
		}
		return "from gen." + k.Value.Kind
	case "field":
		return k.Path + " of the value"
	case "hot":
		return fmt.Sprintf("hot(%d, %v%% get %v%%)", k.N, k.Hot*100, k.Share*100)
	default:
		return fmt.Sprintf("%s(%d)", k.Kind, k.N)
	}
}

// actualTopic returns t with the partition count, replication factor and settings that it has on the cluster.
func actualTopic(t plan.Topic, f *Topic) plan.Topic {
	if f == nil || f.Created {
		return t
	}
	t.Partitions, t.Replication = len(f.Stalls), f.Replication
	t.Config = append([]plan.Config(nil), t.Config...)
	for i, c := range t.Config {
		if have, known := f.Settings[c.Name]; known {
			t.Config[i].Value = have
		}
	}
	return t
}

// processText describes a processing flow for the report.
func processText(f *plan.Consume) string {
	line := fmt.Sprintf("process %s: group %s, %s, writes to %s, commits every %s", f.Topic.Name, f.Group,
		text.Plural(max(f.Members, 1), "member"), f.Process.To.Name, plan.FormatDuration(f.Commit.Every))
	if t := f.Process.Transaction; t != nil {
		line += fmt.Sprintf(" or %s, %s of the transactions aborted", text.Plural(t.Records, "record"), plan.FormatPercent(t.Abort))
	}
	return line
}

// ModelNotes explains what the latencies mean where that is not obvious.
func ModelNotes(c *workload.Schedule) (notes []string) {
	if slices.ContainsFunc(c.Plan.Produce, func(f plan.Produce) bool { return f.Transaction != nil }) {
		notes = append(notes, "a transactional record counts as acknowledged when its transaction commits, and its latency includes that wait")
	}
	if c.Closed() {
		notes = append(notes, fmt.Sprintf(
			"%s is a closed model: each record waits for a response, so latency counts from the actual send and a slow broker slows the load down",
			c.Plan.Executor.Kind))
	}
	return notes
}
