// Package group is the group coordinator for the classic protocol, the consumer protocol (KIP-848) and share groups
// (KIP-932). It tracks membership, the group leader, generations, committed offsets and the state of share partitions.
//
// In the classic protocol the clients assign partitions, and the coordinator treats their metadata and assignments as
// opaque bytes. Package api translates wire messages.
//
// # Cores and shell
//
// The cores are pure: they have no clock, goroutine or lock. Time is a parameter, a deadline tells the shell when to
// send a Tick, and decisions are returned as effects and records.
//
//	core.go               core: a group of any type, as the shell sees it.
//	group.go              Group: a classic group: its requests, the phases of a rebalance, and its record.
//	member.go             its members, their leader and protocol selection.
//	consumer/             the KIP-848 state machine; assign/ has its assignors.
//	share/                the state machine of share groups, which never convert to or from another type.
//	migrate.go            upgrade and downgrade, and requests of both protocols to a consumer group.
//	transition.go         the starts and completions of rebalances, with their reasons.
//	embedded.go           the consumer protocol embedded in classic metadata.
//
// The shell runs the cores of many groups against __consumer_offsets:
//
//	coordinator.go        Coordinator: member requests, commits and timers.
//	shares.go             Shares: all requests for share groups.
//	admin.go              Admin: administrative requests and metrics (stats.go); inspect.go: a group for the console.
//	budget.go             the memory of groups, offsets and members.
//	oversized.go          groups that are too large to store.
//	rebalance_log.go      RebalanceLog: logs transitions at a bounded rate.
//	expire.go             expirer: deletes expired offsets and groups.
//	table.go              table: the groups by ID; entry.go: one group, its lock and its delayed responses.
//	offsets.go            Offsets: commits, fetches and writes in flight; offset_cache.go: their state.
//	rewind.go             keeps committed offsets within logs that have lost records; rewind_shares.go: start offsets.
//	writer.go             appends to __consumer_offsets; load.go: replays it; record/: its records, in Kafka's schemas.
//
// States of a classic group (KIP-62, KIP-134, KIP-345, KIP-394):
//
//	Empty --join--> PreparingRebalance --all joined, or timeout--> CompletingRebalance --leader syncs--> Stable
//	  ^                     |     ^                                          |                             |
//	  +-----no members------+     +--------join, leave, session expired------+-----------------------------+
//
// # Invariants
//
//	G1  A generation has at most one leader.
//	G2  The generation never decreases while the group exists. (As in Kafka, a crash loses a generation whose leader
//	    never sent assignments; its members get ILLEGAL_GENERATION and rejoin.)
//	G3  A member that receives an assignment in generation g was a member when g formed, and the assignment is the
//	    one that g's leader sent.
//	G4  Every ticket gets exactly one response.
//	G5  A commit is acknowledged, and visible to OffsetFetch, only after its record is durable.
//	G6  Records apply in log order, both when written and when loaded: the latest record of a key wins, a tombstone
//	    removes it, and transactional offsets take effect at their marker unless a later record supersedes them.
//	G7  No response depends on a record that is not durable: a group's responses wait for its earlier writes.
//	    (Describe, ConsumerDescribe and List show in-memory state, since members do not act on them.)
//	G8  A restart recovers the latest generation whose assignment any member has received, with its members. They
//	    continue with their next heartbeat.
//	G9  An offset applies to the topic that it was committed for, never to a later topic of the same name. (A record
//	    of an older release, or one with its own expiry, has no topic ID; it is deleted with the topic.)
//	G10 A bound offset counts only up to the end of its leader epoch in the current leader's log.
//
// # One coordinator per partition
//
// The leader of each partition of __consumer_offsets runs its own Coordinator (package coordinators). It loads the
// partition once every acknowledged record is known to be present, and closes when the broker loses leadership; the
// partition rejects any later append. Members see only an error that makes them rediscover the coordinator, and their
// sessions restart at full length.
//
// # Locks
//
// The order is table.mu, entry.mu (one group), writer.mu (held during an append).
// Offsets.mu, queue.mu, delayedResponse.mu, RebalanceLog.mu and the timer queue's lock are leaves. The
// engine's durability callbacks take only Offsets.mu, queue.mu and delayedResponse.mu, so an append may wait for the
// engine under the other locks. No lock is held across a blocking channel operation.
//
// # Transactional offsets
//
// TxnOffsetCommit appends a batch under the producer's ID. Its offsets are pending (groupOffsets.pending) until
// Offsets.Marker appends the transaction's marker to that partition; meanwhile OffsetFetch with require_stable returns
// ErrUnstable. A load replays the markers and reaches the same state.
//
// # Logs that lose records
//
// A log that has lost its last records reuses their offsets, always in a new leader epoch. So a commit is bound to the
// partition's current epoch, and is rewound to the end of that epoch if it lies beyond it (G10). Share partitions
// follow the same rule (state.State.LogEpoch). Both facts are durable, so the comparison can be made at any later time:
// when the offset is fetched, and in the background.
//
// A rewind changes only the stored offset. A running member keeps its position, and its next commit replaces the
// offset; as with Kafka, it must validate leader epochs (KIP-320) to notice a loss. Removing the members so that they
// fetch the offset was rejected. A removed member drops the positions of all its partitions, and restarts those without
// an offset at auto.offset.reset, which by default skips records of logs that have lost nothing.
//
// An offset is unbound, and never rewound, if it was committed beyond the log's end, or by an older release.
// Coordinator.VerifyOffsets binds it when it finds it within the log. If the leader does not respond, a loss may follow, so
// it binds all but those that are known to be beyond the end. An older release's offset, or a member's first, that a
// recorded loss (EpochEnd.Loss) has left beyond the end is bound to the epoch before it.
//
// The epoch that a client commits cannot be the binding: many send none, or an outdated one. Nor can the leader
// notify the coordinators before it accepts writes: it may not know of the loss, and they may be down.
//
// # Protocol migration
//
// An empty group converts to the protocol of the next member that joins. A stable classic group of consumers is
// upgraded by the first consumer-protocol heartbeat. Its members stay (consumer/classic.go) and keep their assignments,
// with the generation as their member epoch. During a rebalance that heartbeat fails with ErrNotAvailable and the
// client retries. When the last consumer-protocol member leaves or reverts, the group is downgraded and rebalances.
// Limits.Migration can disable either direction.
//
// # Offset expiration
//
// Expiration follows KIP-211; see expirer.expire. One difference: a commit to an empty group restarts that offset's
// retention, whereas Kafka always counts from when the group became empty. The state of a share partition never
// expires; it is deleted with its topic, or by an operator.
package group
