package hist

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// The range of a histogram: 1 µs to 24 h, three significant digits (229 KB).
const (
	Lowest = time.Microsecond
	Max    = 24 * time.Hour
	digits = 3
)

// Histogram is a merged set of latencies. It is not safe for concurrent use.
type Histogram struct {
	hdr     *hdrhistogram.Histogram
	clamped int64
}

// New returns an empty histogram.
func New() *Histogram {
	return &Histogram{hdr: hdrhistogram.New(int64(Lowest), int64(Max), digits)}
}

// Record adds one latency (H2).
func (h *Histogram) Record(d time.Duration) {
	if d > Max {
		h.clamped++
		d = Max
	}
	if err := h.hdr.RecordValue(int64(max(d, 0))); err != nil {
		panic("hist: a value inside the range was rejected: " + err.Error())
	}
}

// Merge adds all of from.
func (h *Histogram) Merge(from *Histogram) {
	if dropped := h.hdr.Merge(from.hdr); dropped != 0 {
		panic("hist: merging equal histograms dropped values")
	}
	h.clamped += from.clamped
}

// MergeAbove adds the latencies of from that exceed limit.
func (h *Histogram) MergeAbove(from *Histogram, limit time.Duration) {
	if from.Max() <= limit && from.clamped == 0 {
		return
	}
	limit = min(limit, Max-1) // a clamped latency may exceed any limit
	for _, bar := range from.hdr.Distribution() {
		if bar.Count > 0 && bar.To > int64(limit) {
			if err := h.hdr.RecordValues(bar.From, bar.Count); err != nil {
				panic("hist: a value of an equal histogram was rejected: " + err.Error())
			}
		}
	}
	h.clamped += from.clamped
}

// Reset empties the histogram.
func (h *Histogram) Reset() {
	h.hdr.Reset()
	h.clamped = 0
}

// Count is the number of latencies recorded.
func (h *Histogram) Count() int64 { return h.hdr.TotalCount() }

// Clamped is how many of them were above Max.
func (h *Histogram) Clamped() int64 { return h.clamped }

// ClampedAt reports whether the q-quantile of n latencies is among the clamped ones, and thus only a lower bound.
func ClampedAt(n, clamped int64, q float64) bool {
	return clamped > 0 && float64(clamped) >= (1-q)*float64(n)
}

// Quantile returns the q-quantile for q in [0, 1], or 0 if the histogram is empty.
func (h *Histogram) Quantile(q float64) time.Duration {
	if h.Count() == 0 {
		return 0
	}
	return time.Duration(h.hdr.ValueAtQuantile(q * 100))
}

// Mean is the arithmetic mean; 0 when empty.
func (h *Histogram) Mean() time.Duration {
	if h.Count() == 0 {
		return 0
	}
	return time.Duration(h.hdr.Mean())
}

// Max returns the highest latency, or 0 if the histogram is empty.
func (h *Histogram) Max() time.Duration { return h.Quantile(1) }

// Min returns the lowest latency, or 0 if the histogram is empty.
func (h *Histogram) Min() time.Duration {
	if h.Count() == 0 {
		return 0
	}
	return time.Duration(h.hdr.Min())
}

// Enough reports whether the histogram has enough samples for quantile q to be meaningful: n >= 10/(1-q).
func (h *Histogram) Enough(q float64) bool { return Enough(h.Count(), q) }

// Enough reports whether n samples suffice for quantile q: at least ten must lie above it.
func Enough(n int64, q float64) bool {
	if q >= 1 {
		return n > 0 // one sample defines a maximum
	}
	return float64(n)*(1-q) >= 10-1e-6
}

// Point is one point of the percentile curve.
type Point struct {
	Quantile float64
	Value    time.Duration
}

// Curve samples the quantile function as HDR plots do: evenly in log(1/(1-q)), with perHalf points for each halving of
// the tail, as far as the samples reach.
func (h *Histogram) Curve(perHalf int) []Point {
	n := h.Count()
	if n == 0 {
		return nil
	}
	points := []Point{{0, h.Min()}}
	left := 1.0
	for left*float64(n) >= 1 {
		for i := 1; i <= perHalf; i++ {
			q := 1 - left*(1-0.5*float64(i)/float64(perHalf))
			points = append(points, Point{q, h.Quantile(q)})
		}
		left /= 2
	}
	return append(points, Point{1, h.Max()})
}

// Summary is a histogram's count, main percentiles and maximum.
type Summary struct {
	Count                   int64
	P50, P90, P99, P999, Hi time.Duration
}

// Summary summarizes the histogram.
func (h *Histogram) Summary() Summary {
	if h.Count() == 0 {
		return Summary{}
	}
	v := h.hdr.ValueAtPercentilesSlice([]float64{50, 90, 99, 99.9})
	d := func(i int) time.Duration { return time.Duration(v[i]) }
	return Summary{h.Count(), d(0), d(1), d(2), d(3), h.Max()}
}

// Recorder holds one worker's latencies of the current second, in a histogram per slot. It is safe for concurrent use;
// Fold contends for its mutex once a second.
type Recorder struct {
	mu    sync.Mutex
	slots []*Histogram // guarded by mu; nil until used
	pool  *sync.Pool
	parts []*Part // the parts that its latencies also count toward
}

// Record adds a latency to the slot.
func (r *Recorder) Record(slot int, d time.Duration) {
	r.mu.Lock()
	h := r.slots[slot]
	if h == nil {
		h = r.pool.Get().(*Histogram)
		r.slots[slot] = h
	}
	h.Record(d)
	r.mu.Unlock()
}

// take moves the used histograms into the given slice.
func (r *Recorder) take(into []*Histogram) {
	r.mu.Lock()
	for i, h := range r.slots {
		into[i] = h
		r.slots[i] = nil
	}
	r.mu.Unlock()
}

// Series is one latency metric of a scenario: its workers' recorders, the last second and the slots. One goroutine at a
// time calls its methods; others use the recorders.
type Series struct {
	recorders []*Recorder
	slots     []*Histogram
	pool      sync.Pool
	taken     []*Histogram
	second    *Histogram
	parts     []*Part
}

// NewSeries returns a metric with the given number of slots.
func NewSeries(slots int) *Series {
	s := &Series{slots: make([]*Histogram, slots), taken: make([]*Histogram, slots), second: New()}
	s.pool.New = func() any { return New() }
	for i := range s.slots {
		s.slots[i] = New()
	}
	return s
}

// Recorder returns a new recorder whose latencies also count toward the non-nil parts. Call it before the first Fold.
func (s *Series) Recorder(parts ...*Part) *Recorder {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return p == nil })
	r := &Recorder{slots: make([]*Histogram, len(s.slots)), pool: &s.pool, parts: parts}
	s.recorders = append(s.recorders, r)
	return r
}

// Fold ends the current second. It merges everything recorded since the last Fold into the slots, and returns its
// summary (H1).
func (s *Series) Fold() Summary {
	if s.second.Count() > 0 { // Reset is expensive, so skip it when empty
		s.second.Reset()
	}
	for _, p := range s.parts {
		p.next()
	}
	for _, r := range s.recorders {
		r.take(s.taken)
		for slot, h := range s.taken {
			if h == nil {
				continue
			}
			s.slots[slot].Merge(h)
			s.second.Merge(h)
			for _, p := range r.parts {
				p.add(slot, h)
			}
			h.Reset()
			s.pool.Put(h)
		}
	}
	return s.second.Summary()
}

// Second returns the histogram of the last Fold. It is read-only and valid until the next Fold.
func (s *Series) Second() *Histogram { return s.second }

// Slot returns the read-only histogram of a slot, over all folded seconds.
func (s *Series) Slot(i int) *Histogram { return s.slots[i] }

// Taken holds the histograms that Take removed from a series.
type Taken struct {
	slots []*Histogram
	parts []Part
}

// Take folds the series, replaces its slots with empty ones, and returns the old ones, which the caller then owns.
func (s *Series) Take() Taken {
	s.Fold()
	out := Taken{slots: slices.Clone(s.slots)}
	for i := range s.slots {
		s.slots[i] = New()
	}
	for _, p := range s.parts {
		out.parts = append(out.parts, *p)
		*p = newPart(slices.Collect(maps.Keys(p.slots)))
	}
	return out
}

// Put restores the slots that Take returned.
func (s *Series) Put(taken Taken) {
	copy(s.slots, taken.slots)
	for i := range taken.parts {
		*s.parts[i] = taken.parts[i]
	}
}

// Merged merges the slots [lo, hi) into a new histogram.
func (s *Series) Merged(lo, hi int) *Histogram {
	h := New()
	for _, slot := range s.slots[lo:hi] {
		h.Merge(slot)
	}
	return h
}
