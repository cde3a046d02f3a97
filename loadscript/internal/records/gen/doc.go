// Package gen generates record keys and values. It does no scheduling (see pace) and no verification (see stamps and
// ledger). All generators are seeded: the same plan and seed give the same keys and values.
//
// Invariants:
//
//	G1  A value has exactly the planned size, stamp included. Only JSON and templates whose own text is longer
//	    exceed it, because truncation would break them.
//	G2  Place matches the partitioners of Kafka's Java client, librdkafka and Sarama.
//	G3  Generating a value or key does not allocate once the buffer fits the longest one. Protobuf or JSON Schema that is
//	    encoded per record is the exception, as are strings with escapes that are encoded or shared.
//	G4  A stamp never alters a structured value: it overwrites the start of gen.bytes, and otherwise goes in a header.
//	G5  A shared value is drawn at most once per record, so all its uses in the key, value and headers agree.
//	G6  The fields of an entity are drawn once, and the random values of its records depend only on the entity.
package gen
