// Package timing counts durations in log-linear buckets, for code that must not allocate or lock: Observe uses only
// atomic additions. The commit log measures flushes with it, and the broker measures requests.
//
// It has no names, labels or formats, and never resets. To measure an interval, subtract two snapshots.
//
// # Buckets
//
//	0        [0, 2^10 ns)                                   under about a microsecond
//	1..108   2^e ns, in 4 equal parts each, e = 10..36      at most 25 % wide
//	109      [2^37 ns, ...)                                 137 s and more
package timing

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// MinExp and MaxExp bound the powers of two, in nanoseconds, that have their own buckets.
	MinExp, MaxExp = 10, 37

	parts   = 4
	buckets = 1 + (MaxExp-MinExp)*parts + 1
)

// Histogram counts durations. The zero value is ready; it must not be copied. Its methods may be called by any goroutine.
type Histogram struct {
	counts [buckets]atomic.Uint64
	sum    atomic.Int64
}

// Observe records a duration. A negative duration counts as 0.
func (h *Histogram) Observe(d time.Duration) {
	d = max(d, 0)
	h.counts[bucketOf(d)].Add(1)
	h.sum.Add(int64(d))
}

func bucketOf(d time.Duration) int {
	e := bits.Len64(uint64(d)) - 1
	switch {
	case e < MinExp:
		return 0
	case e >= MaxExp:
		return buckets - 1
	}
	return 1 + (e-MinExp)*parts + int(uint64(d)>>(e-2))&(parts-1)
}

// lower is where a bucket begins.
func lower(bucket int) time.Duration {
	if bucket == 0 {
		return 0
	}
	e, part := MinExp+(bucket-1)/parts, (bucket-1)%parts
	return time.Duration(1)<<e + time.Duration(part)<<(e-2)
}

// Snapshot is a copy of a Histogram. It may or may not include concurrent observations, but Count always equals the sum
// of its buckets.
type Snapshot struct {
	Count uint64
	Sum   time.Duration

	counts [buckets]uint64
}

// Snapshot copies the counts.
func (h *Histogram) Snapshot() (s Snapshot) {
	s.Sum = time.Duration(h.sum.Load())
	for i := range h.counts {
		s.counts[i] = h.counts[i].Load()
		s.Count += s.counts[i]
	}
	return s
}

// Minus returns s without the observations in part. If part is observed after the whole, its snapshot must be taken
// first.
func (s Snapshot) Minus(part *Snapshot) Snapshot {
	s.Count, s.Sum = s.Count-part.Count, s.Sum-part.Sum
	for i := range s.counts {
		s.counts[i] -= part.counts[i]
	}
	return s
}

// Below counts the durations under 2^exp nanoseconds; MinExp <= exp <= MaxExp.
func (s *Snapshot) Below(exp int) (n uint64) {
	for _, c := range s.counts[:1+(exp-MinExp)*parts] {
		n += c
	}
	return n
}

// WeightedMean returns the mean in which each duration has itself as its weight: the length of the operation that is in
// progress at a random busy moment. Unlike the plain mean, it shows a rare long duration among many short ones. It is at
// most 25 % too high, and 0 if there are no observations.
func (s *Snapshot) WeightedMean() time.Duration {
	var sum, squares float64
	for i, c := range s.counts {
		d := float64(lower(min(i+1, buckets-1)))
		sum, squares = sum+float64(c)*d, squares+float64(c)*d*d
	}
	return time.Duration(squares / max(sum, 1))
}

// Quantile returns an upper bound of the q-quantile that is at most 25 % too high. It returns 0 if there are no
// observations, and the last bucket's lower bound if the quantile is in that bucket.
func (s *Snapshot) Quantile(q float64) time.Duration {
	want := uint64(q * float64(s.Count))
	var seen uint64
	for i, c := range s.counts {
		seen += c
		if c > 0 && seen >= max(want, 1) {
			return lower(min(i+1, buckets-1))
		}
	}
	return 0
}
