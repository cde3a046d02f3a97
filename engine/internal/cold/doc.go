// Package cold reads the ranges of segments that are not in the page cache, many at once, and verifies them. Its callers
// use the bytes where they were read, so a direct read needs no copy before the socket's.
//
//	Cursor.Load ──▶ queue, by Need ──▶ pieces in flight ──▶ verify ────────▶ Cursor.At
//	one load for     memory from        io_uring, or a      one goroutine    waits for
//	each MiB         one arena          thread each         for each load    the load
//
// A load is an extent of a segment, about 1 MiB of whole checksum units, together with the memory for it. A piece is
// one read of a load. A Cursor holds the loads of one consumer. A cold read takes these steps:
//
//  1. The engine gets the consumer's Cursor from Reader.Resume, or a new one from Reader.Open.
//  2. Cursor.Load shares the loads of other Cursors (join), and queues new ones for the rest (extend, enqueue).
//  3. Reader.admit takes pieces from the queue while the depth allows, and Reader.start begins their I/O.
//  4. Reader.finish runs after each piece and admits more. After a load's last piece, Reader.complete verifies it.
//  5. Cursor.At, Slices and Copy wait for that verification, and return the bytes.
//  6. Cursor.Advance releases the loads that were consumed, and Cursor.Park keeps the rest for the next fetch.
//
// The package only speeds reads up. It never waits for memory, and explains no failure: its caller then reads through
// the page cache (segment.Sums.CheckCold), which locates corruption and reports errors.
//
//	reader.go  the queue and the I/O
//	cursor.go  a reader's position and its loads; parking between two fetches
//	depth.go   how many bytes may be in flight; pure
//	space.go   the free ranges of the arena; pure
//
// # Invariants
//
//	C1  At returns only bytes that have passed the segment's checksums in the memory that it returns.
//	C2  A load's memory is reused only when no Cursor has it and no read into it is in flight.
//	C3  Loads belong to one Segment, whose readable bytes never change: a truncation or compaction makes a new one.
//	    A direct read opens the file by name and may get that successor, whose bytes then fail the checksums or are equal.
//	C4  Only a load that is queued or in flight references its segment, so an idle Cursor delays no deletion.
//	C5  Read-ahead leaves half of the memory to the reads that have been requested.
//
// The Reader's lock is a leaf.
package cold
