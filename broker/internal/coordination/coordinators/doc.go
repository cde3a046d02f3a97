// Package coordinators maps group IDs and transactional IDs to the coordinators that run on this broker.
//
// The state of an ID is stored in one partition of an internal topic, and that partition's leader is its coordinator. A
// broker runs one coordinator instance per partition that it leads, for one leader epoch; a standalone broker leads them
// all. Packages group and txn implement the coordinators.
//
// # Invariants
//
//	O1  A partition has at most one coordinator on this broker. The next one starts loading only after the
//	    previous one has failed its pending requests.
//	O2  A coordinator has read every acknowledged record of its partition before it serves a request.
//	O3  A lookup never returns a coordinator whose leader epoch is known to have ended. The partition rejects any
//	    further appends from it.
//
// # Locks
//
// Directory.mu is a leaf lock and is never held while blocking.
package coordinators
