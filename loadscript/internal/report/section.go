package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// section is the template's view of a scenario.
type section struct {
	*Scenario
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
	Checks     []Check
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

// Class returns the CSS class of the check's status.
func (c Check) Class() string {
	return map[Status]string{Passed: "ok", Warned: "warn", Skipped: "info", Failed: "bad"}[c.Status]
}

// shownExamples is the number of violation examples shown before the rest are collapsed.
const shownExamples = 3

// Shown returns the examples that the page shows at once.
func (c Check) Shown() []string { return c.Examples[:min(len(c.Examples), shownExamples)] }

// Folded returns the other examples.
func (c Check) Folded() []string { return c.Examples[min(len(c.Examples), shownExamples):] }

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

func newSection(i int, s *Scenario, n int) section {
	sec := section{
		Scenario: s, Index: i, Pass: s.Ran && s.ExitCode == 0, Reads: len(s.Config.Consume) > 0,
		Writes: !s.consumerOnly(), Processes: s.processes(),
		Open: n <= 3 || i == 0 || s.ExitCode != 0,
	}
	for _, c := range quantileColumns {
		sec.Heads = append(sec.Heads, c.name)
	}
	sec.Lead, sec.Cards, sec.Checks = leadCards(s), cards(s), failedFirst(s.Checks(), func(c Check) bool { return c.Status == Failed })
	sec.Failures, sec.WireCards, sec.HeatMaps = failureCards(s), wireCards(s), s.Breakdown.heatMaps()
	sec.LagFirst = s.aboutLag() || len(s.CatchUps) > 0 || !sec.Writes
	sec.Faults, sec.ProbeRows, sec.EventRows, sec.Plan = recoveries(s), probes(s), events(s), planRows(s)
	sec.TargetRows = targetRows(s)
	sec.Heat = newHeat(s.Heat) != nil
	sec.Lagged = slices.ContainsFunc(s.Series, func(r Second) bool { return len(r.Lags) > 0 })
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
	for _, m := range s.latencyMetrics() {
		sec.Metrics = append(sec.Metrics, latencyRow{m.Name, cells(&m.Whole)})
	}
	produce := s.metric("produce.latency")
	farName, far := s.farLatency()
	if far != nil {
		sec.Far = farName
	}
	for j, st := range s.Stages {
		row := stageRow{
			Name: st.Name, Length: plan.FormatDuration(st.length()),
			Offered: s.stageRate(&st, st.OfferedRate), Achieved: s.stageRate(&st, st.AckedRate),
			Consumed: s.stageRate(&st, st.ConsumeRate), Errors: humanize.Count(st.Errors),
		}
		if produce != nil {
			row.Cells = cells(produce.stage(j))
		} else {
			row.Cells = cells(&Latency{})
		}
		if far != nil {
			row.Cells = append(row.Cells, cells(far.stage(j))[columnP99])
		}
		sec.Rows = append(sec.Rows, row)
	}
	return sec
}

// stageRate formats a stage's rate, or "-" if the stage was all warm-up or was never reached.
func (s *Scenario) stageRate(st *Stage, rate float64) string {
	if st.EndNs <= max(s.WarmupNs, st.StartNs) {
		return "-"
	}
	return FormatRate(rate)
}

// cells are the percentiles of a distribution; those with too few samples are marked (R3).
func cells(l *Latency) (list []cell) {
	for i, c := range quantileColumns {
		switch {
		case l.Count == 0:
			list = append(list, cell{Text: "–", Title: "no samples", Weak: true})
		case !hist.Enough(l.Count, c.q):
			need := int64(math.Ceil(10/(1-c.q) - 1e-6))
			list = append(list, cell{l.quantile(i),
				fmt.Sprintf("%s samples; a reliable %s needs %s", humanize.Count(l.Count), c.name, humanize.Count(need)), true})
		default:
			list = append(list, cell{l.quantile(i), fmt.Sprintf("%s samples", humanize.Count(l.Count)), false})
		}
	}
	return list
}

// cards returns the headline figures that follow leadCards.
func cards(s *Scenario) []card {
	if !s.Ran {
		return nil
	}
	t := &s.Totals
	if s.consumerOnly() {
		var list []card
		if len(s.Config.Consume) > 0 {
			list = []card{{"Records", humanize.Count(t.Delivered), "read", ""},
				{"Mean rate", FormatRate(t.ConsumeRate), "over the whole run, idle time included", ""}}
		}
		if c, ok := latencyCard(s, "e2e.latency", "End to end"); ok && s.Config.MeasuresByTimestamp() {
			list = append(list, c)
		}
		if !s.aboutLag() {
			list = append(list, lagCard(s))
		}
		return list
	}
	list := []card{{"Achieved", FormatRate(t.AckedRate), "of " + FormatRate(t.OfferedRate) + " offered", ""}}
	if s.Warns(NotSustained) {
		list[0].Note, list[0].Class = list[0].Note+"; not sustained", "warn"
	}
	if e := t.Entities; e.Started > 0 {
		list = append(list, card{"Entities", humanize.Count(e.Started), e.summary(), ""})
	}
	for _, m := range []struct{ metric, name string }{{"produce.latency", "Produce"}, {"process.latency", "Process"},
		{"e2e.latency", "End to end"}} {
		if c, ok := latencyCard(s, m.metric, m.name); ok {
			list = append(list, c)
		}
	}
	list = append(list, card{"Records", humanize.Count(t.Acked), humanize.ShortBytes(t.Bytes) + " of values; " + s.outcome(), ""})
	list = append(list, violationsCard(s))
	measured := t.afterWarmup()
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
func (s *Scenario) disruption() string {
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
func (s *Scenario) longestUnavailable() (ns int64) {
	for _, r := range s.Recoveries {
		ns = max(ns, r.UnavailableNs)
	}
	return ns
}

// recoveryCard is the slowest recovery.
func recoveryCard(s *Scenario) (card, bool) {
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
		"of " + text.Plural(len(s.Recoveries), s.disruption()) + ", counted from its end", ""}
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
		return "< " + humanize.Latency(int64(MinSilence))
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

func recoveries(s *Scenario) (list []recoveryRow) {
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
			row.Recovery, row.Class = "not recovered before the next "+s.disruption()+", "+humanize.Latency(took)+" later", "warn"
		case took < 0 && s.Partial:
			row.Recovery, row.Class = "not yet", "warn"
		case took < 0:
			row.Recovery, row.Class = "never", "bad"
		}
		list = append(list, row)
	}
	return list
}

func probes(s *Scenario) (list []probeRow) {
	most := 0.0
	for _, p := range s.Probes {
		most = max(most, p.Rate)
	}
	for _, p := range s.Probes {
		row := probeRow{FormatRate(p.Rate), p.Detail, "ok", p.Rate, most}
		if !p.Pass {
			row.Class = "bad"
		}
		list = append(list, row)
	}
	return list
}

func events(s *Scenario) (list []eventRow) {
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
func planRows(s *Scenario) [][2]string {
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
func (m *Metric) stage(i int) *Latency {
	if i < len(m.Stages) {
		return &m.Stages[i]
	}
	return &Latency{}
}

// ThresholdName returns a threshold's expression with its evaluation scope.
func (s *Scenario) ThresholdName(i int) string {
	t := &s.Thresholds[i]
	name := t.Label()
	if i >= len(s.Config.Thresholds) || s.Config.Thresholds[i].Expr != t.Expr {
		return name // a default threshold, or results written by another tool
	}
	p := &s.Config.Thresholds[i]
	if p.Window > 0 {
		window := plan.FormatDuration(p.Window) + " window"
		if p.OfWindows > 0 && p.OfWindows < 1 {
			name += " in " + plan.FormatPercent(p.OfWindows) + " of the " + window + "s"
		} else {
			name += " in every " + window
		}
	}
	if p.OutsideFaults {
		name += ", outside faults"
	}
	return name
}
