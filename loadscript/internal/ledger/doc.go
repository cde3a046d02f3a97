// Package ledger detects lost, duplicated, reordered, corrupt and phantom records. Producers report what they sent and
// its outcome, and consumers what they read. The ledger stores interval sets, not records, so its memory grows with the
// number of gaps and not with the length of the run. It does no I/O and reads no clock.
//
//	producer --Sent, Acked, Failed--> Stream (producer, partition)  \
//	                                                                 Topic --Verify--> Verdict
//	consumer --Read, Skip, Complete--> Reader (flow, partition)     /
//
// A record has one of four outcomes. The rules follow Jepsen's Kafka workload.
//
//   - Acked: it must appear.
//   - Failed: the broker rejected it, so it must never appear.
//   - Aborted: it must not appear to a read_committed reader.
//   - Unknown, the default, as after a timeout: it may appear once or not at all, and is never lost.
//
// Invariants:
//
//	L1  lost          an acked sequence that a reader skipped, or that is missing from a log read to its end
//	L2  duplicate     one sequence at two offsets; the same offset twice is a redelivery, normal after a rebalance
//	L3  reordered     offsets that do not ascend with the sequences of a stream
//	L4  corrupt       key, value or stamp differ from what was sent
//	L5  phantom       a record of this run that was never sent to that partition, or was rejected
//	L6  inconsistent  two different records read or acked at one offset
//	L7  The verdict does not depend on the order of concurrent calls, except for L6's window and for L10.
//	L8  aborted-read  a read_committed reader received a record of an aborted transaction
//	L9  torn          a read_committed reader received only part of a transaction whose outcome is unknown
//	L10 committed-offsets  a group committed beyond what it received, or went back before a commit
//	L11 unfinished    a share group moved past an acked record that was neither accepted, rejected nor at the delivery
//	                  limit, or whose dead letter is missing
//	L12 redelivered-after-ack  a share group acquired a record after an acknowledgement that finished it succeeded
//	L13 key-order              a share group acquired a record while an earlier one with its key was unfinished
//
// L6 needs to know which record is at an offset, which an interval set cannot tell. The ledger keeps a four-byte
// fingerprint for the newest offsets of each partition (Options.Window), and counts older offsets as unchecked.
//
// The fingerprints also locate records that no reader saw. One below the log start offset was deleted by retention; one
// above it is lost. Where the fingerprints have been evicted, an empty offset above the log start is a loss for a
// read_uncommitted reader. For a read_committed reader it may belong to an aborted transaction, so the record counts as
// unseen and the run does not pass. Nor does it pass if retention deleted a record that no reader saw, because the
// broker may have lost it earlier (Verdict.ExpiredUnread), or one that a consumer moved past, because the broker may
// have withheld it from that consumer while it still had it (Verdict.ExpiredSkipped).
package ledger
