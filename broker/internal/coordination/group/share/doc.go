// Package share is the coordinator's state machine for one share group (KIP-932): its members, their assignments, and
// the persistent state of its share partitions. It is pure: time, topic metadata and random tokens are parameters, and
// each change returns the records to write.
//
//	group.go       Group: membership and the group epoch
//	assign.go      the assignor
//	backlog.go     what the partitions' leaders report, and which partitions have a backlog
//	partitions.go  Partitions: the state of the share partitions, with Open, Save and the operator's changes
//	bytes.go       estimates of the members' memory
//	restore.go     rebuilds a Group from its records
//
// Record locks belong to sessions on the partition leaders, not to members, and any number of members may consume a
// partition. So assignments need no reconciliation and are not stored. They are a function of the members, of which
// of them are silent, of the topics, and of which partitions have a backlog. The group epoch rises whenever any of
// these changes.
//
// # Invariants
//
//	H1  Every partition of a subscribed topic is assigned to at least one subscriber, and to one that is not
//	    silent if there is any. Every subscriber gets at least one of the topic's partitions.
//	H2  A member's assignment is the same throughout a group epoch, also after a coordinator failover.
//	H3  A partition has a state before it is first assigned.
//	H4  After an Open, a reset or a deletion, no Save with an earlier token succeeds.
//	H5  Under one token, a Save never replaces the state of a later one.
//	H6  A partition with a backlog is assigned to every subscriber, unless its topic has more than 64 of them.
//
// # Assignment
//
// Each member gets the partitions of only a few brokers, because a session on every broker would cost it a long poll
// there. A member is silent after two heartbeat intervals, and at least 2 s. It stays in the group, but the others
// divide all partitions among themselves. Members learn of assignments from heartbeats, so they send one at least every
// second unless all of them have every partition.
package share
