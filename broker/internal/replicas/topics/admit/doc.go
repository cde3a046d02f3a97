// Package admit validates a produced batch against its topic's rules (keys for a compacted topic, timestamp limits),
// applies the log append time and the topic's compression, and returns the batch to append. It corresponds to Kafka's
// LogValidator.
//
// It knows no topic, log or request. Package topics derives Rules from a topic's settings, and package api applies them
// between batch.CheckFreshHeader and partition.Append:
//
//	b, err := topic.Rules.Admit(b, now)
//
// The batch header is not trusted: every record is scanned, even in a compressed batch. A batch that no consumer could
// read is rejected while its producer can still react. The max timestamp is recomputed from the records, because
// retention, compaction and timestamp lookups depend on it. A topic may opt to trust its producers
// (compressed.records.check=false).
//
// # Order of checks, as in Kafka
//
//	timestamp type ──▶ records: framing, count, timestamps, keys ──▶ compression ──▶ max timestamp or log append time
//
// # Invariants
//
//	A1  Records are decompressed in chunks (codec.Reader) into reused memory. Nothing is copied or allocated, unless
//	    the topic recompresses or has a Check, or A4 applies.
//	A2  Concurrent decompressions use at most SetMemory's bytes together, except for a single larger one. Others wait.
//	A3  An error leaves the batch unchanged.
//	A4  Records are decompressed and parsed as by Kafka's broker, so that Java consumers can read what is admitted. A
//	    batch whose compression has a defect that Kafka ignores is compressed anew, so that every other reader can too.
package admit
