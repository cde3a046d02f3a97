package observe

import (
	"slices"
	"time"
)

// The history's resolution and length.
const (
	Interval  = 5 * time.Second
	Retention = time.Hour

	maxSamples = int(Retention / Interval)
	maxSeries  = 4000 // 12 MB
)

// Unknown is the value of a point without data. Measured values are never negative.
const Unknown = -1

// Series is the points of a Window, oldest first. The last one is at most an Interval old.
type Series []float32

// Last returns the latest point, or Unknown.
func (s Series) Last() float64 {
	if len(s) == 0 {
		return Unknown
	}
	return float64(s[len(s)-1])
}

// plus returns the sum of two Series of one Window. A nil s is the empty sum. A point is Unknown if either term is.
func (s Series) plus(o Series) Series {
	if s == nil {
		return slices.Clone(o)
	}
	for i := range s {
		if len(o) != len(s) || s[i] < 0 || o[i] < 0 {
			s[i] = Unknown
		} else {
			s[i] += o[i]
		}
	}
	return s
}

// highest is like plus, but takes the larger of the known values.
func (s Series) highest(o Series) Series {
	if s == nil {
		return slices.Clone(o)
	}
	for i := range min(len(s), len(o)) {
		s[i] = max(s[i], o[i])
	}
	return s
}

func (r *Rates) add(o Rates) {
	r.BytesIn, r.RecordsIn, r.BytesOut = r.BytesIn.plus(o.BytesIn), r.RecordsIn.plus(o.RecordsIn), r.BytesOut.plus(o.BytesOut)
}

// shape returns the number of points, and of samples in each.
func (w Window) shape() (points, each int) {
	samples := min(max(int(w.Length/Interval), 1), maxSamples)
	each = 1
	if w.Points > 0 {
		each = (samples-1)/min(w.Points, samples) + 1
	}
	return samples / each, each
}

// Step returns the time between two points.
func (w Window) Step() time.Duration {
	_, each := w.shape()
	return time.Duration(each) * Interval
}

// track stores the samples of one value. Most values are constant, as is the traffic of an idle topic, so a track takes
// memory only from its first nonzero sample until an hour after its last. The zero track has no samples.
type track struct {
	samples []float32 // a ring indexed by the sample number; nil: all are zero
	first   int       // number of the first sample; earlier ones are Unknown
	next    int       // number of the next sample
	nonzero int       // number of the last nonzero sample
}

// trackPool counts the tracks that hold memory (V3).
type trackPool struct{ used int }

// set records v as the samples up to number n, exclusive.
func (t *track) set(pool *trackPool, n int, v float32) {
	if v != 0 && t.samples == nil && (v < 0 || pool.used >= maxSeries) {
		t.first, t.next = n, n // nothing so far was worth keeping
		return
	}
	if v != 0 && t.samples == nil {
		t.samples = make([]float32, maxSamples)
		pool.used++
	}
	for i := max(t.next, n-maxSamples); i < n && t.samples != nil; i++ {
		t.samples[i%maxSamples] = v
	}
	t.next = n
	if v != 0 {
		t.nonzero = n - 1
	} else if n-t.nonzero > maxSamples {
		t.free(pool)
	}
}

func (t *track) free(pool *trackPool) {
	if t.samples != nil {
		t.samples = nil
		pool.used--
	}
}

// at returns a sample by its number.
func (t *track) at(n int) float32 {
	switch {
	case n < t.first || n >= t.next || n < t.next-maxSamples:
		return Unknown
	case t.samples == nil:
		return 0
	}
	return t.samples[n%maxSamples]
}

// series returns the latest samples. A point is the mean of its known samples or, with peak, the largest.
func (t *track) series(w Window, peak bool) Series {
	points, each := w.shape()
	s := make(Series, points)
	for i := range s {
		var sum, most, known float32
		for n := range each {
			if v := t.at(t.next - (points-i)*each + n); v >= 0 {
				sum, most, known = sum+v, max(most, v), known+1
			}
		}
		switch {
		case known == 0:
			s[i] = Unknown
		case peak:
			s[i] = most
		default:
			s[i] = sum / known
		}
	}
	return s
}
