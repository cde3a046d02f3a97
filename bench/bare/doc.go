// Package bare provides I/O baselines: minimal programs that do only the I/O of a storage engine. A benchmark runs them
// with the same records, writers and file system to show how close the engine comes to the machine's limit.
//
// They have no recovery, ordering, batches or offsets, and import nothing from this module. They need Linux.
//
//	GroupCommit   a queue, one write, one sync, wake all: group commit and nothing else
//	Partitioned   the same with checksums and a file for each partition
//	Append        each writer appends to a new file without syncing: the page cache's throughput
//	SyncLatency   the sync latency of a 4 KiB overwrite
//	Sequential    each reader reads its own file to the end
//	Random        each reader reads random pages
//
// The speed of a shared machine varies from minute to minute, so a benchmark interleaves rounds of its subject and a
// baseline (A B A B) with Round, and compares the medians.
//
// # Invariants
//
//	R1  Every 512 bytes written differ from all written before (see Stamp).
//	R2  All writes except Append's and those to a partition's file overwrite a durable, zero-filled file, so no round
//	    pays for metadata updates. The engine recycles its files in the same way.
//	R3  A record counts once it is durable, and its latency ends when its writer is notified.
//
// Lock order: group.mu is the only lock.
package bare
