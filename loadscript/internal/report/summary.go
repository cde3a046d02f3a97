package report

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// WriteVerdict prints the end-of-run summary, fitted to w if it is a terminal. files lists the written outputs, and color
// enables ANSI colors.
func WriteVerdict(w io.Writer, r *Results, files []string, color bool) error {
	_, err := io.WriteString(w, summaryText(r, files, columns.Of(w), color))
	return err
}

// summaryText starts with the verdict and its reasons. It repeats the verdict at the end, where the terminal stops scrolling.
func summaryText(r *Results, files []string, width int, color bool) string {
	t := &textWriter{paint: paint(color), width: width}
	word := t.paint.verdict(r.Verdict.Pass, r.word()) + "  "
	t.wrap(word, strings.TrimLeft(strings.TrimPrefix(r.Verdict.Meaning, "passed"), ": "))
	for _, reason := range r.Verdict.Reasons {
		t.wrap("    - ", reason)
		t.details(r, reason)
	}
	for _, warning := range r.Verdict.Warnings {
		t.wrap(t.paint.warn("warn")+"  ", warning)
		t.details(r, warning)
	}
	for _, bottleneck := range r.Bottlenecks() {
		t.wrap(t.paint.bold("why")+"   ", bottleneck)
	}
	if r.Cluster.Exit != "" {
		t.b.WriteString(WrapLines(t.paint.bad("the embedded broker crashed: "+r.Cluster.Exit)+"\n", width))
	}
	t.blank()
	sizes := r.comparesSizes()
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		if !sizes {
			t.scenario(r, s)
			continue
		}
		t.failedChecks(r, s, s.Name+": ")
		t.warnings(r, s, s.Name+": ")
		if len(s.Targets) > 0 {
			t.targets(s, s.Name+": ")
		}
	}
	t.blank()
	if len(r.Scenarios) > 1 {
		t.overview(r)
	}
	if failed := FailedPreflight(r); failed != "" {
		t.wrap("machine  ", failed)
	}
	if advice := r.SeedAdvice(); advice != "" {
		t.wrap("seed     ", advice)
	}
	for _, f := range files {
		t.b.WriteString(f + "\n") // not wrapped, so that the path can be copied
	}
	t.blank()
	last := fmt.Sprintf("exit code %d: %s", r.Verdict.ExitCode, r.tally())
	if targets := r.targetTally(); targets != "" {
		last += "; " + targets
	}
	t.wrap(word, last)
	if sizes {
		t.wrap("", t.paint.bold(r.supportedSize()))
	}
	return t.b.String()
}

// SeedAdvice says how to send the run's records again, or returns "" if the run drew no seed.
func (r *Results) SeedAdvice() string {
	for i := range r.Scenarios {
		if s := &r.Scenarios[i].Config; s.RunSeed != 0 && !s.SeedGiven && len(s.Produce) > 0 {
			return fmt.Sprintf("--seed %d repeats this run's records", s.RunSeed)
		}
	}
	return ""
}

// FailedPreflight describes the failed preflight checks, or returns "" if all passed.
func FailedPreflight(r *Results) string {
	var not []string
	for _, c := range r.Preflight {
		if !c.Passed {
			not = append(not, fmt.Sprintf("%s %s (required %s)", c.Condition, c.Current, c.Required))
		}
	}
	if len(not) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d preflight checks failed: %s", len(not), len(r.Preflight), strings.Join(not, "; "))
}

// shownFlows is how many flows the terminal lists: a scenario may have thousands.
const shownFlows = 20

// scenario prints one scenario.
func (t *textWriter) scenario(r *Results, s *Scenario) {
	defer t.blank()
	t.wrap("", t.paint.bold("scenario "+s.Name))
	for _, f := range s.Flows[:min(len(s.Flows), shownFlows)] {
		kind, settings, _ := strings.Cut(f, " ")
		t.wrap("  "+kind+" ", t.paint.dim(settings))
	}
	if more := len(s.Flows) - shownFlows; more > 0 {
		t.wrap("  ", t.paint.dim(fmt.Sprintf("… and %s more flows", humanize.Count(int64(more)))))
	}
	if !s.Ran {
		t.wrap("  ", t.paint.bad("did not run: "+s.Error))
		return
	}
	t.blank()
	if s.Partial {
		t.wrap("  ", t.paint.bad("PARTIAL RESULTS: the scenario did not finish, and its records were not verified"))
	}
	switch {
	case s.Validity.Valid:
	case plan.ExitCode(s.ExitCode) == plan.ExitPass && s.Warns(Slow):
		t.wrap("  ", t.paint.warn("The latencies and rates below do not reflect the planned load."))
	default:
		t.wrap("  ", t.paint.bad("INVALID MEASUREMENT: the numbers below do not reflect the planned load"))
	}
	t.failedChecks(r, s, "")
	t.blank()
	t.recoveries(s)
	t.probes(s)
	t.totals(s)
	if !s.consumerOnly() || s.Config.MeasuresByTimestamp() {
		t.latencies(s)
	}
	t.targets(s, "")
	if !s.consumerOnly() {
		t.stages(s)
		t.parts(topicTable(s))
	}
	t.parts(consumerTable(s))
	t.breakdown(s)
	t.warnings(r, s, "")
	t.passedChecks(s)
}

// outcome describes how many records were acknowledged and, for acks=0, how many were found in the log.
func (s *Scenario) outcome() string {
	n := &s.Totals
	if n.Unconfirmed == 0 {
		return humanize.Count(n.Acked) + " acknowledged"
	}
	var there int64
	for i := range s.Ledger {
		there += s.Ledger[i].UnknownSeen
	}
	sent := fmt.Sprintf("%s sent with acks=0, %s found in the log", humanize.Count(n.Unconfirmed), humanize.Count(there))
	if n.Acked > n.Unconfirmed {
		return humanize.Count(n.Acked-n.Unconfirmed) + " acknowledged, " + sent
	}
	return sent
}

// processes reports whether the scenario has a process(…) flow.
func (s *Scenario) processes() bool { return len(s.Config.Processes()) > 0 }

// consumerOnly reports whether the scenario had consumers and no producers.
func (s *Scenario) consumerOnly() bool {
	return len(s.Config.Produce) == 0 && len(s.Config.Consume)+len(s.Config.Watch) > 0 && s.Totals.Handed == 0
}

// probeRecordsNote explains why a topic holds more records than the load sent.
const probeRecordsNote = "written before the load to check each partition; in no other count"

func (t *textWriter) totals(s *Scenario) {
	n := &s.Totals
	list := columns.Table{Indent: "  ", Right: []int{1}}
	if !s.consumerOnly() {
		list.Add("offered", FormatRate(n.OfferedRate), humanize.Count(n.Offered)+" records")
		list.Add("achieved", FormatRate(n.AckedRate), s.outcome()+", "+humanize.ShortBytes(n.Bytes)+" of values")
	}
	if e := n.Entities; e.Started > 0 {
		list.Add("entities", humanize.Count(e.Started), e.summary())
	}
	if len(s.Config.Consume) > 0 {
		list.Add("consumed", FormatRate(n.ConsumeRate),
			fmt.Sprintf("%s delivered, lag at most %s", humanize.Count(n.Delivered), humanize.Count(s.peakLag())))
	}
	if s.processes() {
		list.Add("processed", FormatRate(n.ProcessRate), humanize.Count(n.Processed)+" committed")
	}
	list.Rows = append(list.Rows, shareRows(s)...)
	if r := s.Replies; r != nil {
		list.Add("answered", humanize.Count(r.Answered), r.summary(s.checksReplies()))
	}
	measured := n.afterWarmup()
	if !s.consumerOnly() {
		list.Add("errors", plan.FormatPercent(measured.ErrorsRate), withWarmup(measured.errorKinds(), n.Warmup.Failed+n.Warmup.Unknown))
	}
	if n.Dropped > 0 {
		why := "backpressure delayed them too long"
		if n.Pressed == 0 && s.Validity.GeneratorLimit != "" {
			why = "loadscript fell too far behind"
		}
		list.Add("dropped", humanize.Count(measured.Dropped), withWarmup("never sent, because "+why, n.Warmup.Dropped))
	}
	switch took := humanize.Latency(s.Drain.TookNs); {
	case s.Partial:
	case !s.Drain.Converged:
		list.Add("drain", took, "after the load, the clients had not caught up: "+s.Drain.Detail)
	case s.Drain.TookNs >= int64(time.Second):
		list.Add("drain", took, "for the clients to catch up after the load")
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
	list.Rows = nil
	for _, c := range wireCards(s) {
		list.Add(strings.ToLower(c.Name), c.Value, c.Note)
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
}

// errorKinds describes the produce errors, or returns "" if there were none.
func (n *Totals) errorKinds() string {
	var kinds []string
	if n.Failed > 0 {
		kinds = append(kinds, humanize.Count(n.Failed)+" failed")
	}
	if n.Unknown > 0 {
		kinds = append(kinds, humanize.Count(n.Unknown)+" unacknowledged, but possibly written")
	}
	return strings.Join(kinds, "; ")
}

// quantileColumns are the columns of latency tables.
var quantileColumns = []struct {
	name string
	q    float64
	of   func(*Latency) int64
}{
	{"p50", .5, func(l *Latency) int64 { return l.P50Ns }},
	{"p90", .9, func(l *Latency) int64 { return l.P90Ns }},
	{"p95", .95, func(l *Latency) int64 { return l.P95Ns }},
	{"p99", .99, func(l *Latency) int64 { return l.P99Ns }},
	{"p99.9", .999, func(l *Latency) int64 { return l.P999Ns }},
	{"max", 1, func(l *Latency) int64 { return l.MaxNs }},
}

// The indexes in quantileColumns of the percentiles that cards and short tables show.
const (
	columnP50 = 0
	columnP99 = 3
	columnMax = 5
)

// cell is a latency, or a dash where there are too few samples for that quantile (R3).
func (l *Latency) cell(i int) string {
	if l.Count == 0 || !hist.Enough(l.Count, quantileColumns[i].q) {
		return "-"
	}
	return l.quantile(i)
}

// quantile formats the latency of a column, as a lower bound if it was clamped.
func (l *Latency) quantile(i int) string {
	c := quantileColumns[i]
	if hist.ClampedAt(l.Count, l.Clamped, c.q) {
		return "≥ " + humanize.Latency(c.of(l))
	}
	return humanize.Latency(c.of(l))
}

func quantileRow(name string, l *Latency) []string {
	row := []string{name}
	for i := range quantileColumns {
		row = append(row, l.cell(i))
	}
	return row
}

func (t *textWriter) latencies(s *Scenario) {
	head := []string{"latency"}
	for _, c := range quantileColumns {
		head = append(head, c.name)
	}
	rows := [][]string{head}
	for _, m := range s.latencyMetrics() {
		// These two divide produce.latency for a diagnosis, which the report has room for.
		if diagnostic := m.Name == "produce.service_time" || m.Name == "produce.delay"; !diagnostic || s.Fails(m.Name) {
			rows = append(rows, quantileRow(m.Name, &m.Whole))
		}
	}
	t.table(rows, "p90")
}

// stages prints the stage table. A single stage would only repeat the totals.
func (t *textWriter) stages(s *Scenario) {
	if len(s.Stages) < 2 {
		return
	}
	farName, far := s.farLatency()
	rows := [][]string{{"stage", "length", "offered", "achieved", "p50", "p99", "max", farName + " p99", "errors"}}
	produce := s.metric("produce.latency")
	for i, st := range s.Stages {
		row := []string{st.Name, plan.FormatDuration(st.length()),
			s.stageRate(&st, st.OfferedRate), s.stageRate(&st, st.AckedRate)}
		none := &Latency{}
		p, e := none, none
		if produce != nil {
			p = produce.stage(i)
		}
		if far != nil {
			e = far.stage(i)
		}
		rows = append(rows, append(row, p.cell(columnP50), p.cell(columnP99), p.cell(columnMax), e.cell(columnP99), humanize.Count(st.Errors)))
	}
	if !slices.ContainsFunc(s.Stages, func(st Stage) bool { return st.Errors > 0 }) {
		rows = withoutColumn(rows, "errors")
	}
	t.table(rows, "length", "max", "p50")
}

// farLatency returns the latency that stage tables show next to the produce latency, or nil, and its short name.
func (s *Scenario) farLatency() (name string, m *Metric) {
	if s.Replies != nil {
		return "reply", s.metric("reply.latency")
	}
	return "e2e", s.metric("e2e.latency")
}

// metric finds a metric by name; nil when the scenario has none of that name.
func (s *Scenario) metric(name string) *Metric {
	for i := range s.Metrics {
		if s.Metrics[i].Name == name {
			return &s.Metrics[i]
		}
	}
	return nil
}

// recoveries prints the longest time without writes, and then each fault with its recovery.
func (t *textWriter) recoveries(s *Scenario) {
	if len(s.Recoveries) == 0 {
		return
	}
	// Added network latency delays writes rather than stopping them.
	outage := !s.consumerOnly() && !s.aboutDistance()
	if outage {
		t.wrap("  ", t.paint.bold("longest time without writes to a partition: "+formatUnavailable(s.longestUnavailable())))
		t.blank()
	}
	rows := [][]string{{s.disruption(), "at", "duration", "without writes", "recovery"}}
	var notes []string
	for i, r := range recoveries(s) {
		if _, known := s.Recoveries[i].Took(); !known {
			if note := "unknown: " + strings.TrimPrefix(r.Recovery, "unknown: "); !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
			r.Recovery = "unknown"
		}
		rows = append(rows, []string{s.Recoveries[i].shortName(), r.At, r.Lasted, r.Unavailable, r.Recovery})
	}
	if !outage {
		rows = withoutColumn(rows, "without writes")
	}
	if s.aboutDistance() {
		rows, notes = withoutColumn(rows, "recovery"), nil
	}
	t.table(rows, "duration")
	for _, note := range notes {
		t.wrap("  ", note)
	}
	t.blank()
}

var (
	brokerAddress = regexp.MustCompile(` \(\S+:\d+\)`)
	producerFlow  = regexp.MustCompile(`client\(produce:([^)]+)\)`)
	groupFlow     = regexp.MustCompile(`client\(consume:[^:)]+:([^)]+)\)`)
	brokerRole    = regexp.MustCompile(`\b(leader|follower|coordinator)\([^)]*\)`)
	parentheses   = strings.NewReplacer("(", " ", ")", "")
)

// shortName names the fault, and its target unless the fault's name already does. It leaves the brokers' addresses,
// and the partition or group that selected a broker, to the HTML report.
func (r *Recovery) shortName() string {
	name := groupFlow.ReplaceAllString(producerFlow.ReplaceAllString(r.Fault, "producers($1)"), "group($1)")
	target := brokerAddress.ReplaceAllString(r.Target, "")
	if target == "" || strings.Contains(parentheses.Replace(r.Fault)+" ", target+" ") {
		return name
	}
	return strings.ReplaceAll(brokerRole.ReplaceAllString(name, "$1"), "()", "") + ", " + target
}

// maxRate formats the result of find_max_rate.
func (s *Scenario) maxRate() string {
	if s.MaxRateCaveat != "" {
		return "at least " + FormatRate(s.MaxRate)
	}
	return FormatRate(s.MaxRate)
}

// undivertedRate formats MaxRateUndiverted, which must be set.
func (s *Scenario) undivertedRate() string {
	if *s.MaxRateUndiverted == 0 {
		return "none"
	}
	return FormatRate(*s.MaxRateUndiverted)
}

// detail returns Detail, or a general explanation for a weak trend in results that have none.
func (t *Trend) detail() string {
	if t.Weak && t.Detail == "" {
		return "run too short for a reliable trend"
	}
	return t.Detail
}

// probes prints the rates that find_max_rate probed.
func (t *textWriter) probes(s *Scenario) {
	if s.MaxRate > 0 {
		line := "highest passing rate: " + s.maxRate()
		if s.MaxRateCaveat != "" {
			line += " (" + s.MaxRateCaveat + ")"
		}
		t.wrap("  ", t.paint.bold(line))
	}
	if s.MaxRateUndiverted != nil {
		t.wrap("  ", t.paint.bold("highest rate without diverted replies: "+s.undivertedRate())+" (of the rates tried)")
	}
	list := columns.Table{Indent: "  ", Right: []int{1}}
	for _, p := range s.Probes {
		list.Add(t.mark(p.Pass), FormatRate(p.Rate), p.Detail)
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
}

// WriteBrief prints one line per scenario for one of several repeated runs; dir is its results directory.
func WriteBrief(w io.Writer, r *Results, dir string, color bool) error {
	p := paint(color)
	mark := p.good("PASS")
	if !r.Verdict.Pass {
		mark = p.bad(fmt.Sprintf("FAIL %d", r.Verdict.ExitCode))
	} else if slices.ContainsFunc(r.Scenarios, func(s Scenario) bool { return len(s.ApplicationWarnings()) > 0 }) {
		mark += " with warnings"
	}
	var b strings.Builder
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		fmt.Fprintf(&b, "\n  %s: ", s.Name)
		if !s.Ran {
			fmt.Fprintf(&b, "did not run: %s", s.Error)
			continue
		}
		fmt.Fprintf(&b, "%s of %s", FormatRate(s.Totals.AckedRate), FormatRate(s.Totals.OfferedRate))
		if m := s.metric("produce.latency"); m != nil {
			fmt.Fprintf(&b, ", p50 %s, p99 %s", m.Whole.cell(columnP50), m.Whole.cell(columnP99))
		}
	}
	for _, reason := range r.Verdict.Reasons {
		fmt.Fprintf(&b, "\n  %s", reason)
	}
	for _, warning := range r.Verdict.Warnings {
		fmt.Fprintf(&b, "\n  warning: %s", warning)
	}
	if targets := r.targetTally(); targets != "" {
		fmt.Fprintf(&b, "\n  %s", targets)
	}
	for _, bottleneck := range r.Bottlenecks() {
		fmt.Fprintf(&b, "\n  %s", bottleneck)
	}
	if advice := r.SeedAdvice(); advice != "" {
		fmt.Fprintf(&b, "\n  %s", advice)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, mark+"  "+dir+WrapLines(b.String(), columns.Of(w)))
	return err
}
