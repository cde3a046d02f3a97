// Package memory says how much memory the broker may have, and deals it out: so much for requests, so much to open compressed batches in, the
// rest for Go's heap. It knows no request, topic or setting.
//
//	plan := memory.Divide(memory.Limit(os.DirFS("/")), memory.Wish{Requests: 512 << 20})
//
//	limit ──▶ requests in work        at most half; outside Go's heap (Buffers)
//	      ──▶ responses               at most a quarter, with decoded requests; in Go's heap (Pool)
//	      ──▶ opening of batches      at most an eighth, at most 16 MiB for each processor
//	      ──▶ caches and compaction   less than usual where there is little
//	      ──▶ replication             at most a sixteenth, in a cluster; outside Go's heap (Buffers)
//	      ──▶ Go                      the rest: the collector keeps below it (GOMEMLIMIT)
//
// # Invariants
//
//	M1  What a Budget has out is never more than its size, but for one claim that is larger than all of it and is out alone.
//	M2  Buffers that nobody has keep memory only within what their budget has free.
//	M3  Leases never wait for each other in a cycle: a lease waits only for a higher tier than it holds.
//	M4  A request waits for memory for at most MaxWait. Meanwhile leases that have stalled are evicted, the largest first.
package memory
