package memory

import "math"

// Wish is what each may have where there is enough for all. Bytes.
type Wish struct {
	Requests  int64 // in work, over all connections
	Responses int64 // of decoded requests and unsent responses, in the heap (Pool)
	Opening   int64 // of compressed batches
	Cache     int64 // of the newest small batches
	Cleaner   int64 // of a compaction's keys

	Replication int64 // of fetch responses that a follower has not written yet
	LargeCache  int64 // of the newest large batches
}

// Plan is what each gets, in bytes.
type Plan struct {
	Wish
	Heap int64 // that Go's collector keeps below; math.MaxInt64: no limit

	Connections int // that may be open
}

// bytesPerConnection is how much of the limit allows one connection. A connection takes less than half of it: two stacks, its buffers and its
// allowance. The default max.connections fits in 1 GiB.
const bytesPerConnection = 96 << 10

// Divide deals a limit out. Where it is GOMEMLIMIT, which bounds only what Go knows of, it comes to the same: all together stay below it.
//
// A fifth of what is left to Go is more than the collector may reach: it is the margin for stacks of the kernel, mapped indexes, and a limit
// that is met late.
func Divide(limit int64, w Wish) Plan {
	if limit == math.MaxInt64 {
		return Plan{w, math.MaxInt64, math.MaxInt32}
	}
	p := Plan{Wish: Wish{
		Requests:  min(w.Requests, limit/2),
		Responses: min(w.Responses, limit/4),
		Opening:   min(w.Opening, limit/8),
		Cache:     min(w.Cache, limit/16),
		Cleaner:   min(w.Cleaner, limit/8),

		Replication: min(w.Replication, limit/16),
		LargeCache:  min(w.LargeCache, limit/16),
	}}
	p.Heap = (limit - p.Requests - p.Cache - p.Replication - p.LargeCache) / 5 * 4
	p.Connections = int(min(max(limit/bytesPerConnection, 1), math.MaxInt32))
	return p
}
