// Package verify lets the in-sync replicas of a partition prove that they agree. Its leader asks each for a digest of the
// same range (engine.View), and compares them.
//
//	             ┌─ all equal ──▶ a reassignment may delete the replicas that it removes
//	digests ─────┤
//	             └─ differ ──▶ again, with another salt ──▶ the same groups: a difference
//	                                                          │ no majority: it is only reported
//	                                                          ▼
//	a leader in the minority transfers leadership ──▶ leave the ISR ──▶ set the log aside, and replicate it again
//
// The package does not choose between copies without a majority, does not compare the bucket, and leaves corruption to
// package repair.
//
//	comparison.go    Comparison: the requests of one comparison, and what their answers prove; no I/O, no clock
//	result.go        Result: which replicas agree, and what follows from that
//	core.go          Core: follows the metadata, and decides what a result means; no I/O, no clock. It includes
//	  task.go          when a partition is compared
//	  remedy.go        what a replica does about a difference
//	  evidence.go      whether the records of an old copy exist elsewhere
//	verifier.go      Verifier: the shell, which runs the comparisons
//	digests.go       asking replicas for digests, and computing the local ones
//	throttle.go      the rate of the comparison that a reassignment waits for
//	outvoted.go      carrying out the remedies
//	inquiries.go     asking the leaders about the old copies
//	witnesses.go     asking the ISR about the copies of unconfirmed records
//	report.go        results for the admin client, the controller and the metrics
//
// # Invariants
//
//	V1  Only committed records are compared, and the outcome of a transaction only below the last stable offset, so no
//	    later append or election changes a digest.
//	V2  A difference counts only if a second reading, with another salt, divides the replicas in the same way.
//	V3  A replica is replaced only if more than half of the partition's replicas, and at least two, agree against it.
//	    Those that a reassignment is adding are copies of the leader, and have no vote.
//	V4  It is replaced only while that majority leads and is in sync, and the ISR stays at min ISR without it.
//	V5  A reassignment deletes a replica only after those that stay have read all their records and agree, with each other
//	    and with the rest or its majority.
//	V6  A replica leaves the ISR only once the disk has space for both copies, and at most once a day while its broker runs.
//	V7  An old copy is deleted only after more than half of the other replicas have read their records and agree, none
//	    differs, and the leader has what the copy knows to be committed. If the broker is still a replica, its new log must
//	    agree too. With two replicas the witness is the leader alone. For a replica that a reassignment has just removed,
//	    V5's comparison counts.
//
// # Reassignments
//
// By V5, a departing replica remains a source for the repair of those that stay. Each broker reads for that comparison
// at the receiver's throttle. A leader runs one step at a time, so "cluster verify" may wait for a throttled step: a
// second of a plain log, or the whole of a compacted one.
package verify
