// Package compact is the pure core of the log cleaner: given the batches of a log, it keeps the last record of each
// key.
//
// It has no files, clock or goroutines. The caller reads segments, writes and swaps their replacements, throttles and
// retries. The package does not merge small batches, and keeps no state between rounds: a round needs only the delete
// horizons in the batches and the offset at which the last round ended.
//
// Queue decides which logs are compacted when.
//
// # A round
//
//	plan, due := compact.Choose(segments, policy, now)      // which segments, by lag and dirty ratio
//	c.Begin(compact.Round{Start: plan.Start, End: plan.End, NowMs: now, …})
//	for each batch in [Start, End): more, err := c.Map(b)    // until !more: key -> last offset
//	for each batch in [log start, c.Mapped()): out, st, err = c.Clean(out, b)
//	// the next round starts at c.Mapped()
//
//	         already cleaned            dirty, in the map        not this time
//	 log ├────────────────────────┼────────────────────────┼───────────────────┤ end
//	     0                      Start                    Mapped               End, active segment
//	     └──── cleaned: may hold a key once, or superseded by the map ─┘
//
// # What is kept (as in Kafka's cleaner)
//
//	record at or above Mapped          always
//	record of an aborted transaction   never
//	record without a key               never; Kafka's cleaner also drops those written before compaction was enabled
//	last record of its key             yes, unless it is a tombstone whose delete horizon has passed
//	any other record                   no
//	batch with no records left         only its header, if it is the last mapped batch, the first of its leader epoch,
//	                                   or KeepEmpty asks for it
//	transaction marker                 while its transaction has records, then until its delete horizon; then it is
//	                                   treated as a batch with no records left
//	any other control batch            always
//
// A batch keeps its base offset, last offset delta, producer ID, epoch and sequence, leader epoch and codec. Records
// keep their offsets and timestamps, so gaps appear. The largest timestamp is recomputed.
//
// Tombstones follow KIP-534. The first round that keeps one with everything below it cleaned writes now +
// DeleteRetentionMs into the batch as its delete horizon (attribute bit 6, in the base timestamp field), and a round
// after that time drops it. A consumer that reads the whole log within DeleteRetentionMs sees every tombstone that it
// needs. So does a replica that is offline for longer, if KeepDeletes holds until it returns. Stats tells how far a round
// has removed tombstones, markers and producers, for package erased.
//
// A marker whose transaction has no records left gets a delete horizon in the same way. When it is dropped
// (Stats.Markers), the caller must remove its transaction from the aborted index in the same step. Otherwise consumers
// would skip that producer's records while waiting for the marker.
//
// # Collisions
//
// The map identifies a key by the first 16 bytes of SHA-256 over a random per-round salt and the key. A collision would
// lose a record. For the 5 million keys of a 128 MiB map its probability is 4e-26 per round, and constructing one
// requires the salt and a break of SHA-256. (Kafka uses MD5, for which collisions can be constructed.)
//
// # Invariants
//
//	K1  For every key, the last non-aborted record below Mapped is kept, unless it is a tombstone past its horizon.
//	K2  Nothing at or above Mapped changes.
//	K3  If batch.Check accepts the input of Clean, it accepts the output.
//	K4  Clean is idempotent within a round (unless DeleteRetentionMs is 0).
//	K5  A batch is rewritten only if its CRC is valid: corruption is reported, never hidden under a new CRC.
//	K6  Memory is the map (a quarter more while it grows), at most MemoryFactor times RecordsLimit for one batch,
//	    and a few bytes per concurrently open transaction.
//	K7  A round with one free slot in the map makes progress: Mapped may lie inside a batch.
//	K8  No marker is dropped while a record of its transaction is kept.
//	K9  The first batch of each leader epoch keeps its header, so every replica derives the same epoch boundaries.
//	K10 A delete horizon counts only below Start. The first round that cleans a batch replaces or removes the horizon
//	    that it came with.
//
// Sources: KIP-58 (minimum lag), KIP-354 (maximum lag), KIP-534 (delete horizon), KIP-98 (markers, producer state).
package compact
