// Package share is the partition leader's side of share groups (KIP-932): it locks records for consumers, applies their
// acknowledgements, and saves the result with the group's coordinator. Package api speaks the protocol, package window
// decides, and package group owns membership and the stored state.
//
//	manager.go      Manager: the sessions and share partitions of this broker
//	session.go      Session: one member's partitions and locks
//	fetch.go        a fetch over a session's partitions, and its long poll
//	partition.go    one share partition: its window, timer and waiting fetches
//	acquire.go      reading batches and locking their offsets
//	scan.go         reading keys, for a group that is ordered by key
//	lease.go        delivering only while no other broker can be the leader
//	locks.go        delivering ordered records only once their locks are committed
//	excerpt.go      sending a few records of a large batch
//	persist.go      Open and Save
//	deadletter.go   writing dead letters (KIP-1191)
//	letter.go       what a dead letter contains
//	probe.go        the backlog, the age and the losses of a group, also without consumers
//	log.go          everything that a share partition reads from its log
//	stats.go        the numbers behind the metrics
//
// A share partition exists only while a session uses it, or while it has locks, dead letters or changes to save. It
// belongs to one uninterrupted leadership. Without share consumers the package runs no goroutine.
//
// # Invariants
//
//	S1   Within one Open, an offset has at most one owner.
//	S2   Accept, release and reject succeed only once a state that contains them is committed.
//	S3   A record whose accept or reject succeeded is never acquired under the same or a later token, nor by any fetch
//	     that begins afterwards, except after a reset.
//	S4   An offset becomes Done only by a transition that package window lists. Nothing is skipped.
//	S5   The start offset decreases only by a reset, or because the log lost its tail.
//	S6   After Open is answered, no Save with an earlier token succeeds, across coordinator failovers too.
//	S7   Acquired ranges are ascending, disjoint, below the readable end of the log, and covered by the batches sent.
//	S8   A refused acknowledgement changes nothing.
//	S9   First deliveries and scans stop within one batch of the limits on unfinished and on blocked offsets.
//	S10  Dead becomes Done only after its dead letter is committed, or the group's dead-letter topic is cleared.
//	S11  No fetch keeps waiting while it could acquire something.
//	S12  No I/O and no callback runs under a share partition's mutex.
//
// With share.delivery.order=key:
//
//	K1   When an offset is delivered, every lower offset with its key is Done or Dead in a committed state.
//	K2   A key has at most one Acquired offset, apart from those acquired before the setting.
//	K3   An offset within the look-ahead that K1 allows is delivered to a waiting fetch, whatever other keys do.
//	K4   The index equals the one rebuilt from the log and the saved state.
//	K5   A lock is committed before its record is delivered or its renewal succeeds. No later leader delivers the record,
//	     or another with its key, before the lock ends, as far as it has measured the skew of the brokers' clocks.
//
// # Locks
//
// Session.mu comes before Manager.mu, and that before sharePartition.mu. None is held across I/O or a blocking channel
// operation. sharePartition.turn is held across reads of the log, and is taken with no lock held.
//
// # Ordering by key
//
// With share.delivery.order=key, the leader scans ahead of its deliveries, and keeps a queue of unfinished offsets for
// each key's 64-bit hash. A collision only orders two keys together. A record is blocked unless it is first in its
// queue. The queues are not stored, so a new leader scans the unfinished offsets again.
//
// The Save that commits a lock (K5) also finishes the key's previous record. A lock is stored like a back-off, so a new
// leader holds the record and its key until the lock ends. If the Save fails or is late, the fetch returns nothing and
// uses no attempt.
//
// A busy key adds nothing to the cost of a Save. Once 500 offsets are blocked, further ones join their key's backlog,
// and the runs show them as Done, so they merge with their neighbours. The stored state has only a summary of each
// backlog, and the start offset does not pass it.
//
// Where a key is unknown, scanning waits. A batch that cannot be decoded is delivered one record at a time, after all
// keyed records before it and before anything after it. If retention or compaction has removed a record that an earlier
// leader had locked, nothing after it is scanned until the lock ends.
//
// # Probes
//
// Only the coordinator knows where a group without consumers is, and only the leader knows the log. So the coordinator
// periodically probes each leader with the start offset. The leader answers with the first offset that waits for a
// consumer, and the age of the oldest unfinished record. If the next offsets are deleted, or have nothing to deliver,
// it also opens the share partition to finish them, which corrects the lag. It skips only as far as the first record
// that waits, because counting the markers behind it would mean reading the whole backlog.
package share
