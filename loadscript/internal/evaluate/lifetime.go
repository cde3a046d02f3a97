package evaluate

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// lifetime holds a metric's values between two restarts. When it has maxLifetimePoints, it discards every other one and
// halves its sampling rate.
type lifetime struct {
	pids       []int
	begin, end time.Duration // of its first and last sample, warm-up included
	points     []point
	seen       int // values offered
	stride     int // values per point
}

const maxLifetimePoints = 2048

// add extends the lifetime to the given time, and records the value if use is set.
func (l *lifetime) add(at time.Duration, y float64, use bool) {
	l.end = at
	if !use {
		return
	}
	if len(l.points) == maxLifetimePoints {
		for i := range maxLifetimePoints / 2 {
			l.points[i] = l.points[2*i]
		}
		l.points, l.stride = l.points[:maxLifetimePoints/2], 2*l.stride
	}
	if l.seen%l.stride == 0 {
		l.points = append(l.points, point{at: at, value: y})
	}
	l.seen++
}

// fit is a least-squares line through the steady state of one or more lifetimes. Values are in the trend's unit, and
// the slope is per its unit of time. The zero value means that there is no line.
type fit struct {
	slope, level float64 // level is the magnitude of the mean
	// The largest fall and rise of the values relative to a line with the limit's slope. They measure the noise in a way
	// that growth cannot inflate: a steeper or a sudden leak only makes the fall smaller.
	fall, rise float64

	weight            float64       // the sum of squared time deviations, by which least squares weights a lifetime
	span, longest     time.Duration // of steady state: in all, and in one lifetime
	points, lifetimes int
}

// fit fits the second half of the lifetime.
func (l *lifetime) fit(p plan.Trend) fit {
	from := slices.IndexFunc(l.points, func(q point) bool { return q.at >= l.begin+(l.end-l.begin)/2 })
	if from < 0 || len(l.points)-from < 2 {
		return fit{}
	}
	steady := l.points[from:]
	span := steady[len(steady)-1].at - steady[0].at
	f := fit{span: span, longest: span, points: len(steady), lifetimes: 1}
	smooth := medians(steady)
	var meanT, meanY float64
	for _, q := range smooth {
		meanT, meanY = meanT+float64(q.at)/float64(p.Per), meanY+q.value
	}
	meanT, meanY = meanT/float64(len(smooth)), meanY/float64(len(smooth))
	scale := 1.0
	if p.Relative && meanY != 0 { // No metric is negative, so one whose mean is 0 is flat.
		scale = math.Abs(meanY)
	}
	if span <= 0 {
		return fit{}
	}
	var tt, ty float64
	low, high := math.Inf(1), math.Inf(-1)
	for _, q := range smooth {
		t, y := float64(q.at)/float64(p.Per)-meanT, (q.value-meanY)/scale
		tt, ty = tt+t*t, ty+t*y
		excess := y - p.Value*t
		low, high = min(low, excess), max(high, excess)
		f.fall, f.rise = max(f.fall, high-excess), max(f.rise, excess-low)
	}
	f.slope, f.level, f.weight = ty/tt, math.Abs(meanY)/scale, tt*float64(len(steady)*l.stride)/float64(len(smooth))
	return f
}

// The fit uses the medians of at most maxBuckets groups of at least minBucketPoints consecutive points, so that a
// garbage collection, a fault or a shutdown does not move it.
const (
	maxBuckets      = 32
	minBucketPoints = 3
)

// medians returns the median time and value of each bucket, or the points themselves if there are too few for two.
func medians(points []point) (list []point) {
	n := min(maxBuckets, len(points)/minBucketPoints)
	if n < 2 {
		return points
	}
	for i := range n {
		bucket := points[i*len(points)/n : (i+1)*len(points)/n]
		values := make([]float64, len(bucket))
		for j, q := range bucket {
			values[j] = q.value
		}
		slices.Sort(values)
		lo, hi := (len(bucket)-1)/2, len(bucket)/2
		list = append(list, point{at: (bucket[lo].at + bucket[hi].at) / 2, value: (values[lo] + values[hi]) / 2})
	}
	return list
}

// plus pools two fits into one with a common slope.
func (f fit) plus(g fit) fit {
	weight := f.weight + g.weight
	if weight == 0 {
		return fit{}
	}
	mean := func(a, b float64) float64 { return (a*f.weight + b*g.weight) / weight }
	return fit{
		slope: mean(f.slope, g.slope), level: mean(f.level, g.level), fall: mean(f.fall, g.fall), rise: mean(f.rise, g.rise),
		weight: weight,
		span:   f.span + g.span, longest: max(f.longest, g.longest), points: f.points + g.points, lifetimes: f.lifetimes + g.lifetimes,
	}
}

func (f fit) longEnough(p plan.Trend) bool { return p.LongEnough(f.points, f.span, f.longest) }

// Filling caches explain modest growth in a short run: a healthy broker gains a fifth between its fifth and tenth minute.
const (
	minRunawaySpan = 270 * time.Second // of steady state, in a lifetime of ten minutes
	startUpGrowth  = 0.4               // of the mean
)

// runaway reports whether a steady state that is too short for a slope has already grown by more than start-up and a
// whole unit of the limit allow. That verdict needs no extrapolation.
func (f fit) runaway(p plan.Trend) bool {
	growth := min(f.slope*float64(f.longest)/float64(p.Per), f.rise) - f.fall // the line alone overstates a single step
	return isUpper(p.Op) && !f.longEnough(p) && f.points >= plan.MinTrendPoints && f.longest >= minRunawaySpan &&
		!compare(f.slope, p.Op, p.Value) && growth > max(p.Value, 0)+startUpGrowth*f.level
}

// noisy reports whether the line departs from the limit by less than the values moved in the opposite direction.
func (f fit) noisy(p plan.Trend) bool {
	excess := (f.slope - p.Value) * float64(f.longest) / float64(p.Per)
	if excess > 0 {
		return excess < f.fall
	}
	return -excess < f.rise
}
