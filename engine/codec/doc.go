// Package codec compresses and decompresses the records section of a Kafka record batch: gzip, snappy, lz4, zstd.
//
// It works on plain bytes, starts no goroutines and uses no dictionaries. The broker recompresses only for compaction,
// and for topics with their own compression.type, at their Levels.
//
//	plain, err = codec.Decode(plain[:0], b.Codec(), b.Records(), 16<<20)
//	out, err = codec.Encode(out, b.Codec(), plain)
//
// Reader is the streaming form of Decode.
//
// # Formats
//
//	gzip    Reads RFC 1952, with one or more members, and skips trailing zeros as gzip(1) and Java do. Writes one
//	        member.
//	snappy  Reads one raw block (librdkafka, franz-go) or snappy-java's "xerial" stream (Java clients). Writes the
//	        stream in 32 KiB blocks, which every consumer supports and can read one block at a time.
//	lz4     Reads one or more frames of independent blocks, of any block size, with or without checksums. Writes as
//	        Java clients do: 64 KiB blocks, a correct header checksum and no content checksum (the batch has one).
//	        Rejects the wrong header checksum of clients before 0.10 (KIP-57), which no v2 batch has.
//	zstd    Reads RFC 8878 with a window of up to 128 MiB, zstd's own default. Writes with a window of 1 MiB.
//
// # Strict decoding
//
// Decode reads everything that any release has stored. DecodeStrict and Reader.ResetStrict are for new batches, and
// follow Kafka's broker where it differs:
//
//	        refuses                                  ignores, and reports as irregular
//	gzip                                             bytes after the last member; reserved flags; a long name. A second
//	                                                 member is read, but is also irregular.
//	snappy  S2's repeat codes; a later header of     a later header; a partial length after the last block
//	        a version below 1
//	lz4     a match too close to a block's end       whatever follows the first frame or an empty block; a wrong content
//	                                                 size or checksum; a match length in the last token
//	zstd                                             a last frame that is cut off before its content
//
// # Invariants
//
//	C1  Decode appends at most limit bytes and uses at most MemoryFactor times limit plus Overhead bytes of memory,
//	    whatever sizes the input claims.
//	C2  On error the slice is returned with its length and content unchanged.
//	C3  A pooled coder never leaks one input into the next output.
//	C4  No call starts a goroutine.
package codec
