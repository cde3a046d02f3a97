package output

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
	"github.com/streambus/streambus/loadscript/internal/report"
)

// WriteVerdict prints the end-of-run summary, fitted to w if it is a terminal. files lists the written outputs, and color
// enables ANSI colors.
func WriteVerdict(w io.Writer, r *report.Results, files []string, color bool) error {
	_, err := io.WriteString(w, summaryText(r, files, columns.Of(w), color))
	return err
}

// summaryText starts with the verdict and its reasons. It repeats the verdict at the end, where the terminal stops scrolling.
func summaryText(r *report.Results, files []string, width int, color bool) string {
	t := &textWriter{paint: paint(color), width: width}
	word := t.paint.verdict(r.Verdict.Pass, word(r)) + "  "
	t.wrap(word, strings.TrimLeft(strings.TrimPrefix(r.Verdict.Meaning, "passed"), ": "))
	stated := checksByLine(r)
	for _, reason := range r.Verdict.Reasons {
		t.wrap("    - ", reason)
		t.details(reason, stated[reason])
	}
	for _, warning := range r.Verdict.Warnings {
		t.wrap(t.paint.warn("warn")+"  ", warning)
		t.details(warning, stated[warning])
	}
	for _, bottleneck := range r.Bottlenecks() {
		t.wrap(t.paint.bold("why")+"   ", bottleneck)
	}
	if r.Cluster.Exit != "" {
		t.b.WriteString(WrapLines(t.paint.bad("the embedded broker crashed: "+r.Cluster.Exit)+"\n", width))
	}
	t.blank()
	sizes := comparesSizes(r)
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
	if advice := SeedAdvice(r); advice != "" {
		t.wrap("seed     ", advice)
	}
	for _, f := range files {
		t.b.WriteString(f + "\n") // not wrapped, so that the path can be copied
	}
	t.blank()
	last := fmt.Sprintf("exit code %d: %s", r.Verdict.ExitCode, tally(r))
	if targets := targetTally(r); targets != "" {
		last += "; " + targets
	}
	t.wrap(word, last)
	if sizes {
		t.wrap("", t.paint.bold(supportedSize(r)))
	}
	return t.b.String()
}

// SeedAdvice says how to send the run's records again, or returns "" if the run drew no seed.
func SeedAdvice(r *report.Results) string {
	for i := range r.Scenarios {
		if s := &r.Scenarios[i].Config; s.RunSeed != 0 && !s.SeedGiven && len(s.Produce) > 0 {
			return fmt.Sprintf("--seed %d repeats this run's records", s.RunSeed)
		}
	}
	return ""
}

// FailedPreflight describes the failed preflight checks, or returns "" if all passed.
func FailedPreflight(r *report.Results) string {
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
func (t *textWriter) scenario(r *report.Results, s *report.Scenario) {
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
	case plan.ExitCode(s.ExitCode) == plan.ExitPass && s.Warns(report.Slow):
		t.wrap("  ", t.paint.warn("The latencies and rates below do not reflect the planned load."))
	default:
		t.wrap("  ", t.paint.bad("INVALID MEASUREMENT: "+s.Validity.Consequence()))
	}
	t.failedChecks(r, s, "")
	t.blank()
	t.recoveries(s)
	t.probes(s)
	t.totals(s)
	if !consumerOnly(s) || s.Config.MeasuresByTimestamp() {
		t.latencies(s)
	}
	t.targets(s, "")
	if !consumerOnly(s) {
		t.stages(s)
		t.parts(topicTable(s))
	}
	t.parts(consumerTable(s))
	t.breakdown(s)
	t.warnings(r, s, "")
	t.passedChecks(s)
}

// scenarioOutcome describes how many records were acknowledged and, for acks=0, how many were found in the log.
func scenarioOutcome(s *report.Scenario) string {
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
func processes(s *report.Scenario) bool { return len(s.Config.Processes()) > 0 }

// consumerOnly reports whether the scenario had consumers and no producers.
func consumerOnly(s *report.Scenario) bool {
	return len(s.Config.Produce) == 0 && len(s.Config.Consume)+len(s.Config.Watch) > 0 && s.Totals.Handed == 0
}

// probeRecordsNote explains why a topic holds more records than the load sent.
const probeRecordsNote = "written before the load to check each partition; in no other count"

func (t *textWriter) totals(s *report.Scenario) {
	n := &s.Totals
	list := columns.Table{Indent: "  ", Right: []int{1}}
	if !consumerOnly(s) {
		list.Add("offered", report.FormatRate(n.OfferedRate), humanize.Count(n.Offered)+" records")
		list.Add("achieved", report.FormatRate(n.AckedRate), scenarioOutcome(s)+", "+humanize.ShortBytes(n.Bytes)+" of values")
	}
	if e := n.Entities; e.Started > 0 {
		list.Add("entities", humanize.Count(e.Started), entitySummary(e))
	}
	if len(s.Config.Consume) > 0 {
		list.Add("consumed", report.FormatRate(n.ConsumeRate),
			fmt.Sprintf("%s delivered, lag at most %s", humanize.Count(n.Delivered), humanize.Count(s.PeakLag())))
	}
	if processes(s) {
		list.Add("processed", report.FormatRate(n.ProcessRate), humanize.Count(n.Processed)+" committed")
	}
	list.Rows = append(list.Rows, shareRows(s)...)
	if r := s.Replies; r != nil {
		list.Add("answered", humanize.Count(r.Answered), replySummary(r, s.ChecksReplies()))
	}
	measured := n.AfterWarmup()
	if !consumerOnly(s) {
		list.Add("errors", plan.FormatPercent(measured.ErrorsRate), withWarmup(errorKinds(&measured), n.Warmup.Failed+n.Warmup.Unknown))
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
func errorKinds(n *report.Totals) string {
	var kinds []string
	if n.Failed > 0 {
		kinds = append(kinds, humanize.Count(n.Failed)+" failed")
	}
	if n.Unknown > 0 {
		kinds = append(kinds, humanize.Count(n.Unknown)+" unacknowledged, but possibly written")
	}
	return strings.Join(kinds, "; ")
}

// The indexes in quantileColumns of the percentiles that cards and short tables show.
const (
	columnP50 = 0
	columnP99 = 3
	columnMax = 5
)

// latencyCell is a latency, or a dash where there are too few samples for that quantile (R3).
func latencyCell(l *report.Latency, i int) string {
	if l.Count == 0 || !hist.Enough(l.Count, report.QuantileColumns[i].Quantile) {
		return "-"
	}
	return quantile(l, i)
}

// quantile formats the latency of a column, as a lower bound if it was clamped.
func quantile(l *report.Latency, i int) string {
	c := report.QuantileColumns[i]
	if hist.ClampedAt(l.Count, l.Clamped, c.Quantile) {
		return "≥ " + humanize.Latency(c.Of(l))
	}
	return humanize.Latency(c.Of(l))
}

func quantileRow(name string, l *report.Latency) []string {
	row := []string{name}
	for i := range report.QuantileColumns {
		row = append(row, latencyCell(l, i))
	}
	return row
}

func (t *textWriter) latencies(s *report.Scenario) {
	head := []string{"latency"}
	for _, c := range report.QuantileColumns {
		head = append(head, c.Name)
	}
	rows := [][]string{head}
	for _, m := range latencyMetrics(s) {
		// These two divide produce.latency for a diagnosis, which the report has room for.
		if diagnostic := m.Name == "produce.service_time" || m.Name == "produce.delay"; !diagnostic || s.Fails(m.Name) {
			rows = append(rows, quantileRow(m.Name, &m.Whole))
		}
	}
	t.table(rows, "p90")
}

// stages prints the stage table. A single stage would only repeat the totals.
func (t *textWriter) stages(s *report.Scenario) {
	if len(s.Stages) < 2 {
		return
	}
	farName, far := farLatency(s)
	rows := [][]string{{"stage", "length", "offered", "achieved", "p50", "p99", "max", farName + " p99", "errors"}}
	produce := s.Metric("produce.latency")
	for i, st := range s.Stages {
		row := []string{st.Name, plan.FormatDuration(st.Length()),
			stageRate(s, &st, st.OfferedRate), stageRate(s, &st, st.AckedRate)}
		none := &report.Latency{}
		p, e := none, none
		if produce != nil {
			p = stage(produce, i)
		}
		if far != nil {
			e = stage(far, i)
		}
		rows = append(rows, append(row, latencyCell(p, columnP50), latencyCell(p, columnP99), latencyCell(p, columnMax), latencyCell(e, columnP99), humanize.Count(st.Errors)))
	}
	if !slices.ContainsFunc(s.Stages, func(st report.Stage) bool { return st.Errors > 0 }) {
		rows = withoutColumn(rows, "errors")
	}
	t.table(rows, "length", "max", "p50")
}

// farLatency returns the latency that stage tables show next to the produce latency, or nil, and its short name.
func farLatency(s *report.Scenario) (name string, m *report.Metric) {
	if s.Replies != nil {
		return "reply", s.Metric("reply.latency")
	}
	return "e2e", s.Metric("e2e.latency")
}

// recoveries prints the longest time without writes, and then each fault with its recovery.
func (t *textWriter) recoveries(s *report.Scenario) {
	if len(s.Recoveries) == 0 {
		return
	}
	// Added network latency delays writes rather than stopping them.
	outage := !consumerOnly(s) && !aboutDistance(s)
	if outage {
		t.wrap("  ", t.paint.bold("longest time without writes to a partition: "+formatUnavailable(longestUnavailable(s))))
		t.blank()
	}
	rows := [][]string{{disruption(s), "at", "duration", "without writes", "recovery"}}
	var notes []string
	for i, r := range recoveries(s) {
		if _, known := s.Recoveries[i].Took(); !known {
			if note := "unknown: " + strings.TrimPrefix(r.Recovery, "unknown: "); !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
			r.Recovery = "unknown"
		}
		rows = append(rows, []string{shortName(&s.Recoveries[i]), r.At, r.Lasted, r.Unavailable, r.Recovery})
	}
	if !outage {
		rows = withoutColumn(rows, "without writes")
	}
	if aboutDistance(s) {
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
func shortName(r *report.Recovery) string {
	name := groupFlow.ReplaceAllString(producerFlow.ReplaceAllString(r.Fault, "producers($1)"), "group($1)")
	target := brokerAddress.ReplaceAllString(r.Target, "")
	if target == "" || strings.Contains(parentheses.Replace(r.Fault)+" ", target+" ") {
		return name
	}
	return strings.ReplaceAll(brokerRole.ReplaceAllString(name, "$1"), "()", "") + ", " + target
}

// maxRate formats the result of find_max_rate.
func maxRate(s *report.Scenario) string {
	if s.MaxRateCaveat != "" {
		return "at least " + s.LabelRate(s.MaxRate)
	}
	return s.LabelRate(s.MaxRate)
}

// undivertedRate formats MaxRateUndiverted, which must be set.
func undivertedRate(s *report.Scenario) string {
	if *s.MaxRateUndiverted == 0 {
		return "none"
	}
	return s.LabelRate(*s.MaxRateUndiverted)
}

// probes prints the rates that find_max_rate probed.
func (t *textWriter) probes(s *report.Scenario) {
	if s.MaxRate > 0 {
		line := "highest passing rate: " + maxRate(s)
		if s.MaxRateCaveat != "" {
			line += " (" + s.MaxRateCaveat + ")"
		}
		t.wrap("  ", t.paint.bold(line))
	}
	if s.MaxRateUndiverted != nil {
		t.wrap("  ", t.paint.bold("highest rate without diverted replies: "+undivertedRate(s))+" (of the rates tried)")
	}
	list := columns.Table{Indent: "  ", Right: []int{1}}
	for _, p := range s.Probes {
		list.Add(t.mark(p.Pass), s.LabelRate(p.Rate), p.Detail)
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
}

// WriteBrief prints one line per scenario for one of several repeated runs; dir is its results directory.
func WriteBrief(w io.Writer, r *report.Results, dir string, color bool) error {
	p := paint(color)
	mark := p.good("PASS")
	if !r.Verdict.Pass {
		mark = p.bad(fmt.Sprintf("FAIL %d", r.Verdict.ExitCode))
	} else if slices.ContainsFunc(r.Scenarios, func(s report.Scenario) bool { return len(s.ApplicationWarnings()) > 0 }) {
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
		fmt.Fprintf(&b, "%s of %s", report.FormatRate(s.Totals.AckedRate), report.FormatRate(s.Totals.OfferedRate))
		if m := s.Metric("produce.latency"); m != nil {
			fmt.Fprintf(&b, ", p50 %s, p99 %s", latencyCell(&m.Whole, columnP50), latencyCell(&m.Whole, columnP99))
		}
	}
	for _, reason := range r.Verdict.Reasons {
		fmt.Fprintf(&b, "\n  %s", reason)
	}
	for _, warning := range r.Verdict.Warnings {
		fmt.Fprintf(&b, "\n  warning: %s", warning)
	}
	if targets := targetTally(r); targets != "" {
		fmt.Fprintf(&b, "\n  %s", targets)
	}
	for _, bottleneck := range r.Bottlenecks() {
		fmt.Fprintf(&b, "\n  %s", bottleneck)
	}
	if advice := SeedAdvice(r); advice != "" {
		fmt.Fprintf(&b, "\n  %s", advice)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, mark+"  "+dir+WrapLines(b.String(), columns.Of(w)))
	return err
}

// entitySummary says what became of the entities.
func entitySummary(e report.Entities) string {
	text := humanize.Count(e.Started-e.Unfinished) + " finished, " + humanize.Count(e.Unfinished) + " unfinished when the load ended"
	if e.Abandoned > 0 {
		text += ", " + humanize.Count(e.Abandoned) + " of them abandoned after an error, an abort or a dropped record"
	}
	return text
}

func replySummary(r *report.Replies, checked bool) string {
	count := func(all, warmup int64, what string) string {
		if warmup == 0 {
			return humanize.Count(all) + " " + what
		}
		return fmt.Sprintf("%s %s (%s)", humanize.Count(all-warmup), what, humanize.Count(warmup)+report.UnmeasuredFailures)
	}
	text := fmt.Sprintf("%s, %s, %s unmatched", count(r.Missing, r.Warmup.Missing, "missing"),
		count(r.Repeated, r.Warmup.Repeated, "repeated"), humanize.Count(r.Unmatched))
	if checked {
		text += ", " + count(r.Wrong, r.Warmup.Wrong, "wrong")
	} else {
		text += ", content not checked"
	}
	if len(r.Topics) > 1 {
		separator := "; "
		for _, t := range r.Topics {
			text, separator = text+separator+humanize.Count(t.Replies)+" in "+t.Topic, ", "
		}
	} else if r.Filtered > 0 {
		text += "; " + humanize.Count(r.Filtered) + " needed no reply"
	}
	return text
}

// withWarmup adds the failures of the probes and the warm-up to a text about those after them.
func withWarmup(text string, failures int64) string {
	if failures == 0 {
		return text
	}
	return strings.TrimPrefix(text+"; ", "; ") + humanize.Count(failures) + report.UnmeasuredFailures
}
