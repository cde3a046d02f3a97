// Package batch implements the record batch of Kafka's message format v2. The storage engine, the broker and the load
// tester share it, because batches are stored exactly as they are sent.
//
// It works only on bytes in memory. It does not decompress records, and rejects the older formats (magic 0 and 1).
//
// # The layout (all integers big-endian)
//
//	 0   8  baseOffset            int64   stamped by the log, outside the CRC
//	 8   4  batchLength           int32   bytes after this field, outside the CRC
//	12   4  partitionLeaderEpoch  int32   stamped by the log, outside the CRC
//	16   1  magic                 int8    2, outside the CRC
//	17   4  crc                   uint32  CRC-32C of bytes [21, end)
//	21   2  attributes            int16   bits 0-2 codec, 3 log-append time, 4 transactional, 5 control,
//	                                      6 delete horizon
//	23   4  lastOffsetDelta       int32
//	27   8  baseTimestamp         int64   ms; record timestamps are deltas to it
//	35   8  maxTimestamp          int64   ms
//	43   8  producerId            int64   -1: none
//	51   2  producerEpoch         int16   -1: none
//	53   4  baseSequence          int32   -1: none
//	57   4  records               int32   number of records
//	61   …  the records, or one compressed block of them
//
// A record, uncompressed (varints are zigzag):
//
//	length varint | attributes int8 | timestampDelta varlong | offsetDelta varint |
//	keyLength varint (-1 null) | key | valueLength varint (-1 null) | value |
//	headers varint { keyLength varint | key | valueLength varint (-1 null) | value }
//
// A control batch holds one record that ends a transaction (marker.go).
//
// # Invariants
//
//	B1  A Batch returned by First lies entirely inside the input, so every accessor is in range.
//	B2  First and Check accept what a Kafka broker may store: magic 2, a valid CRC and valid header fields. Only for
//	    uncompressed records does Check also verify the count, the offset deltas and the record lengths.
//	B3  Stamp changes only bytes 0..7 and 12..15, so the CRC stays valid and nothing is copied.
//
// Source: Kafka's documentation, "Message format"; KIP-98 for the producer fields and the markers.
package batch
