// Package memory finds the broker's memory limit, divides it into budgets, and enforces them. It knows nothing of
// requests, topics or settings.
//
//	plan := memory.Divide(memory.Limit(os.DirFS("/")).Bytes, memory.Sizes{Requests: 512 << 20})
//
//	limit ──▶ in-flight requests      at most half; off-heap (Buffers)
//	      ──▶ socket buffers          about a quarter at most, taken from the requests while it is needed
//	      ──▶ responses               at most a quarter, with decoded requests; in the Go heap (Pool)
//	      ──▶ decompression           at most an eighth, and 16 MiB per processor
//	      ──▶ caches and compaction   reduced under a small limit
//	      ──▶ replication             at most a sixteenth, in a cluster; off-heap (Buffers)
//	      ──▶ remote reads            at most an eighth, with tiered storage; in the heap
//	      ──▶ Go heap                 the rest, as the collector's limit (GOMEMLIMIT)
//
// Within the heap, one State limits all that clients create: topics, groups, producers and transactions. As that grows,
// the heap takes memory from the in-flight requests (Plan.Holding).
//
// # Invariants
//
//	M1  A Budget never grants more than its size, except to a single oversized claim that holds it alone.
//	M2  Idle buffers stay resident only within the free part of their budget.
//	M3  Leases never wait for each other in a cycle: a lease waits only for a higher tier than it holds.
//	M4  A request waits for memory for at most MaxWait. Meanwhile stalled leases are evicted, the largest first.
//	M5  No request waits for memory that a parked lease holds. The largest holder gives way first.
package memory
