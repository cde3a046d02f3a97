package evaluate

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// point is a metric's value over the interval of the given width that ends at at.
type point struct {
	at, width time.Duration
	value     float64
}

// stability describes how constant a metric was over a window.
type stability struct {
	full   bool    // the samples cover the whole window
	slope  float64 // change of the least-squares line over the window, as a fraction of the mean
	spread float64 // largest deviation from the mean, as a fraction of the mean
}

// within reports whether the window is full and both slope and spread are within the fraction.
func (l stability) within(fraction float64) bool {
	return l.full && math.Abs(l.slope) <= fraction && l.spread <= fraction
}

// minPoints is the number of points that a window needs, because a line fits any two.
const minPoints = 3

// stabilityOf examines the newest points that cover the duration over. It uses fio's two steady-state criteria: slope
// detects drift, and deviation detects oscillation.
func stabilityOf(samples []point, over time.Duration) stability {
	if len(samples) == 0 {
		return stability{}
	}
	from := len(samples)
	var have time.Duration
	for from > 0 && have < over {
		from--
		have += samples[from].width
	}
	recent := samples[from:]
	l := stability{full: have >= over && len(recent) >= minPoints}
	n := float64(len(recent))
	var meanT, meanV float64
	for _, p := range recent {
		meanT += p.at.Seconds() / n
		meanV += p.value / n
	}
	var tt, tv float64
	for _, p := range recent {
		dt, dv := p.at.Seconds()-meanT, p.value-meanV
		tt += dt * dt
		tv += dt * dv
		l.spread = max(l.spread, math.Abs(dv))
	}
	if tt > 0 {
		l.slope = tv / tt * have.Seconds()
	}
	switch {
	case meanV != 0:
		l.slope, l.spread = l.slope/math.Abs(meanV), l.spread/math.Abs(meanV)
	case l.spread > 0:
		l.slope, l.spread = math.Inf(1), math.Inf(1)
	}
	return l
}

// SteadyDetector watches a metric during the warm-up and detects when it is steady.
type SteadyDetector struct {
	steady *plan.Steady
	done   chan struct{} // closed once the metric is steady

	mu      sync.Mutex
	samples []point // mu guards this and all fields below
	last    stability
	over    bool
}

// NewSteadyDetector returns a detector for the given criterion.
func NewSteadyDetector(steady *plan.Steady) *SteadyDetector {
	return &SteadyDetector{steady: steady, done: make(chan struct{})}
}

// Done returns a channel that is closed once the metric is steady.
func (w *SteadyDetector) Done() <-chan struct{} { return w.done }

// Observe consumes a row of the warm-up.
func (w *SteadyDetector) Observe(row report.Second) {
	v, ok := row.Value(w.steady.Metric, w.steady.Stat, "")
	w.mu.Lock()
	defer w.mu.Unlock()
	if !ok || w.over || row.WidthNs < int64(time.Second)/2 { // the warm-up's last row is partial
		return
	}
	w.samples = append(w.samples, point{time.Duration(row.TNs), time.Duration(row.WidthNs), v})
	w.last = stabilityOf(w.samples, w.steady.Over)
	if w.last.within(w.steady.Within) {
		w.over = true
		close(w.done)
	}
}

// String describes how steady the metric became.
func (w *SteadyDetector) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.samples) == 0:
		return "no samples"
	case !w.last.full:
		return fmt.Sprintf("%d samples, less than the window", len(w.samples))
	}
	return fmt.Sprintf("slope %.1f %%, spread %.1f %%", w.last.slope*100, w.last.spread*100)
}
