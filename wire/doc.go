// Package wire encodes and decodes the Kafka protocol: frames, headers, requests and responses. The broker decodes
// requests and encodes responses; followers, inter-broker calls, tools and tests do the reverse.
//
// The package does no networking, starts no goroutines and imports only wire/prim from this module. Records (see
// engine/batch) and group protocol payloads are opaque bytes. It does not negotiate versions: Codecs lists the versions
// that it can encode and decode, Supported checks one, and the broker decides which to advertise.
//
// # Request and response flow
//
//	bytes   | int32 size | header v1/v2          | body                  |
//	          ReadFrame    RequestHeader.Decode    Decode(NewRequest(k))
//	                                                      |
//	                                                 (the broker)
//	                                                      v
//	bytes   | int32 size | header v0/v1          | body                  |
//	          AppendResponseFrame(dst, correlationID, response, version)
//
// AppendFetchFrame and AppendShareFetchFrame omit the records and return their positions, so that the broker can send
// them from a file (see FetchResponse).
//
// # Two kinds of codec
//
// Most messages describe their layout once, in a visit method that serves both directions (visitor.go). Decoding them
// allocates strings and slices. Produce, Fetch and the ApiVersions request have hand-written codecs, because they are
// on the hot path or precede authentication. They hold views (subslices) of the frame, and decoding into a reused
// struct allocates nothing. The two SASL requests contain only a view, so they need no special code to be
// allocation-free. All of them implement Message.
//
// # Names
//
// Fields have the names of Kafka's schemas in Go casing (TopicID, ErrorCode, ThrottleTimeMs). For consistency, a list
// of topics is always Topics, a list of partitions is Partitions, a topic's name is Name and a partition's number is
// PartitionIndex. Identifiers use Go's initialisms (ACLs, SASL, SCRAM); Key.String uses Kafka's. A field comment such
// as "7+" or "2 to 4" gives the versions that carry the field; without one, all supported versions do.
//
// # Invariants
//
// Code and tests cite these by number.
//
//	W1  No input makes Decode, ReadFrame or a header decoder panic, recurse, or take more loop steps than a small
//	    multiple of its length. Every count is backed by available bytes, and a tag section has at most 64 fields.
//	W2  Decoding n bytes allocates at most 8n + 64 KiB, whatever lengths they claim. A count is checked against the
//	    remaining bytes and charged to the budget before allocation. ReadFrame allocates in proportion to the bytes
//	    received, not the claimed size.
//	W3  Decode consumes the whole body (DecodePrefix reports the rest) and sets every field: from the body, or to
//	    Kafka's default if the version lacks it. No value from an earlier decode remains.
//	W4  Decode returns what Append encoded, and other Kafka implementations read it the same way. The tests check
//	    both directions against kmsg for every key and version.
//	W5  Every version from a key's lowest to its highest has a request codec and a response codec.
//	W6  A []byte in a decoded message is a view. It is valid while the frame's buffer is unmodified, and its
//	    capacity equals its length.
//	W7  ApiVersions response headers have no tag section in any version.
package wire
