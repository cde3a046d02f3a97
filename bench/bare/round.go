package bare

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/cputime"
)

// Tally counts one worker's operations in a round. The worker owns it until the round ends.
type Tally struct {
	Ops     int64 // records or reads
	Bytes   int64 // payload only
	Syncs   int64
	Latency Histogram // per operation, as seen by the worker
}

// Run is the combined result of all workers in a round.
type Run struct {
	Tally
	Elapsed time.Duration // from the start of the first worker to the end of the last
	CPU     time.Duration // user and system time of the whole process
	Mallocs uint64        // heap allocations of the whole process

	AllocatedBytes uint64 // the size of those allocations
}

// OpsPerSecond returns the operation rate.
func (r *Run) OpsPerSecond() float64 { return float64(r.Ops) / r.Elapsed.Seconds() }

// MBPerSecond returns the payload throughput in 10^6 bytes/s.
func (r *Run) MBPerSecond() float64 { return float64(r.Bytes) / 1e6 / r.Elapsed.Seconds() }

// CPUPerGB returns the CPU seconds per 10^9 bytes of payload.
func (r *Run) CPUPerGB() float64 { return r.CPU.Seconds() / (float64(r.Bytes) / 1e9) }

// Round runs work in workers goroutines and waits for them. It sets stop after d (never if d is 0) or when a worker
// fails. It collects garbage first, so that a round does not pay for the previous one.
func Round(d time.Duration, workers int, work func(worker int, t *Tally, stop *atomic.Bool) error) (Run, error) {
	var stop atomic.Bool
	tallies := make([]Tally, workers)
	errs := make([]error, workers)
	runtime.GC()
	var r Run
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cpu, begin := cputime.Used(), time.Now()
	if d > 0 {
		defer time.AfterFunc(d, func() { stop.Store(true) }).Stop()
	}
	var wg sync.WaitGroup
	for i := range workers {
		wg.Go(func() {
			if errs[i] = work(i, &tallies[i], &stop); errs[i] != nil {
				stop.Store(true)
			}
		})
	}
	wg.Wait()
	r.Elapsed, r.CPU = time.Since(begin), cputime.Used()-cpu
	runtime.ReadMemStats(&after)
	r.Mallocs, r.AllocatedBytes = after.Mallocs-before.Mallocs, after.TotalAlloc-before.TotalAlloc
	for i := range tallies {
		r.Merge(&tallies[i])
	}
	return r, errors.Join(errs...)
}

// Merge adds another worker's tally.
func (t *Tally) Merge(o *Tally) {
	t.Ops += o.Ops
	t.Bytes += o.Bytes
	t.Syncs += o.Syncs
	t.Latency.Merge(&o.Latency)
}
