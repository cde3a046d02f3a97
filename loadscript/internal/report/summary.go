package report

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// WriteVerdict prints the end-of-run summary. files lists the written outputs, and color enables ANSI colors.
func WriteVerdict(w io.Writer, r *Results, files []string, color bool) error {
	t := &textWriter{paint: paint(color)}
	for i := range r.Scenarios {
		t.scenario(&r.Scenarios[i])
	}
	if r.Cluster.Exit != "" {
		t.line("%s", t.paint.bad("the embedded broker crashed: "+r.Cluster.Exit))
		t.line("")
	}
	if failed := FailedPreflight(r); failed != "" {
		t.line("machine  %s", failed)
		t.line("")
	}
	for _, f := range files {
		t.line("%s", f)
	}
	t.line("")
	word := t.paint.good(r.word())
	if !r.Verdict.Pass {
		word = t.paint.bad(r.word())
	}
	t.line("%s  exit code %d: %s", word, r.Verdict.ExitCode, r.Verdict.Meaning)
	for _, reason := range r.Verdict.Reasons {
		t.line("      %s", reason)
	}
	_, err := io.WriteString(w, t.b.String())
	return err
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

type paint bool

func (p paint) good(s string) string { return p.with("32;1", s) }
func (p paint) bad(s string) string  { return p.with("31;1", s) }
func (p paint) dim(s string) string  { return p.with("2", s) }
func (p paint) bold(s string) string { return p.with("1", s) }

func (p paint) with(code, s string) string {
	if !p {
		return s
	}
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}

type textWriter struct {
	b     strings.Builder
	paint paint
}

func (t *textWriter) line(format string, a ...any) {
	t.b.WriteString(strings.TrimRight(fmt.Sprintf(format, a...), " ") + "\n")
}

// table prints rows as columns; the first column is left aligned, the others right.
func (t *textWriter) table(indent string, rows [][]string) {
	var b strings.Builder
	tw := tabwriter.NewWriter(&b, 0, 8, 2, ' ', tabwriter.AlignRight)
	width := 0
	for _, row := range rows {
		width = max(width, len([]rune(row[0])))
	}
	for _, row := range rows {
		head := row[0] + strings.Repeat(" ", width-len([]rune(row[0])))
		fmt.Fprintln(tw, head+"\t"+strings.Join(row[1:], "\t")+"\t")
	}
	_ = tw.Flush() // cannot fail: writes to memory
	for _, l := range strings.Split(strings.TrimRight(b.String(), "\n"), "\n") {
		t.line("%s%s", indent, l)
	}
}

// list prints name, text pairs as two left-aligned columns.
func (t *textWriter) list(rows [][]string) {
	var b strings.Builder
	tw := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	_ = tw.Flush() // cannot fail: writes to memory
	for _, l := range strings.Split(strings.TrimRight(b.String(), "\n"), "\n") {
		t.line("  %s", l)
	}
}

// shownFlows is how many flows the terminal lists: a scenario may have thousands.
const shownFlows = 20

func (t *textWriter) scenario(s *Scenario) {
	t.line("%s", t.paint.bold("scenario "+s.Name))
	for _, f := range s.Flows[:min(len(s.Flows), shownFlows)] {
		t.line("  %s", t.paint.dim(f))
	}
	if more := len(s.Flows) - shownFlows; more > 0 {
		t.line("  %s", t.paint.dim(fmt.Sprintf("… and %s more flows", formatCount(int64(more)))))
	}
	if !s.Ran {
		t.line("  %s", t.paint.bad("did not run: "+s.Error))
		t.line("")
		return
	}
	if s.Partial {
		t.line("")
		t.line("  %s", t.paint.bad("PARTIAL RESULTS: the scenario did not finish, and its records were not verified"))
	}
	if !s.Validity.Valid {
		t.line("")
		t.line("  %s", t.paint.bad("INVALID MEASUREMENT: the numbers below do not reflect the planned load"))
	}
	t.line("")
	t.totals(s)
	t.line("")
	if !s.consumerOnly() {
		t.latencies(s)
		t.line("")
		t.stages(s)
		t.line("")
		t.parts(s)
	}
	t.recoveries(s)
	t.probes(s)
	t.checks(s)
	t.line("")
}

// outcome describes how many records were acknowledged and, for acks=0, how many were found in the log.
func (s *Scenario) outcome() string {
	n := &s.Totals
	if n.Unconfirmed == 0 {
		return formatCount(n.Acked) + " acknowledged"
	}
	var there int64
	for i := range s.Ledger {
		there += s.Ledger[i].UnknownSeen
	}
	sent := fmt.Sprintf("%s sent with acks=0, %s found in the log", formatCount(n.Unconfirmed), formatCount(there))
	if n.Acked > n.Unconfirmed {
		return formatCount(n.Acked-n.Unconfirmed) + " acknowledged, " + sent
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
	drain := "converged"
	if !s.Drain.Converged {
		drain = "did not converge: " + s.Drain.Detail
	}
	last := []string{"drain", FormatLatency(s.Drain.TookNs), drain}
	if s.Partial {
		last = []string{"drain", "-", "not finished"}
	}
	if s.consumerOnly() {
		var rows [][]string
		if len(s.Config.Consume) > 0 {
			rows = append(rows, []string{"consumed", FormatRate(n.ConsumeRate),
				fmt.Sprintf("%s delivered, lag at most %s", formatCount(n.Delivered), formatCount(int64(s.Peaks["lag"])))})
		}
		for _, note := range s.Notes {
			rows = append(rows, []string{"", "", note})
		}
		t.list(append(rows, last))
		return
	}
	rows := [][]string{
		{"offered", FormatRate(n.OfferedRate), fmt.Sprintf("%s records", formatCount(n.Offered))},
		{"achieved", FormatRate(n.AckedRate), s.outcome() + ", " + formatBytes(n.Bytes) + " of values"},
	}
	if len(s.Config.Consume) > 0 {
		rows = append(rows, []string{"consumed", FormatRate(n.ConsumeRate),
			fmt.Sprintf("%s delivered, lag at most %s", formatCount(n.Delivered), formatCount(int64(s.Peaks["lag"])))})
	}
	if s.processes() {
		rows = append(rows, []string{"processed", FormatRate(n.ProcessRate), formatCount(n.Processed) + " committed"})
	}
	rows = append(rows, shareRows(s)...)
	if n.ProbeRecords > 0 {
		rows = append(rows, []string{"probes", formatCount(n.ProbeRecords), probeRecordsNote})
	}
	if r := s.Replies; r != nil {
		rows = append(rows, []string{"answered", formatCount(r.Answered), r.summary()})
	}
	rows = append(rows, []string{"errors", plan.FormatPercent(n.ErrorsRate),
		fmt.Sprintf("%s failed, %s unknown, %s dropped, %s late", formatCount(n.Failed), formatCount(n.Unknown),
			formatCount(n.Dropped), formatCount(n.Late))})
	t.list(append(rows, last))
}

// quantileColumns are the columns of latency tables.
var quantileColumns = []struct {
	name string
	q    float64
	of   func(*Latency) int64
}{
	{"p50", .5, func(l *Latency) int64 { return l.P50Ns }},
	{"p90", .9, func(l *Latency) int64 { return l.P90Ns }},
	{"p99", .99, func(l *Latency) int64 { return l.P99Ns }},
	{"p99.9", .999, func(l *Latency) int64 { return l.P999Ns }},
	{"max", 1, func(l *Latency) int64 { return l.MaxNs }},
}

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
		return "≥ " + FormatLatency(c.of(l))
	}
	return FormatLatency(c.of(l))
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
	for i := range s.Metrics {
		rows = append(rows, quantileRow(s.Metrics[i].Name, &s.Metrics[i].Whole))
	}
	t.table("  ", rows)
}

func (t *textWriter) stages(s *Scenario) {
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
		rows = append(rows, append(row, p.cell(0), p.cell(2), p.cell(4), e.cell(2), formatCount(st.Errors)))
	}
	t.table("  ", rows)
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

// recoveries prints the recovery from each fault.
func (t *textWriter) recoveries(s *Scenario) {
	if len(s.Recoveries) == 0 {
		return
	}
	rows := [][]string{{s.disruption(), "at", "duration", "unavailable", "recovered after"}}
	for _, r := range recoveries(s) {
		rows = append(rows, []string{r.Fault + ", " + r.Target, r.At, r.Lasted, r.Unavailable, r.Recovery})
	}
	t.table("  ", rows)
	t.line("")
}

// maxRate formats the result of find_max_rate.
func (s *Scenario) maxRate() string {
	if s.MaxRateCaveat != "" {
		return "at least " + FormatRate(s.MaxRate)
	}
	return FormatRate(s.MaxRate)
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
	for _, p := range s.Probes {
		t.line("  %s  %s  %s", t.mark(p.Pass), FormatRate(p.Rate), p.Detail)
	}
	if s.MaxRate > 0 {
		line := "highest passing rate: " + s.maxRate()
		if s.MaxRateCaveat != "" {
			line += " (" + s.MaxRateCaveat + ")"
		}
		t.line("  %s", t.paint.bold(line))
	}
	if len(s.Probes) > 0 {
		t.line("")
	}
}

func (t *textWriter) mark(pass bool) string {
	if pass {
		return t.paint.good("ok  ")
	}
	return t.paint.bad("FAIL")
}

func (t *textWriter) checks(s *Scenario) {
	width := 18
	for _, v := range s.Invariants {
		width = max(width, len(v.Name))
	}
	for _, v := range dedupeUnverified(s.Invariants) {
		switch {
		case v.Judged:
			t.line("  %s  invariant  %-*s  %s", t.mark(v.Pass), width, v.Name, v.Detail)
		case v.Count > 0:
			t.line("  %s  invariant  %-*s  %s (not requested)", t.paint.dim("info"), width, v.Name, v.Detail)
		}
		for _, e := range v.Examples {
			t.line("                      %s", e)
		}
	}
	for i, h := range s.Thresholds {
		text := h.Shown
		if h.Detail != "" {
			text += " (" + h.Detail + ")"
		}
		mark := t.mark(h.Pass)
		if h.Skipped {
			mark = t.paint.dim("skip")
		}
		t.line("  %s  threshold  %s: %s", mark, s.thresholdName(i), text)
	}
	for _, tr := range s.Trends {
		mark, text := t.mark(tr.Pass), tr.Shown
		if tr.Weak {
			mark = t.paint.with("33;1", "warn")
		}
		if detail := tr.detail(); detail != "" {
			text += " (" + detail + ")"
		}
		t.line("  %s  trend      %s: %s", mark, tr.Expr, text)
	}
	for _, f := range s.Validity.Findings {
		mark, detail := t.mark(f.Pass), ""
		if f.Warn {
			mark, detail = t.paint.with("33;1", "warn"), ": "+f.Detail
		}
		t.line("  %s  validity   %s: %s (required %s)%s", mark, f.Name, f.Measured, f.Required, detail)
	}
	for _, n := range s.Notes {
		if s.consumerOnly() { // totals has them
			break
		}
		t.line("  %s  %s", t.paint.dim("note"), n)
	}
}

// WriteBrief prints one line per scenario for one of several repeated runs; dir is its results directory.
func WriteBrief(w io.Writer, r *Results, dir string, color bool) error {
	p := paint(color)
	mark := p.good("PASS")
	if !r.Verdict.Pass {
		mark = p.bad(fmt.Sprintf("FAIL %d", r.Verdict.ExitCode))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s", mark, dir)
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		fmt.Fprintf(&b, "\n  %s: ", s.Name)
		if !s.Ran {
			fmt.Fprintf(&b, "did not run: %s", s.Error)
			continue
		}
		fmt.Fprintf(&b, "%s of %s", FormatRate(s.Totals.AckedRate), FormatRate(s.Totals.OfferedRate))
		if m := s.metric("produce.latency"); m != nil {
			fmt.Fprintf(&b, ", p50 %s, p99 %s", m.Whole.cell(0), m.Whole.cell(2))
		}
	}
	for _, reason := range r.Verdict.Reasons {
		fmt.Fprintf(&b, "\n  %s", reason)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, b.String())
	return err
}
