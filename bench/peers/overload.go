//go:build linux

package main

import (
	"errors"
	"math"
	"time"
)

// overloadLatency is the end-to-end latency from which a side counts as overloaded by a fixed rate. Its percentiles
// would then grow with the duration of the run.
const overloadLatency = 4 * time.Second

var errOverloaded = errors.New("the broker does not keep up with the offered rate")

// overloaded returns the latencies of an overloaded round. They are +Inf rather than absent, so that the round counts in
// the median.
func overloaded() figures {
	got := endToEnd([]time.Duration{0}, 0)
	for key := range got {
		got[key] = math.Inf(1)
	}
	return got
}
