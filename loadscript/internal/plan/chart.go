package plan

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

// Chart prints each scenario's offered rate over time, stages and totals, followed by the cluster requirements. The
// output is plain ASCII and at most width columns wide (minimum 60), so it survives email and CI logs. With a
// width of 0 it wraps no text, so that grep finds whole lines.
func (p *Plan) Chart(w io.Writer, width int) error {
	out := &chartWriter{}
	if width > 0 {
		out.width = max(width, 60)
	}
	out.wrap("", strings.TrimSuffix(p.Script+": "+p.Title, ": "))
	p.chartParams(out)
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		beside := ""
		if s.Beside != "" {
			beside = fmt.Sprintf(", concurrent with %q", s.Beside)
		}
		fmt.Fprintf(out, "\nscenario %q%s\n\n", s.Name, beside)
		s.chartRate(out)
		s.chartStages(out)
		s.chartFaults(out)
		s.chartTotals(out)
	}
	p.chartCluster(out)
	_, err := io.WriteString(w, out.String())
	return err
}

// chartWriter builds text of a limited width.
type chartWriter struct {
	strings.Builder
	width int
}

func (w *chartWriter) wrap(label, line string) { w.WriteString(columns.Wrap(label, line, w.width)) }

func (p *Plan) chartParams(out *chartWriter) {
	if len(p.Params) == 0 {
		return
	}
	var words []string
	for _, prm := range p.Params {
		words = append(words, fmt.Sprintf("%s=%s", prm.Name, quoteIfNeeded(prm.Value)))
	}
	out.wrap("with ", strings.Join(words, " "))
}

// quoteIfNeeded quotes a parameter value that is empty or contains whitespace or quotes.
func quoteIfNeeded(v string) string {
	if v == "" || strings.ContainsAny(v, " \t\n\"'") {
		return fmt.Sprintf("%q", v)
	}
	return v
}

const chartHeight = 10

// chartRate draws the offered rate. Each column shows the peak rate of its interval, so short spikes stay visible.
//
//	10k/s |      ####
//	 5k/s |     #####
//	    0 +-----------------
//	      a    bc   d         <- where the stages start
//	      0s        5m   10m
func (s *Scenario) chartRate(out *chartWriter) {
	peak, total := s.PeakRate(), s.Duration()
	if peak <= 0 || total <= 0 {
		return
	}
	const left = 11
	cells := min(cmp.Or(out.width, 100)-left-2, 100)
	heights := make([]int, cells)
	for c := range heights {
		r := s.peakBetween(columnTime(total, c, cells), columnTime(total, c+1, cells))
		heights[c] = int(math.Round(r / peak * chartHeight))
		if r > 0 && heights[c] == 0 {
			heights[c] = 1 // keep a low rate distinguishable from zero
		}
	}
	for row := chartHeight; row >= 1; row-- {
		label := ""
		if row == chartHeight || row == chartHeight/2 {
			label = FormatRate(peak * float64(row) / chartHeight)
		}
		line := make([]byte, cells)
		for c, h := range heights {
			line[c] = ' '
			if h >= row {
				line[c] = '#'
			}
		}
		fmt.Fprintf(out, "%*s |%s\n", left-2, label, strings.TrimRight(string(line), " "))
	}
	fmt.Fprintf(out, "%*s +%s\n", left-2, "0", strings.Repeat("-", cells))
	fmt.Fprintf(out, "%*s  %s\n", left-2, "stage", s.stageMarks(total, cells))
	if len(s.Faults) > 0 {
		fmt.Fprintf(out, "%*s  %s\n", left-2, "fault", s.faultMarks(total, cells))
	}
	fmt.Fprintf(out, "%*s  %s\n\n", left-2, "time", timeAxis(total, cells))
}

func columnTime(total time.Duration, c, cells int) time.Duration {
	return time.Duration(float64(total) * float64(c) / float64(cells))
}

// peakBetween is the highest offered rate in [from, to).
func (s *Scenario) peakBetween(from, to time.Duration) float64 {
	peak := RateAt(s.Stages, from)
	var start time.Duration
	for _, st := range s.Stages {
		end := start + st.Duration
		if end > from && start < to {
			peak = max(peak, st.peakBetween(max(start, from)-start, min(end, to)-start))
		}
		start = end
	}
	return peak
}

// stageLetter labels the first 26 stages a…z and the rest '*'.
func stageLetter(i int) byte {
	if i < 26 {
		return byte('a' + i)
	}
	return '*'
}

func (s *Scenario) stageMarks(total time.Duration, cells int) string {
	line := []byte(strings.Repeat(" ", cells))
	var start time.Duration
	for i, st := range s.Stages {
		c := min(int(float64(start)/float64(total)*float64(cells)), cells-1)
		for c < cells && line[c] != ' ' {
			c++
		}
		if c < cells {
			line[c] = stageLetter(i)
		}
		start += st.Duration
	}
	return strings.TrimRight(string(line), " ")
}

func timeAxis(total time.Duration, cells int) string {
	end := FormatDuration(total)
	middle := FormatDuration(total / 2)
	if len(middle) > 8 || len(middle)+len(end)+8 > cells {
		middle = ""
	}
	line := []byte(strings.Repeat(" ", cells))
	copy(line, "0s")
	copy(line[cells/2:], middle)
	if len(end) < cells {
		copy(line[cells-len(end):], end)
	}
	return strings.TrimRight(string(line), " ")
}

func (s *Scenario) chartStages(out *chartWriter) {
	if len(s.Stages) == 0 {
		return
	}
	table := columns.Table{Indent: "  ", Header: []string{"", "stage", "start", "duration", "rate", "records"}}
	var start time.Duration
	for i, st := range s.Stages {
		n := s.Due(start+st.Duration) - s.Due(start)
		table.Add(string(stageLetter(i)), st.Name, FormatDuration(start),
			FormatDuration(st.Duration), st.describeRate(),
			humanize.Count(int64(math.Round(n))))
		start += st.Duration
	}
	out.WriteString(table.Render(out.width))
	out.WriteString("\n")
}

// chartFaults lists the faults under the numbers that mark them in the chart.
func (s *Scenario) chartFaults(out *chartWriter) {
	if len(s.Faults) == 0 {
		return
	}
	length, known := s.Length()
	table := columns.Table{Indent: "  ", Header: []string{"", "fault", "at", "duration", "times"}}
	for i := range s.Faults {
		f := &s.Faults[i]
		lasts, times := "-", "1"
		switch over := f.End(f.At, length) - f.At; {
		case f.lastsToTheEnd():
			lasts = "to the end"
		case over > 0:
			lasts = FormatDuration(over)
		}
		if f.Every > 0 {
			times = "every " + FormatDuration(f.Every)
			if known {
				times = fmt.Sprintf("%s: %s", times, humanize.Count(int64(len(f.Occurrences(length, maxOccurrences)))))
			}
		}
		table.Add(string(faultDigit(i)), f.describe(), FormatDuration(f.At), lasts, times)
	}
	out.WriteString(table.Render(out.width))
	out.WriteString("\n")
}

// faultDigit numbers faults 1…9, then '*'.
func faultDigit(i int) byte {
	if i < 9 {
		return byte('1' + i)
	}
	return '*'
}

// faultMarks draws the start and duration of each fault: 1==== 2= 1====.
func (s *Scenario) faultMarks(total time.Duration, cells int) string {
	line := []byte(strings.Repeat(" ", cells))
	column := func(t time.Duration) int {
		return min(max(int(float64(t)/float64(total)*float64(cells)), 0), cells-1)
	}
	for i := range s.Faults {
		for _, at := range s.Faults[i].Occurrences(total, maxOccurrences) {
			for c := column(at); c <= column(s.Faults[i].End(at, total)-1); c++ {
				if line[c] == ' ' {
					line[c] = '='
				}
			}
		}
	}
	for i := range s.Faults { // start marks overwrite duration marks
		for _, at := range s.Faults[i].Occurrences(total, maxOccurrences) {
			line[column(at)] = faultDigit(i)
		}
	}
	return strings.TrimRight(string(line), " ")
}

func (s *Scenario) chartTotals(out *chartWriter) {
	table := columns.Table{Indent: "  "}
	row := func(name, format string, args ...any) {
		table.Add(name, fmt.Sprintf(format, args...))
	}
	t := s.Totals()
	if s.Executor != nil {
		row("load", "%s", s.Executor.kind().describe(s.Executor))
	}
	if d, known := s.Length(); known {
		row("duration", "%s, then up to %s to drain", FormatDuration(d), FormatDuration(s.Drain))
	}
	if s.Start > 0 {
		row("start", "%s after setup", FormatDuration(s.Start))
	}
	if s.Warmup > 0 {
		row("warm-up", "the first %s are not measured", FormatDuration(s.Warmup))
	}
	if s.Searches() && s.RampUp() > 0 {
		row("warm-up", "%s before each probe, until every step runs at its rate", FormatDuration(s.RampUp()))
	}
	if st := s.Steady; st != nil {
		row("warm-up", "until %s is steady within %s over %s, at most %s", metricStat(st.Metric, st.Stat),
			FormatPercent(st.Within), FormatDuration(st.Over), FormatDuration(st.Timeout))
	}
	if s.Executor == nil {
		row("records", "%s (%s arrivals, seed %d)", humanize.Count(t.Records), s.Arrivals, s.Seed)
	}
	if t.Records > 0 {
		row("bytes", "%s of values", FormatSize(float64(t.Bytes)))
	}
	if s.Executor == nil {
		row("peak", "%s, %s/s", FormatRate(t.PeakRate), FormatSize(t.PeakRate*s.MeanValueSize()))
	}
	if s.HasLifecycle() {
		count, bytes := s.OpenEntities()
		row("entities", "about %s open at once, in %s of memory", humanize.Count(int64(math.Round(count))), FormatSize(math.Round(bytes)))
	}
	for i, f := range s.Produce {
		row("produce", "%s", f.describe()+s.DescribeStep(i))
	}
	for _, f := range s.Consume {
		if f.Share != nil {
			row("consume", "%s", f.DescribeShare())
			continue
		}
		name := "consume"
		if f.Process != nil {
			name = "process"
		}
		row(name, "%s", f.describe())
	}
	for _, w := range s.Watch {
		row("watch", "%s", w.Describe(s.Drain))
	}
	for _, r := range s.AllReplies() {
		row("replies", "%s", r.Describe())
	}
	row("verify", "%s", describeVerify(s.Verify))
	name := "thresholds"
	for _, line := range s.criteria() {
		row(name, "%s", line)
		name = ""
	}
	out.WriteString(table.Render(out.width))
}

// Topics lists the topics of all scenarios once, in order of first use: what must exist before the clock starts.
func (p *Plan) Topics() []Topic {
	var topics []Topic
	for i := range p.Scenarios {
		for _, t := range p.Scenarios[i].Topics() {
			if !slices.ContainsFunc(topics, func(o Topic) bool { return o.Name == t.Name }) {
				topics = append(topics, t)
			}
		}
	}
	return topics
}

// Topics lists the topics of the scenario once, in order of first use.
func (s *Scenario) Topics() []Topic {
	var topics []Topic
	listed := map[string]bool{}
	add := func(t Topic) {
		if !listed[t.Name] {
			listed[t.Name] = true
			topics = append(topics, t)
		}
	}
	for _, f := range s.Produce {
		add(f.Topic)
	}
	for _, f := range s.Consume {
		add(f.Topic)
		if f.Process != nil {
			add(f.Process.To)
		}
		if f.Share != nil && f.Share.DeadLetter != nil {
			add(deadLetterTopic(*f.Share.DeadLetter))
		}
	}
	return topics
}

// chartCluster prints the cluster requirements, topics first, so the user can review them before running against a
// shared cluster.
func (p *Plan) chartCluster(out *chartWriter) {
	topics := p.Topics()
	if len(topics) == 0 {
		return
	}
	out.WriteString("\ncluster requirements (missing topics are created)\n\n")
	table := columns.Table{Indent: "  ", Header: []string{"topic", "partitions", "replication", "config"}}
	brokers, largest := 1, 0
	for _, t := range topics {
		replication := orDefault(t.Replication, "3, or 1 per broker")
		brokers = max(brokers, t.Replication)
		table.Add(t.Name, orDefault(t.Partitions, "broker's default"), replication, t.configText())
	}
	out.WriteString(table.Render(out.width))
	p.chartTopicChanges(out)
	clients := 0
	for _, s := range p.Scenarios {
		n := 0
		for _, f := range s.Produce {
			n += f.Producers
			largest = max(largest, f.Value.LargestSize())
		}
		for _, f := range s.Consume {
			n += f.Members
		}
		clients = max(clients, n)
	}
	fmt.Fprintf(out, "  at least %s, %s at a time, values up to %s\n", text.Plural(brokers, "broker"),
		text.Plural(clients, "client"), FormatSize(float64(largest)))
	for _, need := range p.needs() {
		out.wrap("  ", need)
	}
}

// chartTopicChanges prints what the run does to the topics that it creates, besides what the script sets.
func (p *Plan) chartTopicChanges(out *chartWriter) {
	out.WriteString("\n")
	added, deletion := p.AddedSettings(), "the run deletes the topics that it created"
	var kept []string
	for _, t := range p.Topics() {
		for _, setting := range added[t.Name] {
			out.wrap("  ", fmt.Sprintf("a new topic %s gets %s", t.Name, setting))
		}
		if t.Keep {
			kept = append(kept, t.Name)
		}
	}
	if len(kept) > 0 {
		deletion += ", except " + strings.Join(kept, ", ")
	}
	out.wrap("  ", deletion)
}

func orDefault(n int, text string) string {
	if n == 0 {
		return text
	}
	return humanize.Count(int64(n))
}
