// Package group coordinates consumer groups, of the classic protocol and of KIP-848: who is a member, who leads, which generation counts,
// and which offsets the group has committed.
//
// It is not the assignor: how partitions are shared out is decided by the clients, and their metadata and assignments are
// opaque bytes here, in the classic protocol. It knows no wire message (api translates) and no socket.
//
// # The cores and the shell
//
// The cores are pure: they own no clock, goroutine or lock. Time is a parameter, a deadline says when they want a Tick, and what they decide
// comes back as effects and records.
//
//	core.go         core: a group of either protocol, as the shell sees it.
//	group.go        Group: a group of the classic protocol. It says who may do what (join.go sync.go leave.go); three types do the rest:
//	rebalance.go      rebalance: the phases from one generation to the next, and the record of it (save.go);
//	roster.go         roster: the members (member.go), who leads them, which protocol they choose;
//	step.go           step: the time of an event, and the answers that it brings.
//	consumer        the package of groups of KIP-848; assign is what shares partitions out.
//	mixed.go        what both protocols ask of a consumer group; migrate.go: the way between the protocols.
//	transition.go   the starts and completions of rebalances in either protocol, with their reasons.
//	embedded.go     what consumers put into their opaque bytes, where it must be known.
//
// The shell has them act on __consumer_offsets, for many at once:
//
//	coordinator.go  Coordinator: what members ask for, and the clock that ticks their groups (clock.go). modern.go, commit.go: more of it.
//	admin.go        Admin: what administrators, and metrics (census.go), ask for.
//	rebalance_log.go  RebalanceLog: logs those transitions at a bounded rate.
//	expire.go       expirer: takes out what has expired.
//	table.go        table: the groups by name; entry.go: one group with its lock, and the answers that wait for its records (queue.go late.go).
//	offsets.go      Offsets: what groups commit, written and read, or on its way (coming.go); ledger.go: what that amounts to.
//	lane.go         the way to __consumer_offsets; load.go: the way back from it, at start. record: its records, in Kafka's schemas.
//
// The states and what moves between them (KIP-62, KIP-134, KIP-345, KIP-394):
//
//	Empty --join--> PreparingRebalance --all joined, or time is up--> CompletingRebalance --leader syncs--> Stable
//	  ^                     |     ^                                          |                               |
//	  +----nobody left------+     +--------join, leave, session expired------+-------------------------------+
//
// # Invariants
//
//	G1  In one generation at most one member is told that it is the leader.
//	G2  The generation only grows, for as long as the group exists. (A generation whose leader never sent assignments is
//	    forgotten by a crash, as in Kafka: its members are told ILLEGAL_GENERATION and join again.)
//	G3  A member that is given an assignment in generation g was a member when g was formed, and the assignment is the one
//	    that g's leader sent.
//	G4  Every ticket that comes in with an event is answered exactly once, however the group goes on.
//	G5  A commit is answered, and seen by OffsetFetch, only after its record is durable.
//	G6  Records are applied in the order of the log, when written as when read at start: the last of a key wins, a tombstone
//	    removes it, and a transaction's offsets count when its marker is there, unless there is a later record by then.
//	G7  Nothing is told that depends on a record which is not durable: answers of a group wait for what was saved before them.
//	    (Describe, ConsumerDescribe and List show what is, durable or not: nobody acts as a member by them.)
//	G8  At any moment a restart finds the newest generation that was told to anybody with its assignment, with its members:
//	    they go on with their next heartbeat.
//	G9  An offset counts for the topic that it was committed for, and for no later one of the same name. (A record of an older release, or with an
//	    expiry of its own, does not say for which. It goes when the deletion of the topic is heard of.)
//
// # Among several brokers
//
// Each partition of __consumer_offsets has a Coordinator of its own, on the broker that leads it, for as long as it does (package coordinators).
// It reads the partition when all that was acknowledged is known to be there, and is closed when the broker leads it no more; what it still writes
// is refused. Members notice nothing but an error that has them look for the coordinator: their sessions begin anew, with full length.
//
// # Locks
//
// table.mu (the groups by name) before entry.mu (one group) before lane.mu (a partition of __consumer_offsets, held while
// something is appended to it). Offsets.mu, lanes.mu, queue.mu, answer.mu, RebalanceLog.mu and clock.mu stand alone. What the engine calls when records are
// durable takes Offsets.mu, queue.mu and answer.mu only, so an append may wait for the engine under the other locks. No lock is held across a channel
// operation that can block.
//
// # Offsets in transactions
//
// TxnOffsetCommit appends a batch in the producer's name; its offsets are pending (ledger.pending) until Offsets.Marker has appended the
// marker that ends the transaction in that partition. Until then OffsetFetch with require_stable answers ErrUnstable. A start reads the log
// with its markers and comes to the same.
//
// # Between the protocols
//
// An empty group is converted by whoever joins by the other protocol. A classic group of consumers that is stable becomes a consumer group
// by the first heartbeat of the new protocol: its members go on inside (consumer/classic.go), with their generation as member epoch and what they
// were assigned. In a rebalance that heartbeat is answered ErrNotAvailable, and comes again. When the last member of the new protocol leaves or goes back, the
// group is classic again, and rebalances. Limits.Migration forbids either way.
//
// # Expiry
//
// As KIP-211 has it: the comment of expirer.expire says how. A commit to an empty group draws its life out, where Kafka counts from when it became empty
// whatever is committed later.
package group
