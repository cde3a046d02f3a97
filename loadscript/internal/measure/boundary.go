package measure

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// Boundary divides a sample's counts at the end of a stage or of the warm-up. Dividing them in proportion to time would
// credit a quiet stage with the records of a busy neighbour.
type Boundary struct {
	At time.Duration
	// Traffic holds the counts from the start of the sample until At: first the totals, then those of each submetric.
	Traffic []Traffic
}

// Advance tells the sampler the time on the load clock. A worker calls it before it counts a record, so that the first
// record after a boundary records the totals there. A timer would do so too late on a busy machine.
func (s *Sampler) Advance(now time.Duration) {
	if int64(now) >= s.nextBoundary.Load() {
		s.mu.Lock()
		s.recordBoundaries(now)
		s.mu.Unlock()
	}
}

// recordBoundaries records the boundaries up to the given time. The caller holds mu.
func (s *Sampler) recordBoundaries(now time.Duration) {
	for s.nextBoundary.Load() <= int64(now) {
		at := time.Duration(s.nextBoundary.Load())
		s.boundaries = append(s.boundaries, Boundary{at, s.totals().since(s.last)})
		s.nextBoundary.Store(int64(s.metrics.schedule.NextBoundary(at)))
	}
}

// until returns the counts of the sample up to a time: all of before, and the given fraction of around. The fraction is
// 0 at a boundary, where the counts are exact.
func (t *Sample) until(at time.Duration, index int) (before, around Traffic, fraction float64) {
	from, to, end := time.Duration(t.TNs-t.WidthNs), time.Duration(t.TNs), t.traffic(index)
	if index < 0 || at <= from {
		return Traffic{}, Traffic{}, 0
	}
	if at >= to {
		return end, Traffic{}, 0
	}
	for _, b := range t.Boundaries {
		if b.At > at {
			to, end = b.At, b.Traffic[index]
			break
		}
		from, before = b.At, b.Traffic[index]
	}
	return before, end.Since(before), float64(at-from) / float64(to-from)
}

// Within returns the part of one of the sample's counts that lies in a window.
func (t *Sample) Within(w workload.Window, topic, group string, count func(Traffic) int64) float64 {
	until := func(at time.Duration) float64 {
		before, around, fraction := t.until(at, t.index(topic, group))
		return float64(count(before)) + fraction*float64(count(around))
	}
	return until(w.To) - until(w.From)
}

// JoinBoundaries returns the boundaries of the sum of several generators' samples of the same second.
func JoinBoundaries(samples []Sample) (list []Boundary) {
	times := map[time.Duration]bool{}
	for i := range samples {
		for _, b := range samples[i].Boundaries {
			times[b.At] = true
		}
	}
	for _, at := range slices.Sorted(maps.Keys(times)) {
		sums := make([]Traffic, 1+len(samples[0].Submetrics))
		for i := range samples {
			for index := range sums {
				before, around, fraction := samples[i].until(at, index)
				sums[index] = sums[index].Plus(before).plus(around, fraction)
			}
		}
		list = append(list, Boundary{at, sums})
	}
	return list
}

// BoundaryTotals keeps the running totals at each boundary, which downsampled rows no longer show. The zero value is
// ready to use.
type BoundaryTotals struct {
	running []Traffic
	at      map[time.Duration][]Traffic
}

// Add adds the next sample.
func (b *BoundaryTotals) Add(t *Sample) {
	if b.at == nil {
		b.running = make([]Traffic, 1+len(t.Submetrics))
		b.at = map[time.Duration][]Traffic{0: slices.Clone(b.running)}
	}
	for _, boundary := range t.Boundaries {
		totals := slices.Clone(b.running)
		for i := range totals {
			totals[i] = totals[i].Plus(boundary.Traffic[i])
		}
		b.at[boundary.At] = totals
	}
	for i := range b.running {
		b.running[i] = b.running[i].Plus(t.traffic(i))
	}
}

// Since returns the counts from a boundary to the last sample, as Between does.
func (b *BoundaryTotals) Since(at time.Duration, index int) (_ Traffic, ok bool) {
	from := b.at[at]
	if from == nil {
		return Traffic{}, false
	}
	return b.running[index].Since(from[index]), true
}

// Between returns the counts in a window, for an index of Boundary.Traffic. ok is false unless the window lies between
// two boundaries that the run has reached.
func (b *BoundaryTotals) Between(w workload.Window, index int) (_ Traffic, ok bool) {
	from, to := b.at[w.From], b.at[w.To]
	if from == nil || to == nil || w.To <= w.From {
		return Traffic{}, false
	}
	return to[index].Since(from[index]), true
}
