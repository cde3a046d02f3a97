// Package setaside tracks the copies in a data directory's set-aside/, and reserves disk space for the logs that replace
// them. A copy is a directory with records that have left a log but may exist nowhere else: a whole log that the broker
// has removed, or the end that recovery or a truncation has cut off.
//
//	Copies        lists the copies and changes their states (copies.go); it finds them at the start (load.go)
//	Extent, Scan  read the records of a copy (records.go)
//	Reservations  decides whether the disk can hold a log's replacement beside its copy (reservations.go)
//
// The package knows nothing of open logs, and moves or deletes no segment. The engine fills a directory and then calls
// Copies.Add. A method that ends the life of a copy returns it, and the engine deletes its files under the pacer.
//
// # States
//
// CopyState defines the states. The broker resolves a copy once it has evidence of where the records are.
//
//	unresolved                      the operator's
//	PendingCopy      ── Resolve ─▶  KeptCopy, LastCopy
//	TieredCopy                          │
//	UnconfirmedCopy                     │ Delete
//	    │                               ▼
//	    └───── Resolve, Delete ────▶ NoCopy: the files are being deleted
//
// ReplacementComplete also makes a PendingCopy a KeptCopy, if the replacement may lack its records.
//
// # Invariants
//
//	SA1  A copy's state is stored only in its own directory (logdir.KeepFile), so it moves and disappears with the records.
//	SA2  Resolve changes only an unresolved copy. Only Delete, which an operator requests, ends any other.
//	SA3  A directory whose state is corrupt or unknown is a KeptCopy. So is one without a state, unless it holds only the
//	     end of a log (UnconfirmedCopy) or is a stale log of format 5 (PendingCopy).
//	SA4  NoCopy is written before a copy is returned for deletion, so that Load resumes an interrupted deletion. If the
//	     write fails, Delete refuses. Resolve proceeds, because the broker's evidence holds anyway.
//	SA5  Of two concurrent reservations, the later one counts the earlier, so they never get the same free bytes.
//
// All mutexes here are leaves, and none is held across I/O.
package setaside
