package memory

import "math"

// Sizes are the sizes of the memory budgets, in bytes.
type Sizes struct {
	Requests      int64 // in-flight requests of all connections
	Responses     int64 // decoded requests and unsent responses, in the heap (Pool)
	Decompression int64 // of batches
	Cache         int64 // the newest small batches
	Cleaner       int64 // the key map of compaction

	Replication int64 // fetch responses that a follower has not written yet
	LargeCache  int64 // the newest large batches
	ColdReads   int64 // reads from the disk, and read-ahead
	RemoteCache int64 // downloads from tiered storage, in the heap
}

// Plan is the result of dividing a limit.
type Plan struct {
	Sizes
	Limit int64 // what was divided; math.MaxInt64: none
	Heap  int64 // the Go collector's limit in bytes; math.MaxInt64: none

	Connections int // the most that may be open
}

// bytesPerConnection is how much of the limit allows one connection. A connection takes less than half of it: two
// stacks, its buffers and its allowance. The default max.connections fits in 1 GiB.
const bytesPerConnection = 96 << 10

// Divide reduces the wanted sizes to fit a limit. The budgets stay below it in total even if it comes from GOMEMLIMIT,
// which covers only the Go runtime's memory.
//
// The heap gets four fifths of the remainder. The last fifth is a margin for kernel stacks, mapped indexes and the
// collector's overshoot.
func Divide(limit int64, w Sizes) Plan {
	if limit == math.MaxInt64 {
		return Plan{w, limit, math.MaxInt64, math.MaxInt32}
	}
	p := Plan{Limit: limit, Sizes: Sizes{
		Requests:      min(w.Requests, limit/2),
		Responses:     min(w.Responses, limit/4),
		Decompression: min(w.Decompression, limit/8),
		Cache:         min(w.Cache, limit/16),
		Cleaner:       min(w.Cleaner, limit/8),

		Replication: min(w.Replication, limit/16),
		LargeCache:  min(w.LargeCache, limit/16),
		ColdReads:   min(w.ColdReads, limit/32),
		RemoteCache: min(w.RemoteCache, limit/8),
	}}
	p.Heap = (limit - p.Requests - p.Cache - p.Replication - p.LargeCache - p.ColdReads) / 5 * 4
	p.Connections = int(min(max(limit/bytesPerConnection, 1), math.MaxInt32))
	return p
}

// Holding returns the plan for a heap that holds so many bytes of clients' state and connections. Requests can wait and
// state cannot, so the requests give way, down to an eighth of the limit.
func (p Plan) Holding(bytes int64) Plan {
	// The collector needs half as much again, and half of the planned heap is for other uses.
	lacking := bytes/2*3 - p.Heap/2
	if lacking <= 0 || p.Requests <= p.Limit/8 {
		return p
	}
	p.Requests = max(p.Requests-lacking, p.Limit/8)
	return Divide(p.Limit, p.Sizes)
}

// RequestsBeside returns the budget of requests while the kernel's socket buffers hold so many bytes. Requests give way
// to those too, down to a sixteenth of the limit.
func (p Plan) RequestsBeside(socketBytes int64) int64 {
	return max(p.Requests-socketBytes, min(p.Requests, p.Limit/16))
}
