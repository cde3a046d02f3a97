// Package txn tracks the transactions of one log (KIP-98): which are open (Table) and which were aborted (Index). From
// these, read_committed consumers get the last stable offset and the list of aborted transactions. Apart from reading
// and writing .txnindex files it is pure; the log's lock guards it.
//
// It is not a transaction coordinator: it decides nothing, times nothing out and rejects no batch. internal/producer
// checks epochs and sequences, and the append path validates markers. As in Kafka, the consumer filters records, using
// the result of Collect.
//
//	producer 1   ──[a1 a2]───────[a3]──────────X abort────────────────
//	producer 2   ────────────[b1]─────────────────────✓ commit────────
//	offset         0  1       2   3            4      5
//	last stable    0  0       0   0            2      6               for a high watermark of 6
//	aborted                                    {producer 1, first 0, last 4, last stable 2}
//
// A transaction begins with its producer's first transactional batch and ends with a marker, which is a control batch.
// Every transaction below the last stable offset is decided. A read_committed consumer reads no further, and drops the
// records of aborted transactions.
//
// # How the engine uses it
//
//	batch flushed         a, aborted := table.Update(b); if aborted, the last segment's index.Add(a)
//	read_committed fetch  upper = min(upper, max(start, table.Stable(high))); then, from the segment that holds
//	                      from: dst, done = index.Collect(dst, from, upper), until done
//	roll                  also when index.Full(); the new segment gets its own index
//	seal                  sum, err := WriteFile(…, index.Entries()) before the .seal, which stores sum
//	open, sealed          ReadFile, unless the seal says that there are no entries
//	snapshot              table.Append, and Index.AppendBefore for unsealed segments; on open, Parse and
//	                      ParseIndex, then Update with the later batches
//	open, no snapshot     Update with every batch in order; each entry goes to its marker's segment
//	truncate              the same with the remaining batches, because a Table cannot roll back
//	trim                  table.Prune(start); an older transaction stays open, so Stable may be below start
//	compaction            a new segment's entries are those of the replaced segments, concatenated
//
// Update reads only the header of a data batch, but needs the first record of a control batch, so a header scan reads
// control batches (78 or 86 bytes) whole. One segment's entries cannot be rebuilt alone, because transactions open at
// its start begin in earlier segments.
//
// # Invariants
//
//	T1  A producer has at most one open transaction. It begins with the first non-empty batch and ends with that
//	    producer's next marker, in any epoch. Unreadable markers and markers without a transaction are ignored.
//	T2  Stable(high) is the minimum of high and the first offsets of the transactions that are open or whose marker
//	    is at or above high, and so may yet be truncated. It is lower only while more than MaxDecided/2 markers are
//	    at or above high, and never lower than it was when their transactions began.
//	T3  Open transactions are ordered by first offset, so the oldest is found in constant time.
//	T4  In an Index, Last increases and LastStable never decreases; First < Last, and LastStable <= Last+1.
//	T5  If upper is at most a last stable offset, Collect over the segments returns every aborted transaction with
//	    a record in [from, upper), and done is true only if no later segment has one.
//	T6  A file under its final name is complete (disk.ReplaceFile). A missing file means no entries.
//	T7  Encoding and decoding a Table or Index preserves its behavior.
//
// All of this state is derived, and can be rebuilt from the log.
//
// Sources: KIP-98; Kafka's ProducerStateManager for the last stable offset, and TransactionIndex for Collect.
package txn
