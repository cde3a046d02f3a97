// Package seal implements the .seal file of a sealed segment. It summarizes the segment, so that it opens without a
// scan, and holds a checksum of every 64 KiB block, so that any flipped bit is detected. (A Kafka batch's CRC omits its
// first 21 bytes, and nothing else covers bytes outside batches.)
//
//	Build      reads a .log once, verifies every batch, and writes the .index, .timeindex, .txnindex and .seal
//	Draft      receives batches as they are appended, so that Build need not read them
//	Read       reads the header of a .seal
//	CheckEnds  checks the first and last 4 KiB of a .log against the seal
//	ReadTable  reads the block checksums, for verifying reads
//	Verify     reads a whole .log and its side files, and reports every corrupt range
//
// The package never changes a .log and does not track readers; internal/segment does. A seal is derived data: Build
// recreates a missing, corrupt or mismatched one from the batches alone.
//
// # The file %020d.seal, all integers little-endian
//
//	   0  8  magic      "SBSEALED"
//	   8  4  crc        CRC-32C of bytes [12, 4096)
//	  12  4  version    2
//	  16  8  base       base offset of the segment, as in its name
//	  24  8  next       offset after the last record; base if there is none
//	  32  8  size       bytes of the .log, below 2^31
//	  40  8  newest     largest timestamp in ms, or -1
//	  48  8  newestAt   base offset of the first batch with that timestamp
//	  56  8  newestPos  position of that batch
//	  64  8  batches    number of batches
//	  72  4  blockSize  65536
//	  76  4  blocks     size / blockSize, rounded up
//	  80  4  tableCRC   CRC-32C of the table
//	  84  4  offsets    entries in the .index
//	  88  4  offsetsCRC CRC-32C of the whole .index
//	  92  4  times      entries in the .timeindex
//	  96  4  timesCRC   CRC-32C of the whole .timeindex
//	 100  4  prefixes   batch.PrefixSum of all batches, verified against the sum kept while appending
//	 104  8  end        base offset of the next segment at sealing time, which exposes a missing segment;
//	                    equal to next, or above it after compaction
//	 112  8  log        log ID, which exposes another log's files
//	 120  4  firstCRC   CRC-32C of the first 4096 bytes of the .log, or of all of a shorter one
//	 124  4  lastCRC    the same for the last 4096 bytes
//	 128  4  aborted    entries in the .txnindex; 0 if there is no such file
//	 132  4  abortedCRC CRC-32C of the whole .txnindex, or 0
//	 136  …  zeros to the end of the page
//	4096  …  the table: the CRC-32C of each block of the .log, 4 bytes each; the last block may be short
//
// The header is one page, so opening costs one read. Its CRC transitively covers the table, the indexes and the .log.
// The .txnindex cannot be derived from this .log alone (internal/txn), so Build takes its entries on trust. A seal's
// length must be 4096 + 4 × blocks.
//
// firstCRC and lastCRC let an open detect a swapped .log, which may have the same name and size, with two page reads
// instead of two 64 KiB blocks.
//
// # Invariants
//
//	L1  A seal under its final name is complete (written, synced, renamed), and is installed after the .log is
//	    synced and the indexes are in place.
//	L2  Build seals only a .log that consists entirely of valid batches with increasing offsets.
//	L3  Verify reports every changed bit of the .log, the indexes or the seal, and has no false positives.
//	L4  The bytes of the .log in memory are bounded by 2 MiB, or by the largest batch plus 1 MiB if that is more.
package seal
