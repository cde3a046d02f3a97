package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

// Short human-readable descriptions of the parts of a plan.

func (st Stage) describeRate() string {
	switch {
	case st.Kind == "wave":
		return fmt.Sprintf("%s +- %s every %s", FormatRate(st.From), FormatRate(st.Amplitude), FormatDuration(st.Period))
	case st.From != st.To:
		return FormatRate(st.From) + " -> " + FormatRate(st.To)
	}
	return FormatRate(st.From)
}

func (f *Fault) describe() string {
	var words []string
	for _, t := range f.Targets {
		words = append(words, t.describe())
	}
	for _, t := range f.To {
		words = append(words, "to "+t.describe())
	}
	for i := range f.Choices {
		words = append(words, f.Choices[i].Kind)
	}
	if f.Scope() == OnChoices {
		return f.Kind + ": " + strings.Join(words, ", ")
	}
	if params := faultKinds[f.Kind].params; params != nil {
		words = append(words, params(f)...)
	}
	return strings.TrimSpace(f.Kind + " " + strings.Join(words, ", "))
}

func (t Target) describe() string {
	switch t.Kind {
	case "leader", "follower":
		return fmt.Sprintf("%s of %s/%d", t.Kind, t.Topic, t.Partition)
	case "coordinator":
		return "coordinator of " + t.Group
	case "broker":
		return fmt.Sprintf("broker %d", t.ID)
	case "brokers":
		return "all brokers"
	case "random":
		return "a random broker"
	case "rolling":
		return "each broker in sequence"
	case "client":
		return "client " + t.Flow
	}
	return t.Kind
}

// criteria returns one line per threshold, trend and target.
func (s *Scenario) criteria() []string {
	var lines []string
	for _, t := range s.SLO() {
		lines = append(lines, t.Expr+", at each probed rate")
	}
	for _, t := range s.Thresholds {
		line := t.Expr
		if t.During != "" {
			line += ", during stage " + t.During
		}
		if t.Window > 0 {
			line += fmt.Sprintf(", in %s of the %s windows", FormatPercent(t.OfWindows), FormatDuration(t.Window))
		}
		if t.OutsideFaults {
			line += ", outside faults"
		}
		if t.Abort {
			line += ", aborts the run on failure"
		}
		lines = append(lines, line)
	}
	for _, t := range s.Trends {
		line := t.Expr
		if t.Optional {
			line += ", only a warning if the run is too short"
		}
		lines = append(lines, line)
	}
	for _, t := range s.Targets {
		line := t.Expr
		if t.During != "" {
			line += ", during stage " + t.During
		}
		lines = append(lines, line+", a target that is only reported")
	}
	return lines
}

func metricStat(metric, stat string) string {
	if stat == "" {
		return metric
	}
	return metric + "." + stat
}

func describeVerify(v []Invariant) string {
	if len(v) == 0 {
		return "nothing"
	}
	words := make([]string, len(v))
	for i, inv := range v {
		words[i] = string(inv)
	}
	return strings.Join(words, ", ")
}

func (p Produce) describe() string {
	s := fmt.Sprintf("%s: %s of %s", p.Topic.Name, text.Plural(p.Producers, "producer"), p.Value.describe())
	if p.Rate > 0 {
		s += ", " + FormatRate(p.Rate) + " (own rate)"
	}
	if r := p.Replay; r != nil {
		s += r.describe()
	} else if p.Weight > 0 {
		s += fmt.Sprintf(", weight %g", p.Weight)
	}
	s += fmt.Sprintf(", keys %s, acks=%s", p.Key.describe(), p.Acks)
	if p.Idempotent {
		s += ", idempotent"
	}
	if p.Compression != "none" {
		s += ", " + p.Compression
	}
	if p.Linger > 0 {
		s += ", linger " + FormatDuration(p.Linger)
	}
	if len(p.Headers) > 0 {
		s += ", " + text.Plural(len(p.Headers), "header")
	}
	if t := p.Transaction; t != nil {
		s += fmt.Sprintf(", transactions of %s", text.Plural(t.Records, "record"))
		if t.Abort > 0 {
			s += fmt.Sprintf(" (%s aborted)", FormatPercent(t.Abort))
		}
	}
	return s + p.ClientSettings()
}

func (k Key) describe() string {
	switch k.Kind {
	case "none", "captured":
		return k.Kind
	case "sequential":
		if k.N == 0 {
			return "sequential()"
		}
		return fmt.Sprintf("sequential(%s)", humanize.Count(int64(k.N)))
	case "zipf":
		return fmt.Sprintf("zipf(%s, s=%v)", humanize.Count(int64(k.N)), k.S)
	case "hot":
		return fmt.Sprintf("hot(%s, %s take %s)", humanize.Count(int64(k.N)), FormatPercent(k.Hot), FormatPercent(k.Share))
	case "generated":
		return k.Value.describe()
	case "field":
		return fmt.Sprintf("field(%s)", k.Path)
	case "file":
		return fmt.Sprintf("file(%s, %s)", k.Path, text.Plural(k.N, "key"))
	default:
		return fmt.Sprintf("%s(%s)", k.Kind, humanize.Count(int64(k.N)))
	}
}

// Describe returns a line about the flow, for the plan and the report. drain is the scenario's.
func (w Watch) Describe(drain time.Duration) string {
	words := append([]string{"group " + w.Group}, wordIf(w.Topic != "", "topic "+w.Topic)...)
	return strings.Join(append(words, wordIf(!w.NoDrain, "up to "+FormatDuration(drain)+" to drain")...), ", ")
}

// DescribeInspection lists what the flow measures and checks in its records. Each item begins with a comma.
func (c Consume) DescribeInspection() (s string) {
	if c.ByTimestamp {
		s += ", latency from record timestamps"
	}
	if c.Schema != nil {
		s += ", values in " + cmp.Or(c.Schema.Message, c.Schema.Kind)
	}
	return s + describeConditions("expecting", c.Expect)
}

func (c Consume) describe() string {
	s := fmt.Sprintf("%s: one consumer of all partitions, no group", c.Topic.Name)
	if c.Group != "" {
		s = fmt.Sprintf("%s: group %s, %s", c.Topic.Name, c.Group, text.Plural(c.Members, "member"))
	}
	if p := c.Process; p != nil {
		return s + ", " + p.describe(c.Commit)
	}
	if c.Isolation == "read_committed" {
		s += ", read_committed"
	}
	if c.ThinkTime > 0 {
		s += ", think time " + FormatDuration(c.ThinkTime) + " per record"
	}
	if c.Rate > 0 {
		s += ", at most " + FormatRate(c.Rate)
	}
	if c.Late {
		s += ", starts after " + FormatDuration(c.StartAfter)
	}
	s += c.DescribeInspection()
	switch c.Commit.Kind {
	case "every":
		s += ", commits every " + FormatDuration(c.Commit.Every)
	case "poll":
		s += ", commits after each poll"
	case "none":
		s += ", no offset commits"
	}
	if c.Protocol == "consumer" {
		s += ", KIP-848 protocol"
	}
	return s + c.ClientSettings()
}

// needs returns the plan's requirements beyond topics and connections.
func (p *Plan) needs() []string {
	var started int
	var transactions, groups bool
	var process, link, broker []string
	add := func(list *[]string, kind string) {
		if !slices.Contains(*list, kind) {
			*list = append(*list, kind)
		}
	}
	var fault func(f *Fault)
	fault = func(f *Fault) {
		switch f.Scope() {
		case OnProcess, OnData:
			add(&process, f.Kind)
		case OnLink:
			add(&link, f.Kind)
		case OnFailpoint:
			add(&broker, f.Kind)
		}
		for i := range f.Choices {
			fault(&f.Choices[i])
		}
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if s.Cluster != nil {
			started = max(started, s.Cluster.Brokers)
		}
		for _, f := range s.Produce {
			transactions = transactions || f.Transaction != nil
		}
		for _, f := range s.Consume {
			groups = groups || f.Protocol == "consumer"
			transactions = transactions || f.Process != nil
		}
		for j := range s.Faults {
			fault(&s.Faults[j])
		}
	}
	var needs []string
	if started > 0 {
		needs = append(needs, text.Plural(started, "broker")+" started by the run on this machine")
	}
	if transactions {
		needs = append(needs, "transactions")
	}
	if slices.ContainsFunc(p.Scenarios, func(s Scenario) bool { return len(s.ShareConsumers()) > 0 }) {
		needs = append(needs, "share groups (KIP-932)")
	}
	if groups {
		needs = append(needs, "the consumer group protocol of KIP-848")
	}
	for _, n := range []struct {
		what  string
		kinds []string
	}{{"control of the brokers' processes", process}, {"a proxy in front of the brokers", link},
		{"a StreamBus broker that the run starts, with failpoints", broker}} {
		if len(n.kinds) > 0 {
			needs = append(needs, fmt.Sprintf("%s, for %s", n.what, strings.Join(n.kinds, ", ")))
		}
	}
	return needs
}

func (t Topic) configText() string {
	var words []string
	if t.MinInsync > 0 {
		words = append(words, fmt.Sprintf("min.insync.replicas=%d", t.MinInsync))
	}
	for _, kv := range t.Config {
		words = append(words, kv.Name+"="+kv.Value)
	}
	if len(words) == 0 {
		return "-"
	}
	return strings.Join(words, " ")
}
