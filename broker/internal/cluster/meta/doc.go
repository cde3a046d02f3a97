// Package meta stores the cluster metadata: the cluster ID, brokers, topics and their replicas, allocated producer IDs,
// the broker's start count, dynamic broker and group settings, quotas, feature levels, SCRAM credentials and ACLs.
//
// It does not interpret them. Package topics opens the partitions, config defines settings, quota enforces quotas, and
// acl evaluates ACLs.
//
// A standalone broker (Open) writes each change to its log and applies it once it is durable. In a cluster (OpenMember)
// a change is a Raft log entry, which the active controller proposes and every broker applies. The log then holds this
// broker's persistent Raft state. The records and the Image are the same in both modes.
//
//	record.go          the stored record format
//	image.go           Image: the state that results from the records
//	changes.go         what differs between two Images
//	draft.go           applying records to an Image; pure
//	snapshot.go        an Image as records, and replay of snapshots and changes
//	store.go           Store: the entry point
//	publisher.go       the latest Image and its watchers
//	writer.go          serializing and committing changes
//	log.go             records in the journal, and when to snapshot
//	cluster.go         brokers, replicas, and the controller's changes
//	capacity.go        what brokers can hold, and the refusal of changes beyond it
//	cordon.go          brokers that get no new replicas
//	demotion.go        brokers that neither lead nor delay commits
//	emptied.go         brokers whose replicas a client has moved away
//	losses.go          leader epochs that may have begun with a shorter log
//	member.go          Member: a cluster broker's local state
//	machine.go         Machine: the metadata as the quorum's state machine
//	backup.go          an Image from a backup, for a restore
//	producer_ids.go    producer ID allocation, in blocks
//	producer_dates.go  which producers a log cannot have forgotten
//	testsupport.go     what only other packages' tests use
//
// The remaining files each hold the operations on one kind of metadata: topics, settings, users, SCRAM credentials,
// ACLs, quotas, features and tiered storage.
//
// # Locks
//
// The write lock (writer.token) serializes changes. It also guards the log on a standalone broker; in a cluster
// Member.token does. Both are channels, because they are held across flushes. publisher.mu is taken last.
//
// # Invariants
//
//	M1  A record takes effect only when it is durable: no caller sees an Image that a crash could undo.
//	M2  Replaying the log yields the last published Image, or a later one.
//	M3  A producer ID is allocated once, across all restarts, and by one cluster.
//	M4  A topic ID is never reused, and a name belongs to one topic at a time.
//	M5  A published Image is immutable. (A draft is modified in place, but is not shared.)
//	M6  A snapshot is written once the log has a thousand records and twice as many as the snapshot would have. The
//	    records before it are trimmed only when all of it is durable.
//	M7  In a cluster, all brokers apply the same entries in the same order.
//
// # Snapshots
//
// Snapshots keep the metadata log short, not compaction. A snapshot is a run of batches that restates the whole image,
// so records need no keys, and a start reads one log in one way.
package meta
