// Package quorum replicates the metadata log with Raft. An entry is committed when a majority of voters has stored it,
// and every member applies the committed entries in order. It is the only package that imports go.etcd.io/raft.
//
// It does not know what an entry means (meta), how messages travel (transport), or who should vote (decisions).
//
//	core.go        Core: a member without a clock, lock or goroutine
//	quorum.go      Quorum: a Core with a clock and a goroutine
//	storage.go     the records that a member stores through its Machine
//	diverged.go    detecting a leader that lacks committed entries
//	force.go       a forced new quorum, after a majority of voters is lost
//	generation.go  quorum generations, which keep the old quorum apart from a forced one
//
// # Invariants
//
//	Q1  A message is sent only after the state that it reports is durable. A member that lost a vote or an entry could
//	    cause two histories.
//	Q2  Entries are applied in order, once per process, and after a restart from the stored snapshot on.
//	Q3  Leads is true only once all entries of earlier terms are applied, so the leader decides on the newest state.
//	Q4  A proposal completes exactly once. nil: committed and applied here. ErrNotLeader: never committed. ErrUnknown: it
//	    may still commit. A deposed leader waits for the next leader's first entry, which settles its proposals.
//	Q5  A Member is never reused. An empty disk is a new member, or it could vote twice.
//	Q6  A member belongs to one generation, and accepts only a snapshot from another.
package quorum
