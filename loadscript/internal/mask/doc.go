// Package mask replaces personal data in captured records. It does no I/O.
//
// A Codec decodes a key or value to JSON with the schema of its own ID, Replace edits that document, and the Codec encodes
// it again. A Masker does so for each Rule, and decides whether the record is safe to pass on.
//
// Invariants:
//
//	M1  Masker.Apply fails unless every rule was applied, or the rule allows its field to be absent.
//	M2  It also fails if a masked text remains elsewhere in the record.
//	M3  A pseudonym depends only on the secret and the original, not on the topic, path or format, so joins survive.
//	M4  No error quotes a record. The errors of decoders and encoders do, so they are never wrapped.
package mask
