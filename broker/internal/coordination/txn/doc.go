// Package txn is the transaction coordinator (KIP-98, KIP-360, KIP-890). It tracks which producer owns a transactional
// ID, which partitions its transaction includes, and whether the transaction commits or aborts.
//
// Other packages track the last stable offset and aborted ranges (engine/internal/txn), write markers (a Sink), store
// committed offsets (group) and translate wire messages (api). Two-phase commit (KIP-939) is not supported.
//
// # Core and shell
//
//	core.go init.go add.go end.go   Txn, the pure state machine of one ID: Step(now, event) -> effects. It has no
//	                                clock, goroutine or lock; Deadline tells the shell when to send a Tick.
//	coordinator.go inbox.go         Coordinator: the IDs, a lock and a timer for each, and the queue of completions.
//	requests.go describe.go         the request methods that package api calls.
//	record.go load.go               __transaction_state, in Kafka's record format.
//	budget.go                       the memory of IDs and open transactions.
//	idle.go expire.go               the compact form of IDs between transactions, and their expiry.
//	versions.go                     the errors that each request version understands.
//
// States and transitions:
//
//	Empty ──add──▶ Ongoing ──commit──▶ PrepareCommit ──all markers──▶ CompleteCommit ──add──▶ Ongoing
//	                  │                                                     ▲ init: Empty, from either Complete state
//	                  └──abort, timeout, init by a new producer──▶ PrepareAbort ──all markers──▶ CompleteAbort
//
// Each transition is one record and takes effect when that record is durable. Until then other requests fail with
// ErrConcurrent, as in Kafka. The client gets its response when the outcome is durable, before the markers are written:
//
//	End   Write(PrepareCommit)   Written   Respond, SendMarker…   MarkerWritten…   Write(CompleteCommit)   Written
//
// On load, the coordinator takes the latest record of each ID and resends all markers for the Prepare states. A crash
// at any point may therefore repeat markers but loses nothing that was acknowledged.
//
// # Transaction protocols V1 and V2
//
// Under V1 the producer epoch stays the same across transactions, and the client sends AddPartitionsToTxn before it
// writes to a partition. Under V2 (transaction.version 2) every EndTxn bumps the epoch and the markers carry the bumped
// epoch, so the log fences late records of the previous transaction; Produce and TxnOffsetCommit add their partitions
// implicitly. The request version selects the protocol. One broker, and even one ID, may use both.
//
// # Admission
//
// The log cannot fence a late V1 record, because it has the same epoch as the marker. If it followed the marker, it
// would open a hanging transaction and stall read_committed consumers. So the appending broker takes a verification guard
// from its partition, and then asks the coordinator (package remote); the guard rejects an append that would follow a
// marker.
//
// The leader of each partition of __transaction_state runs its own Coordinator (package coordinators). Markers carry the
// coordinator epoch, and logs reject those of a deposed coordinator.
//
// In a cluster a marker can also arrive late: its request times out, the retry succeeds, and then the original arrives.
// Under V1 it has the epoch of the next transaction and would end it. So each broker numbers markers in send order, the
// log stores the number (batch.NumberedMarker), and a marker that is not newer than the last one has no effect.
//
// # Invariants
//
//	X1  A transaction has one outcome, in all its partitions and across crashes.
//	X2  What a response states is durable before it is sent, and is current: a deposed coordinator can report
//	    neither success nor that a newer producer exists.
//	X3  Every ticket gets exactly one response. (Close fails the outstanding ones.)
//	X4  After an InitProducerID response, no marker with an older epoch of that ID is sent.
//	X5  No record follows the marker that ends its transaction.
//	X6  A producer ID and epoch are issued to one client only (again, if it retries). MaxEpoch is never issued.
//	X7  If the outcome of a write is unknown (disk failure or leader change), the ID is disabled until it is reloaded.
//	X8  On load the latest record of a key wins, and a tombstone removes it.
//	X9  An ID that is restored from a backup serves no producer: it completes a prepared transaction, aborts an open
//	    one, and expires at once. A higher epoch would not do, because a running producer may have reached any.
//
// # Locks
//
// inbox.mu is a leaf lock. Coordinator.mu precedes entry.mu, which precedes the timer queue's lock. No lock is held
// across a blocking channel operation or a call into the engine, a Sink or IDs. Their completions run on goroutines
// that must not block, so they are posted to the inbox.
package txn
