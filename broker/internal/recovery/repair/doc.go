// Package repair restores this broker's corrupt replicas from other copies. It fetches before it deletes.
//
//	corrupt range ──▶ patch: fetch its batches from any replica or the bucket, verify, write in place ──▶ intact
//	                    │ fails, or the log does not open
//	                    ▼
//	a leader transfers leadership to an in-sync replica without known corruption
//	                    ▼
//	the new leader verifies its whole log ──▶ leave the ISR in a new epoch ──▶ set the log aside, and replicate it again
//
// A patch fails if every copy of a batch is corrupt, or if compaction has left the range different on the other
// replicas. The engine verifies and writes patches (engine.Log.Repair), and the gate
// of package reconcile removes a log that this package has condemned.
//
//	core.go      Core: what to do next about each damaged replica; no I/O, no clock
//	repairer.go  Repairer: finds the damaged replicas, and carries out the Core's actions
//	sources.go   the other replicas and the bucket as sources of a patch
//	server.go    the calls of other brokers' repairs
//
// # Invariants
//
//	D1  A patch deletes nothing, and writes only bytes that match the log's own checksums.
//	D2  A log is condemned only after the leader has verified all of its own, and reaches this replica's high watermark. The
//	    verdict lapses with that leader, and with any epoch but the one that leaving the ISR begins. It is no evidence for
//	    a deletion, because the leader's disk may fail before the replacement is complete.
//	D3  A log is removed only while the metadata lets this broker not lead it (reconcile.Electable).
//	D4  Leadership moves only to a replica without known corruption, so it does not circle among damaged ones.
//
// # Sources of a patch
//
// The source is not trusted (D1), so any replica may supply the batches, even one that is out of sync or damaged in the
// same block.
//
// A compacted range is not merged with another replica's version. Each replica removes tombstones on its own schedule,
// so a mix could resurrect a deleted key. If the bytes differ, the whole replica is replaced.
package repair
