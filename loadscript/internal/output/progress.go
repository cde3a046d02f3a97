package output

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Progress displays the running scenarios. On a terminal it redraws a few lines in place; elsewhere it prints a line
// every few seconds and at each stage change. It is safe for concurrent use.
type Progress struct {
	mu      sync.Mutex
	w       io.Writer
	columns int // 0: not a terminal
	paint   paint
	drawn   int               // lines currently drawn
	last    map[string]plain  // by scenario
	round   []report.Snapshot // latest snapshot of each running scenario
}

// plain records the subject and time of the last non-terminal line.
type plain struct {
	key     string
	elapsed time.Duration
}

// plainEvery is the interval between non-terminal lines within a stage.
const plainEvery = 5 * time.Second

// NewProgress returns a Progress that writes to w. width is that of the terminal, or 0 if w cannot redraw lines.
func NewProgress(w io.Writer, width int, color bool) *Progress {
	if width == 0 {
		w = columns.Fit(w)
	}
	return &Progress{w: w, columns: width, paint: paint(color), last: map[string]plain{}}
}

// Show draws a snapshot.
func (p *Progress) Show(s report.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.columns == 0 {
		p.showPlain(s)
		return
	}
	if len(p.round) > 0 && p.round[0].Round != s.Round {
		p.round = nil
	}
	if i := slices.IndexFunc(p.round, func(o report.Snapshot) bool { return o.Index == s.Index }); i >= 0 {
		p.round[i] = s
	} else {
		p.round = append(p.round, s)
	}
	var lines []string
	for _, s := range p.round {
		lines = append(lines, p.lines(s)...)
	}
	var b strings.Builder
	p.erase(&b)
	for _, l := range lines {
		b.WriteString(clip(l, p.columns-1) + "\n")
	}
	p.drawn = len(lines)
	p.write(b.String())
}

// Note prints a permanent line.
func (p *Progress) Note(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var b strings.Builder
	p.erase(&b)
	b.WriteString(WrapLines("loadscript: "+text+"\n", p.columns))
	p.write(b.String())
}

// Done erases the progress display.
func (p *Progress) Done() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var b strings.Builder
	p.erase(&b)
	p.write(b.String())
}

// erase moves back over the drawn lines and clears them.
func (p *Progress) erase(b *strings.Builder) {
	if p.drawn > 0 {
		fmt.Fprintf(b, "\x1b[%dA\r\x1b[J", p.drawn)
		p.drawn = 0
	}
}

// write ignores errors, because a closed terminal must not abort a measurement.
func (p *Progress) write(s string) { _, _ = io.WriteString(p.w, s) }

func (p *Progress) showPlain(s report.Snapshot) {
	key := s.Scenario + "/" + s.Phase + "/" + s.Stage + "/" + s.Fault
	elapsed := s.Elapsed + s.Since // one of them is 0
	if last := p.last[s.Scenario]; key == last.key && elapsed-last.elapsed < plainEvery {
		return
	}
	p.last[s.Scenario] = plain{key, elapsed}
	if s.Elapsed == 0 {
		p.write(s.Scenario + ": " + s.Phase + detail(s) + "\n")
		return
	}
	figures := ""
	for _, f := range downstream(s) {
		figures += ", " + f.Name() + " " + f.Shown()
	}
	if s.Alone {
		p.write(fmt.Sprintf("%s: %s %s, consumed %s, lag %s%s\n", s.Scenario, where(s), loadTime(s),
			report.FormatRate(s.Consumed), humanize.Count(s.Lag), figures))
		return
	}
	text := fmt.Sprintf("%s: %s %s, offered %s, achieved %s, p50 %s, p99 %s, in flight %s", s.Scenario, where(s),
		loadTime(s), report.FormatRate(s.Offered), report.FormatRate(s.Achieved),
		latency(s.P50), latency(s.P99), humanize.Count(s.InFlight))
	if s.Reads {
		text += ", lag " + humanize.Count(s.Lag)
	}
	text += fmt.Sprintf(", errors %s, dropped %s", humanize.Count(s.Errors), humanize.Count(s.Dropped)) + figures
	if s.Violations > 0 {
		text += ", INVARIANT VIOLATIONS " + humanize.Count(s.Violations)
	}
	if s.Fault != "" {
		text += ", fault: " + s.Fault
	}
	p.write(text + "\n")
}

// latency formats a recent percentile, or "-" if no record was acknowledged.
func latency(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return humanize.Latency(int64(d))
}

func where(s report.Snapshot) string {
	if s.Phase == "running" && s.Stage != "" {
		return s.Stage
	}
	return s.Phase
}

// detail formats the progress of the setup or the verification.
func detail(s report.Snapshot) string {
	if s.Detail == "" {
		return ""
	}
	return fmt.Sprintf(" for %s, %s", clock(s.Since), s.Detail)
}

// lines renders a snapshot for a terminal.
func (p *Progress) lines(s report.Snapshot) []string {
	head := p.paint.bold(s.Scenario)
	if s.Count > 1 {
		head += p.paint.dim(fmt.Sprintf(" (%d of %d)", s.Index+1, s.Count))
	}
	head += "  " + where(s)
	if s.Elapsed == 0 {
		return []string{head + detail(s)}
	}
	if s.Alone {
		return append([]string{
			head,
			p.bar(s),
			fmt.Sprintf("  consumed %s  lag %s", report.FormatRate(s.Consumed), humanize.Count(s.Lag)),
		}, p.figureLines(s)...)
	}
	lines := []string{
		head,
		p.bar(s),
		fmt.Sprintf("  offered %s  %s", report.FormatRate(s.Offered), p.achieved(s)),
		fmt.Sprintf("  p50 %s  p99 %s  in flight %s", latency(s.P50), latency(s.P99), humanize.Count(s.InFlight)),
	}
	if s.Reads {
		lines[2] += "  consumed " + report.FormatRate(s.Consumed)
		lines[3] += "  lag " + humanize.Count(s.Lag)
	}
	errors := fmt.Sprintf("  errors %s  dropped %s", humanize.Count(s.Errors), humanize.Count(s.Dropped))
	if s.Errors+s.Dropped > 0 {
		errors = p.paint.bad(errors)
	}
	if s.Violations > 0 {
		errors += p.paint.bad("  invariant violations " + humanize.Count(s.Violations))
	}
	lines = append(append(lines, errors), p.figureLines(s)...)
	if s.Fault != "" {
		lines = append(lines, "  "+p.paint.warn("active fault: "+s.Fault))
	}
	return lines
}

// downstream returns the live figures that follow the fixed ones: those of the replies and the watched groups.
func downstream(s report.Snapshot) []report.Figure {
	return slices.DeleteFunc(slices.Clone(s.Figures), func(f report.Figure) bool {
		m, _ := plan.LookupMetric(f.Metric)
		return !m.Replies && !(f.Polled && f.Unit == plan.UnitDuration)
	})
}

// figureLines fits the downstream figures to the terminal, with the counts of failures in red.
func (p *Progress) figureLines(s report.Snapshot) (lines []string) {
	used := p.columns
	for _, f := range downstream(s) {
		text := "  " + f.Name() + " " + f.Shown()
		if used+columns.Width(text) >= p.columns {
			lines, used = append(lines, ""), 0
		}
		used += columns.Width(text)
		if f.Cumulative && f.Value > 0 {
			text = p.paint.bad(text)
		}
		lines[len(lines)-1] += text
	}
	return lines
}

// bar draws how much of the planned load has run. A load without a planned end has only its time.
func (p *Progress) bar(s report.Snapshot) string {
	if s.Total == 0 {
		return "  " + clock(s.Elapsed)
	}
	done := min(s.Elapsed, s.Total)
	fraction := float64(done) / float64(s.Total)
	width := min(max(p.columns-34, 10), 50)
	full := int(fraction*float64(width) + 0.5)
	return fmt.Sprintf("  %s%s %3.0f%%  %s, %s left", strings.Repeat("█", full), p.paint.dim(strings.Repeat("░", width-full)),
		fraction*100, clock(done), clock(s.Total-done))
}

// achieved formats the achieved rate, in red if it is below 90% of the offered rate.
func (p *Progress) achieved(s report.Snapshot) string {
	text := "achieved " + report.FormatRate(s.Achieved)
	if s.Offered <= 0 {
		return text
	}
	fraction := s.Achieved / s.Offered
	text += fmt.Sprintf(" (%.0f%%)", 100*fraction)
	if fraction < .9 {
		return p.paint.bad(text)
	}
	return text
}

// loadTime formats how much of the planned load has run. The drain and the verification do not add to it.
func loadTime(s report.Snapshot) string {
	if s.Total == 0 {
		return clock(s.Elapsed)
	}
	return clock(min(s.Elapsed, s.Total)) + " of " + clock(s.Total)
}

func clock(d time.Duration) string { return plan.FormatDuration(d.Round(time.Second)) }

// clip truncates a line to the terminal width. Escape sequences have zero width.
func clip(s string, width int) string {
	var b strings.Builder
	n, escape := 0, false
	for _, r := range s {
		switch {
		case r == '\x1b':
			escape = true
		case escape:
			escape = r != 'm'
		default:
			if n += columns.Width(string(r)); n > width {
				continue // keep the escapes that reset the color
			}
		}
		b.WriteRune(r)
	}
	return b.String()
}
