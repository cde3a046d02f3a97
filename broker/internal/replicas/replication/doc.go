// Package replication is the protocol by which followers fetch partitions from their leaders.
//
//	leader                                       follower
//	 appended ─┬─▶ response to a waiting fetch ──▶ verified, appended ──▶ flushed
//	           └─▶ flushed                                                   │
//	 high watermark moves when both have flushed ◀── the next fetch ◀────────┘
//
// One round trip takes these steps. Package partition describes what happens on the leader before and after them.
//
//  1. The follower names a partition and its flushed end in a fetch (Core.Request).
//  2. The leader records that position as an acknowledgement (Session.Fetch), and holds the fetch.
//  3. When the partition has new records, the leader puts them into the response (Session.Fill).
//  4. The follower appends them (Core.HandleResponse). After their flush it queues the partition for the next fetch
//     (Core.AcknowledgeFlushed). If the flush takes long, it sends a receipt first.
//
// There are two connections for each leader, one for the replicas in the ISR and one for those that catch up. Each has
// up to three fetches outstanding. A fetch names only the partitions that have flushed a response since the last one,
// so an idle partition costs nothing. One group commit flushes all of them.
//
// Package topics decides from the metadata which leader to follow, and packages partition and engine decide what a log
// may append. Package api has the shell around the leader's Session.
//
// Session and Core make every decision. They have no clock, socket or goroutine, so the simulator (broker/sim) runs them:
//
//	session.go       Session: the leader's side of one connection
//	priority.go      which partitions a Session sends first
//	core.go          Core: the follower's state of each partition, and what the next fetch names
//	receipt.go       when a follower reports records that it has not flushed
//	lane.go          which connection a replica uses, and how it changes to the other
//	response.go      what a response appends, and the backoff after an error
//	realign.go       truncation and reset of a diverged log, and the refusal to truncate committed records
//	gate.go          the operations that remove records, each with the permission of package reconcile
//	erased.go        whether a replica may continue from a compacted log, and what it inherits
//	throttle.go      replication quotas, and the sizes of responses and windows
//	unreadable.go    reporting a leader that cannot read the records that a replica needs
//
// The shell around Core:
//
//	manager.go       Manager: which partition is fetched from which leader, in which lane
//	fetcher.go       one lane: the fetch loop, and the goroutines of realignments
//	connection.go    the connection, and its reader, which applies the responses
//	buffer.go        pooled response buffers, from which the engine borrows batches
//	reachability.go  logging of an unreachable leader
//
// # Pipelining
//
// A partition starts with a probe: a fetch without a window, to which the leader responds once, from the fetch offset.
// After a response has been appended, fetches carry a window (wire.FetchRequestPartition.WindowBytes), and the leader
// sends up to that many bytes ahead of the acknowledgements and receipts (partition.Progress). Any error, truncation,
// new connection or new leader epoch returns the partition to a probe. A throttled partition only probes.
//
// # Consumers on a follower
//
// A follower serves consumers up to the high watermark that it knows, which normally arrives with the next records. While
// it has consumers, its acknowledgements say so (wire.FetchRequestPartition.HasConsumers), and the leader then sends a new
// high watermark after a short delay even without records. Doing that for all followers would cost a second response for
// every batch of a quiet cluster.
//
// # Producer state
//
// A follower that restarts its log at the leader's start offset never sees the batches below it, which producers may
// still retry. So the response that causes the restart carries the leader's producer state below that offset.
//
// # Invariants
//
//	F1  A fetch offset is an acknowledgement, so it is never above this broker's flushed end.
//	F2  A response counts only in the leader epoch in which it was requested. Each response names that epoch.
//	F3  An error of one partition makes that partition back off, and no other.
//	F4  A response is appended only if it continues the log (partition.Continuity). The engine cannot check that,
//	    because compaction leaves gaps between batches.
//	F5  A probe is sent only when the whole log is flushed, so the leader's divergence check covers all of it.
//	F6  A replica has at most one realignment, and appends nothing until that has ended. A late one would delete records
//	    that the replica has acknowledged since.
//	F7  Records are appended only if engine.Erased.Resume allows it, or if they continue the log without a missing
//	    offset. A stale replica appends nothing more, and package reconcile replaces it.
//	F8  A replica is in one lane at a time, and takes no response from an earlier time in that lane. The lanes are not
//	    ordered, so a late divergence would truncate records that the replica has acknowledged in the other.
//	F9  A receipt covers only records that the leader of its epoch has sent or compared, and never stands for a flush.
//
// # Design
//
// The window is up to four times replica.fetch.max.bytes per partition. Each response names the range that it covers,
// because offsets alone cannot tell a dropped response from a compacted range. All extensions of Fetch are tagged
// fields.
//
// On the connection for catching up, partitions below min ISR come first, and among them those with the fewest records
// to send. Their responses are short and carry no other backlog. The leader chooses, because only it knows the backlog.
//
// A follower's buffer pool never blocks. When it is exhausted, responses go to the heap, so one stalled leader cannot
// stop replication from the others.
package replication
