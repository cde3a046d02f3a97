// Package index is a segment's sparse index. It maps an offset, position or timestamp to the byte at which a search
// should start. It has two equivalent forms:
//
//	Heap    for the active segment; 8.2 bytes per entry on the Go heap
//	Files   the mapped .index and .timeindex of a sealed segment; 4 bytes of heap per 64 entries, and no parsing
//
// The index is derived data. On ErrCorrupt or disk.ErrFault the caller rebuilds it from the batch headers, and searches
// from byte 0 meanwhile. The package reads no .log and takes no locks.
//
// # The files
//
// The layout is Kafka's, so kafka-dump-log and a Kafka broker can read them. All integers are big-endian; %020d is the
// base offset.
//
//	%020d.index, 8 bytes per entry, increasing in both fields:
//	 0  4  offset    int32  last offset of a batch, relative to the base
//	 4  4  position  int32  position of that batch in the .log
//
//	%020d.timeindex, 12 bytes per entry, increasing in both fields:
//	 0  8  timestamp int64  ms: the largest of all batches up to some entry of .index
//	 8  4  offset    int32  last offset of the first batch with that timestamp, relative to the base
//
// A batch is indexed if it begins more than index.interval.bytes after the last indexed one. The .timeindex gets an
// entry too if the largest timestamp has grown. The first batch has no entry: a search before all entries starts at
// byte 0. On roll, the .timeindex gets a final entry for the segment's largest timestamp. Sources: Kafka's
// LogSegment.append and onBecomeInactiveSegment, and the checks in DumpLogSegments.
//
// Kafka preallocates these files and truncates them on close. Here they are written once, at their final length.
//
// # Invariants
//
//	I1  A floor is 0 or the position of a batch, below the segment's end and at or before the target.
//	I2  For the same segment and interval, Heap and Files return the same floors, except that Heap's time floors
//	    may be up to 126 entries lower.
//	I3  A file under its final name is complete (written, synced, renamed) and immutable (disk.Mapper, M1).
//	I4  A lookup does not allocate, and every load of mapped memory runs under disk.Guard.
//	I5  A lookup uses no entry that has changed since Open. It returns a lower floor instead.
package index
