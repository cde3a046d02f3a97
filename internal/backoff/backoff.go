// Package backoff computes the delays of exponential backoff. It has no clock, so pure cores can use it.
package backoff

import "time"

// Next returns the delay that follows last: twice as long, but between first and limit. A last of 0 starts the sequence.
func Next(last, first, limit time.Duration) time.Duration {
	if last > limit/2 {
		return limit
	}
	return min(max(2*last, first), limit)
}

// After returns the delay after that many earlier delays.
func After(earlier int, first, limit time.Duration) time.Duration {
	d := Next(0, first, limit)
	for ; earlier > 0 && d > 0 && d < limit; earlier-- {
		d = Next(d, first, limit)
	}
	return d
}
