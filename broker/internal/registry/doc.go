// Package registry is the built-in schema registry. It stores schemas in the topic _schemas, in the record format of
// Confluent's registry. Every broker follows that topic and serves reads from memory, and its leader is the only
// writer. Package rest maps the HTTP API to a Session.
//
//	Session ── read ──▶ barrier ──▶ state ◀── follower ◀── committed records of _schemas
//	   └────── write ─▶ leader: examine ─▶ decide ─▶ append ───────────▲
//
// record.go, state.go, query.go, decide.go and contract.go are pure. examine.go and match.go compare a request with the
// stored versions, which parse.go parses within a memory budget and cache.go keeps.
//
// # Invariants
//
//	R1   No ID is assigned twice in a context, across failover, hard deletion, compaction, restart and restore.
//	     IMPORT may name a hard-deleted ID, but never overwrites a live or soft-deleted one.
//	R2   A write is one batch, and is acknowledged only when that is committed as with acks=all.
//	R3   The writer decides only after applying its entire log, including an append whose outcome was unknown.
//	R4   The log and any compaction of it yield the same state. Replay runs no API checks and parses no schema.
//	R5   A deletion writes a tombstone for every spelling of the key that the log has.
//	R6   "Not found" follows a successful barrier. Otherwise the error is a server error.
//	R7   Stored text is never rewritten, so IDs and GUIDs survive upgrades. Text that another registry has accepted is
//	     imported and served even if it does not parse, and its subject can evolve.
//	R8   An unreadable or conflicting record is skipped and reported. It never stops replay, and its ID stays reserved.
//	R9   Registering a schema that equals one of the subject's returns that one's ID and writes nothing. A text that has
//	     found a version finds the same one in every later release.
//	R10  A soft-deleted schema remains readable by ID. A referenced version cannot be deleted.
//	R11  A managed topic has no other writer and loses no record (package topics).
//	R12  References resolve only within the registry and the built-in imports (package wire/schema).
//	R13  The size of schemas, the work for one, and the memory of the state and of parsed schemas are bounded.
//	R14  Topics without validation never depend on the registry. Every change is audited.
//
// # Design
//
// Every broker serves reads from memory. A known ID never changes its meaning, so it is served at once. Any other read
// first passes a barrier: the leader confirms with its ISR that it still leads, and names an offset that the reader
// waits for.
//
// For R4, the state depends only on each key's last record. The highest ID would not survive a permanent deletion, so
// each deletion also writes it in a record of its own.
package registry
