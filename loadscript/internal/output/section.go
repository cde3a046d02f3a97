package output

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// section is the template's view of a scenario.
type section struct {
	*report.Scenario
	Index      int
	Open       bool
	Pass       bool
	Reads      bool
	Writes     bool   // there are producers
	Processes  bool   // there is a process(…) flow
	Lead       []card // the figures that the scenario was about
	LagFirst   bool   // the lag plot is among the first
	Far        string // short name of the latency in the stage table's last column; empty if there is none
	Cards      []card
	Checks     []report.Check
	TargetRows []targetRow
	Heads      []string
	Metrics    []latencyRow
	Rows       []stageRow
	Faults     []recoveryRow
	ProbeRows  []probeRow
	EventRows  []eventRow
	Plan       [][2]string
	Heat       bool
	Lagged     bool // lag is known per group
	Parts      []partTable
	PartSeries bool // there are series by topic or group
	Bytes      bool // byte rates are known
	Throttled  bool // a broker throttled a client
	Memory     bool // broker memory, disk and network usage are known, respectively
	Disk       bool
	Net        bool

	Failures, WireCards []card
	Overview, Details   []figure
	HeatMaps            []heatMap
}

type card struct{ Name, Value, Note, Class string }

// UnbrokenNote returns the note with a no-break space between each figure and its unit.
func (c card) UnbrokenNote() string { return joinQuantities(c.Note, "\u00a0") }

type latencyRow struct {
	Name  string
	Cells []cell
}

type cell struct {
	Text, Title string
	Weak        bool
}

type stageRow struct {
	Name, Length, Offered, Achieved, Consumed, Errors string
	Cells                                             []cell
}

// recoveryRow is a fault and its recovery.
type recoveryRow struct{ Fault, Target, At, Lasted, Unavailable, Recovery, Detail, Class string }

type probeRow struct {
	Rate, Detail, Class string
	Value, Max          float64 // for the bar
}

type eventRow struct{ At, Kind, Name, Detail, Class string }

// maxEventRows is how many events a page lists; events.jsonl has them all.
const maxEventRows = 200

func newSection(i int, s *report.Scenario, n int) section {
	sec := section{
		Scenario: s, Index: i, Pass: s.Ran && s.ExitCode == 0, Reads: len(s.Config.Consume) > 0,
		Writes: !consumerOnly(s), Processes: processes(s),
		Open: n <= 3 || i == 0 || s.ExitCode != 0,
	}
	for _, c := range report.QuantileColumns {
		sec.Heads = append(sec.Heads, c.Name)
	}
	sec.Lead, sec.Cards, sec.Checks = leadCards(s), cards(s), failedFirst(s.Checks(), func(c report.Check) bool { return c.Status == report.Failed })
	sec.Failures, sec.WireCards, sec.HeatMaps = failureCards(s), wireCards(s), heatMaps(s.Breakdown)
	sec.LagFirst = aboutLag(s) || len(s.CatchUps) > 0 || !sec.Writes
	sec.Faults, sec.ProbeRows, sec.EventRows, sec.Plan = recoveries(s), probes(s), events(s), planRows(s)
	sec.TargetRows = targetRows(s)
	sec.Heat = newHeat(s.Heat) != nil
	sec.Lagged = slices.ContainsFunc(s.Series, func(r report.Second) bool { return len(r.Lags) > 0 })
	for _, t := range []partTable{topicTable(s), consumerTable(s)} {
		if len(t.Rows) > 0 {
			sec.Parts = append(sec.Parts, t)
		}
	}
	for i := range s.Series {
		sec.PartSeries = sec.PartSeries || len(s.Series[i].Topics)+len(s.Series[i].Groups) > 0
		sec.Bytes = sec.Bytes || s.Series[i].Bytes+s.Series[i].ReadBytes > 0
		sec.Throttled = sec.Throttled || s.Series[i].ProduceThrottleNs+s.Series[i].ConsumeThrottleNs > 0
		all := sumBrokers(s.Series[i].Brokers)
		sec.Memory = sec.Memory || all.RSS >= 0
		sec.Disk = sec.Disk || all.DiskRead >= 0 || all.DiskWrite >= 0
		sec.Net = sec.Net || all.NetIn >= 0 || all.NetOut >= 0
	}
	sec.arrangePlots()
	for _, m := range latencyMetrics(s) {
		sec.Metrics = append(sec.Metrics, latencyRow{m.Name, cells(&m.Whole)})
	}
	produce := s.Metric("produce.latency")
	farName, far := farLatency(s)
	if far != nil {
		sec.Far = farName
	}
	for j, st := range s.Stages {
		row := stageRow{
			Name: st.Name, Length: plan.FormatDuration(st.Length()),
			Offered: stageRate(s, &st, st.OfferedRate), Achieved: stageRate(s, &st, st.AckedRate),
			Consumed: stageRate(s, &st, st.ConsumeRate), Errors: humanize.Count(st.Errors),
		}
		if produce != nil {
			row.Cells = cells(stage(produce, j))
		} else {
			row.Cells = cells(&report.Latency{})
		}
		if far != nil {
			row.Cells = append(row.Cells, cells(stage(far, j))[columnP99])
		}
		sec.Rows = append(sec.Rows, row)
	}
	return sec
}

// stageRate formats a stage's rate, or "-" if the stage was all warm-up or was never reached.
func stageRate(s *report.Scenario, st *report.Stage, rate float64) string {
	if st.EndNs <= max(s.WarmupNs, st.StartNs) {
		return "-"
	}
	return report.FormatRate(rate)
}

// cells are the percentiles of a distribution; those with too few samples are marked (R3).
func cells(l *report.Latency) (list []cell) {
	for i, c := range report.QuantileColumns {
		switch {
		case l.Count == 0:
			list = append(list, cell{Text: "–", Title: "no samples", Weak: true})
		case !hist.Enough(l.Count, c.Quantile):
			need := int64(math.Ceil(10/(1-c.Quantile) - 1e-6))
			list = append(list, cell{quantile(l, i),
				fmt.Sprintf("%s samples; a reliable %s needs %s", humanize.Count(l.Count), c.Name, humanize.Count(need)), true})
		default:
			list = append(list, cell{quantile(l, i), fmt.Sprintf("%s samples", humanize.Count(l.Count)), false})
		}
	}
	return list
}

// cards returns the headline figures that follow leadCards.
func cards(s *report.Scenario) []card {
	if !s.Ran {
		return nil
	}
	t := &s.Totals
	if consumerOnly(s) {
		var list []card
		if len(s.Config.Consume) > 0 {
			list = []card{{"Records", humanize.Count(t.Delivered), "read", ""},
				{"Mean rate", report.FormatRate(t.ConsumeRate), "over the whole run, idle time included", ""}}
		}
		if c, ok := latencyCard(s, "e2e.latency", "End to end"); ok && s.Config.MeasuresByTimestamp() {
			list = append(list, c)
		}
		if !aboutLag(s) {
			list = append(list, lagCard(s))
		}
		return list
	}
	list := []card{{"Achieved", report.FormatRate(t.AckedRate), "of " + report.FormatRate(t.OfferedRate) + " offered", ""}}
	if s.Warns(report.NotSustained) {
		list[0].Note, list[0].Class = list[0].Note+"; not sustained", "warn"
	}
	if e := t.Entities; e.Started > 0 {
		list = append(list, card{"Entities", humanize.Count(e.Started), entitySummary(e), ""})
	}
	for _, m := range []struct{ metric, name string }{{"produce.latency", "Produce"}, {"process.latency", "Process"},
		{"e2e.latency", "End to end"}} {
		if c, ok := latencyCard(s, m.metric, m.name); ok {
			list = append(list, c)
		}
	}
	list = append(list, card{"Records", humanize.Count(t.Acked), humanize.ShortBytes(t.Bytes) + " of values; " + scenarioOutcome(s), ""})
	list = append(list, violationsCard(s))
	measured := t.AfterWarmup()
	c := card{"Errors", humanize.Count(measured.Failed + measured.Unknown), humanize.Count(measured.Dropped) + " dropped", "good"}
	if w := t.Warmup; w.Failed+w.Unknown+w.Dropped > 0 {
		c.Note += fmt.Sprintf("; in the warm-up, %s failed and %s dropped", humanize.Count(w.Failed+w.Unknown), humanize.Count(w.Dropped))
	}
	if t.Failed+t.Unknown+t.Dropped > 0 {
		c.Class = "bad"
	} else if t.Unconfirmed > 0 {
		c.Note, c.Class = c.Note+"; brokers report no errors with acks=0", "weak"
	}
	return append(list, c)
}

func weakClass(weak bool) string {
	if weak {
		return "weak"
	}
	return ""
}

// disruption returns the noun for the causes of the scenario's recoveries.
func disruption(s *report.Scenario) string {
	incidents := 0
	for _, r := range s.Recoveries {
		if r.Incident {
			incidents++
		}
	}
	switch incidents {
	case 0:
		return "fault"
	case len(s.Recoveries):
		return "incident"
	}
	return "disruption"
}

// longestUnavailable returns the longest unavailability of a partition in any fault or incident, in nanoseconds.
func longestUnavailable(s *report.Scenario) (ns int64) {
	for _, r := range s.Recoveries {
		ns = max(ns, r.UnavailableNs)
	}
	return ns
}

// recoveryCard is the slowest recovery.
func recoveryCard(s *report.Scenario) (card, bool) {
	if len(s.Recoveries) == 0 {
		return card{}, false
	}
	worst, unknown, never := int64(0), 0, false
	for _, r := range s.Recoveries {
		took, known := r.Took()
		if !known {
			unknown++
			continue
		}
		never = never || took < 0
		worst = max(worst, took)
	}
	c := card{"Slowest recovery", formatRecovery(worst),
		"of " + text.Plural(len(s.Recoveries), disruption(s)) + ", counted from its end", ""}
	if unknown > 0 {
		c.Note += fmt.Sprintf("; unknown for %d", unknown)
	}
	switch {
	case never && s.Partial:
		c.Value, c.Class = "not yet", "weak"
	case never:
		c.Value, c.Class = "never", "bad"
	case unknown == len(s.Recoveries):
		c.Value = "unknown"
	}
	return c, true
}

// formatUnavailable formats the longest Silence. Zero means that none was long enough to be listed.
func formatUnavailable(ns int64) string {
	if ns == 0 {
		return "< " + humanize.Latency(int64(report.MinSilence))
	}
	return humanize.Latency(ns)
}

// formatRecovery formats a recovery time. Zero means recovery by the end of the fault, not that the fault had no
// effect.
func formatRecovery(ns int64) string {
	if ns == 0 {
		return "immediate"
	}
	return humanize.Latency(ns)
}

func recoveries(s *report.Scenario) (list []recoveryRow) {
	for _, r := range s.Recoveries {
		row := recoveryRow{
			Fault: r.Fault, Target: r.Target, At: clock(time.Duration(r.BeginNs)), Lasted: humanize.Latency(r.EndNs - r.BeginNs),
			Unavailable: formatUnavailable(r.UnavailableNs), Recovery: formatRecovery(r.RecoveryNs), Detail: r.Detail, Class: "ok",
		}
		if r.EndNs == 0 {
			row.Lasted = "not over"
		}
		switch took, known := r.Took(); {
		case r.Unknown != "":
			row.Recovery, row.Class = "unknown: "+r.Unknown, "warn"
		case !known:
			row.Recovery, row.Class = "not recovered before the next "+disruption(s)+", "+humanize.Latency(took)+" later", "warn"
		case took < 0 && s.Partial:
			row.Recovery, row.Class = "not yet", "warn"
		case took < 0:
			row.Recovery, row.Class = "never", "bad"
		}
		list = append(list, row)
	}
	return list
}

func probes(s *report.Scenario) (list []probeRow) {
	most := 0.0
	for _, p := range s.Probes {
		most = max(most, p.Rate)
	}
	for _, p := range s.Probes {
		row := probeRow{s.LabelRate(p.Rate), p.Detail, "ok", p.Rate, most}
		if !p.Pass {
			row.Class = "bad"
		}
		list = append(list, row)
	}
	return list
}

func events(s *report.Scenario) (list []eventRow) {
	for _, e := range s.Events {
		if e.Kind == "stage" || e.Kind == "phase" {
			continue // the plots show them
		}
		row := eventRow{At: humanize.Latency(e.TNs), Kind: e.Kind, Name: e.Name, Detail: e.Detail, Class: "info"}
		if e.Target != "" {
			row.Name += " → " + e.Target
		}
		if e.EndNs > e.TNs {
			row.Detail = strings.TrimSuffix("for "+humanize.Latency(e.EndNs-e.TNs)+", "+e.Detail, ", ")
		}
		if e.Error != "" {
			row.Detail, row.Class = e.Error, "bad"
		}
		if e.Kind == "violation" {
			row.Class = "bad"
		}
		if len(list) == maxEventRows {
			return append(list, eventRow{Name: humanize.Count(int64(len(s.Events)-maxEventRows)) + " more are in events.jsonl", Class: "info"})
		}
		list = append(list, row)
	}
	return list
}

// planRows describes the scenario's plan.
func planRows(s *report.Scenario) [][2]string {
	c := &s.Config
	list := [][2]string{{"Seed", fmt.Sprint(s.Seed)}, {"Arrivals", string(c.Arrivals)}}
	add := func(name, line string) { list = append(list, [2]string{name, line}) }
	if c.Executor != nil {
		add("Executor", c.Executor.Kind)
	}
	if c.Beside != "" {
		add("Concurrent with", c.Beside)
	}
	if c.Warmup > 0 {
		add("Warm-up", plan.FormatDuration(c.Warmup)+", excluded from metrics")
	}
	add("Drain", "at most "+plan.FormatDuration(c.Drain))
	if n := s.Totals.ProbeRecords; n > 0 {
		add("Probe records", humanize.Count(n)+" "+probeRecordsNote)
	}
	if c.MaxInFlight > 0 {
		add("In flight", "at most "+humanize.Count(int64(c.MaxInFlight)))
	}
	seen := map[string]bool{}
	topic := func(t plan.Topic) {
		if seen[t.Name] {
			return
		}
		seen[t.Name] = true
		line := text.Plural(t.Partitions, "partition")
		if t.Partitions == 0 {
			line = "the broker's default partition count"
		}
		if t.Replication > 0 {
			line += fmt.Sprintf(", replication %d", t.Replication)
		}
		if t.MinInsync > 0 {
			line += fmt.Sprintf(", min.insync.replicas %d", t.MinInsync)
		}
		for _, kv := range t.Config {
			line += ", " + kv.Name + "=" + kv.Value
		}
		add("Topic "+t.Name, line)
	}
	for i := range c.Produce {
		topic(c.Produce[i].Topic)
	}
	for i := range c.Consume {
		topic(c.Consume[i].Topic)
		if p := c.Consume[i].Process; p != nil {
			topic(p.To)
		}
		if sh := c.Consume[i].Share; sh != nil && sh.DeadLetter != nil {
			topic(*sh.DeadLetter)
		}
	}
	var verify []string
	for _, v := range c.Verify {
		verify = append(verify, string(v))
	}
	if len(verify) > 0 {
		add("Verified", strings.Join(verify, ", "))
	}
	return list
}

// stage returns the latency of stage i, or an empty one if there is none.
func stage(m *report.Metric, i int) *report.Latency {
	if i < len(m.Stages) {
		return &m.Stages[i]
	}
	return &report.Latency{}
}

// violationsCard counts the violations, whether or not they fail the run. It is green only if every count was checked.
func violationsCard(s *report.Scenario) card {
	var count int64
	var found, unchecked []string
	class := "warn"
	for i := range s.Invariants {
		v := &s.Invariants[i]
		count += v.Count
		switch {
		case v.Count > 0:
			found = append(found, humanize.Count(v.Count)+" "+cmp.Or(v.Violation(), "of "+v.Name))
		case s.Unchecked(v) && (v.Judged || v.Violation() != ""):
			unchecked = append(unchecked, cmp.Or(v.Violation(), v.Name))
		}
		if v.Judged && !v.Pass {
			class = "bad"
		}
	}
	const name, all = "Invariant violations", "lost, duplicated, reordered, corrupted"
	switch {
	case count > 0:
		return card{name, humanize.Count(count), strings.Join(found, ", "), class}
	case s.Partial && len(s.Config.Verify) > 0:
		return card{name, "none so far", "verified in full only at the end", "weak"}
	case len(unchecked) > 0 || len(s.Invariants) == 0:
		return card{name, "unknown", "not checked: " + cmp.Or(strings.Join(unchecked, ", "), all), class}
	}
	return card{name, "0", all, "good"}
}

// Violations formats one topic's count for the named invariant.
func (s section) Violations(invariant string, count int64) string {
	if count == 0 && slices.ContainsFunc(s.Invariants, func(v report.Invariant) bool { return v.Name == invariant && s.Unchecked(&v) }) {
		return "not checked"
	}
	return humanize.Count(count)
}

// wireCards returns the figures on network traffic, compression and batching.
func wireCards(s *report.Scenario) (list []card) {
	w := &s.Wire
	// The rates are those of the records, which leave out the warm-up and the drain, times the bytes per record.
	traffic := func(name string, bytes, records int64, rate float64) {
		if bytes > 0 && records > 0 {
			perRecord := float64(bytes) / float64(records)
			note := humanize.ShortBytes(bytes) + " on the wire, " + humanize.ShortBytes(int64(perRecord)) + " per record"
			list = append(list, card{name, humanize.ShortBytes(int64(perRecord*rate)) + "/s", note, ""})
		}
	}
	traffic("Sent", w.ProduceBytes, s.Totals.Acked, s.Totals.AckedRate)
	traffic("Fetched", w.FetchBytes, s.Totals.Delivered, s.Totals.ConsumeRate)
	if w.Batches == 0 || w.CompressedBytes == 0 {
		return list
	}
	list = append(list, card{"Batches", humanize.ShortBytes(w.UncompressedBytes / w.Batches),
		fmt.Sprintf("mean, with %.1f records; largest %s", float64(s.Totals.Handed)/float64(w.Batches), humanize.ShortBytes(w.MaxBatchBytes)), ""})
	if slices.ContainsFunc(s.Config.Produce, func(f plan.Produce) bool { return f.Compression != "none" }) {
		list = append(list, card{"Compression", fmt.Sprintf("%.2fx", float64(w.UncompressedBytes)/float64(w.CompressedBytes)),
			humanize.ShortBytes(w.UncompressedBytes) + " of records became " + humanize.ShortBytes(w.CompressedBytes), ""})
	}
	return list
}

// checkClass returns the CSS class of the check's status.
func checkClass(c report.Check) string {
	return map[report.Status]string{report.Passed: "ok", report.Warned: "warn", report.Skipped: "info", report.Failed: "bad"}[c.Status]
}
