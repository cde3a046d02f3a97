// Package record encodes and decodes the records of __consumer_offsets. It uses Kafka's schemas, so kafka-dump-log
// --offsets-decoder prints them and Kafka could load them. Package group and its state machines interpret them.
//
// # Format
//
// A key is a version, which identifies the record type, followed by fields. Integers are big-endian, and s is a string
// with an int16 length:
//
//	 0, 1  offset commit             group s | topic s | partition i32
//	 2     classic group             group s
//	 3     consumer group            group s                (this and the following: KIP-848)
//	 4     partition metadata        group s                (Kafka 4.0; replaced by the hash in 3, only tombstoned here)
//	 5     member                    group s | member s
//	 6     target assignment         group s
//	 7     member target assignment  group s | member s
//	 8     current assignment        group s | member s
//	10     share group member        group s | member s     (KIP-932)
//	11     share group               group s
//	16     regular expression        group s | expression s
//	1000   share partition           group s | topic ID | partition i32   (StreamBus's own, which Kafka skips)
//
// A value is a version followed by fields; a null value is a tombstone. Values of key types 3 and above, and version 4
// of the others, are flexible: lengths are unsigned varints plus one (0 is null), and each struct ends with tagged
// fields. The visit methods define the fields for both directions. Like Kafka 4.1, this package writes offset commits
// as version 4 (version 1 if they have their own expiry), classic groups as version 3, and all others as version 0.
//
// # Invariants
//
//	R1  Decode returns the struct that Append encoded. (A null string is "", and a null array is empty.)
//	R2  Decode allocates at most a small multiple of its input: every count is checked against the remaining bytes.
//	R3  An unknown key type is not an error; an unknown version of a known value is.
package record
