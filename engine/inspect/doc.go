// Package inspect reads the files of a data directory, and reports their contents as rows and their problems as
// findings. It implements `streambus log`, which cannot import engine/internal.
//
// It is read-only: it never opens the engine, takes no lock and repairs nothing. The formats are documented beside
// their writers (see engine/FORMAT.md). The readers here follow that documentation instead of sharing the writers'
// code, so that a bug in one shows up in the other. What the next start does with a directory is not restated here: it
// is the plan of engine/internal/recovery (plan.go).
//
// A running broker changes files under the reader: the newest batch may be incomplete, and a file may be renamed or
// deleted. Such findings are transient while corruption persists, so a directory that had findings and changed
// meanwhile is checked again (recheck.go).
//
//	err := inspect.Path(inspect.ReadOnly(disk.OS{}), "/var/lib/streambus", inspect.Options{Verify: true}, sink)
//
// # Kinds of findings
//
//	damage  corruption: data that the engine relies on differs from what was written, or a side file contradicts
//	        its segment, or the next start refuses or takes a log offline
//	note    data without a durability guarantee: a torn last frame, data above the checkpoint, leftovers of
//	        interrupted work, and files that a repair has moved aside
//
// Above its checkpoint a log is restored from the commit log or, if unlogged, may lose data, so problems there are only
// notes. Below the checkpoint everything must be intact. A state snapshot is written without an fsync, so one that
// looks torn is a note.
//
// Some corruption is undetectable. A last frame that was flushed and then lost looks torn unless a mark follows it. No
// checksum covers the padding after a frame, or the leader epochs of batches above the checkpoint or, after a crash, in
// an unsealed segment of a compacted log.
//
// # Invariants
//
//	V1  Nothing is written, created, renamed or removed: the FS from ReadOnly rejects that.
//	V2  Memory is bounded for any input: a 1 MiB window per open file, one batch of at most MaxBatch, its records
//	    up to Options.DecodeLimit (codec.C1), and 100 bytes for each of at most MaxLogs logs in a checkpoint.
//	    The plan of a data directory takes what a start does: one frame, and an entry for each log.
//	V3  Hostile input produces findings, never panics.
//	V4  A directory that the engine leaves, after a shutdown or a crash at any moment, has no corruption.
package inspect
