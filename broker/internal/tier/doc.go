// Package tier is the data path of tiered storage. A partition's leader uploads committed offset ranges, commits a
// pointer to their manifest in the metadata, applies the total retention, and reads what is no longer local. The engine
// and replication see only the local log, and a follower reads the bucket only to repair corrupt records.
//
//	Start                 local start          End           last stable offset
//	  │◀─── only in the bucket ──▶│◀─── in both ──▶│◀─── only local ──▶│
//
//	manager.go    Manager: polls the local replicas, and schedules the leaders' rounds
//	enable.go     the store check, raising remote.storage.version, the bucket's owner and its mount
//	commits.go    pointer commits, batched per broker
//	leader.go     what one leader has to do next; no I/O
//	round.go      one round: retention, uploads, a new manifest, its commit
//	repair.go     checking objects, and uploading the local records of missing or corrupt ones again
//	refill.go     downloading the compacted log of a new leader that is behind the bucket
//	copies.go     confirming the old log of such a leader in the bucket, and restoring missing objects from it
//	txns.go       transactions whose markers lie beyond the upload; pure
//	schemas.go    uploading _schemas before the records that need it
//	object.go     cutting the log into objects, and uploading one
//	extent.go     streaming a range of the local log
//	retention.go  the total retention
//	read.go       Log: reads by offset from either tier
//	uploaded.go   reads from the bucket of what is also local, for repairs
//	lookup.go     lookups by timestamp and by leader epoch
//	times.go      the bound on remote timestamps, with which the local log answers lookups alone
//	checkpoint.go that bound and the suspect objects, in the data directory
//	download.go   manifests, tables and chunks through the cache; read-ahead
//	cache.go      the memory budget and the download queue
//	limits.go     concurrency, throttles, backoff, and what counts as an outage
//	stats.go      counters for metrics
//
// Package format defines the objects, and decisions.CommitPointers decides about commits.
//
// # Invariants
//
//	R1  A local record is deleted only below the committed End or Start. Above them, compaction removes no tombstone or marker.
//	R2  Only records below the last stable offset are uploaded.
//	R3  No object is overwritten. A pointer is committed only after everything that it references is stored and confirmed.
//	R4  A pointer changes only in the current leader epoch, on top of its predecessor. A manifest references only its
//	    predecessor's objects and new ones.
//	R5  Start never decreases, and without compaction neither does End. Every record from Start to the high watermark is
//	    in the bucket or on the leader.
//	R6  An offset has the same batch in the bucket and on the leader, compaction aside.
//	R7  No remote byte is served unchecked. A store failure never yields an out-of-range error or skips records.
//	R8  Produce, replication, elections, local reads, start and shutdown never wait for the bucket. Only a leader
//	    that must download its compacted log does, and transactions for R12.
//	R9  The cache stays within its budget, unless one batch takes over a quarter of it. An upload holds one chunk in memory.
//	R10 Local retention confirms an object again just before it relies on it, unless the store has been down for a whole
//	    retention interval. It deletes nothing while an object is suspect, or the cluster is detached.
//	R11 A pointer is committed after that of _schemas has every schema that its records can use.
//	R12 A leader that lacks the marker of an uploaded transaction appends it before any other transactional batch.
//
// # Locks
//
// leader.mu, cache.mu and checkpoint.mu are never held across I/O. Only checkpoint.mu is taken with another held.
//
// # Reads
//
// A fetch below the local start never waits for the bucket. It returns cached chunks, or starts a download that wakes
// it and may outlive it. A follower redirects such a fetch to the leader.
//
// Chunks and manifests share one cache of 256 MiB, or an eighth of the memory limit. There is no disk cache. Chunks are
// in the Go heap, because the kernel's copies dominate and a buffer pool adds no measurable throughput. Those in an
// unsent response count as response memory, so a client that stops reading cannot fill the cache.
//
// A lookup by timestamp returns the first match, so the local log can answer it only if no earlier record matches. Each
// replica therefore keeps the largest timestamp of the segments that it has deleted.
package tier
