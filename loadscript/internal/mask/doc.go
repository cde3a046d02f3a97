// Package mask replaces personal data in captured records. It does no I/O.
//
// A Codec decodes a key or value to JSON with the schema of its own ID, Replace edits that document, and the Codec encodes
// it again. A Masker does so for each Rule, and decides whether the record is safe to pass on.
//
// Invariants:
//
//	M1  Masker.Apply fails unless every rule was applied wherever the record has its field.
//	M2  It also fails if a masked text remains elsewhere in the record, unless the rule allows copies. Audit.Err
//	    judges short numbers, and copies in other records.
//	M3  A pseudonym depends only on the secret and the original, not on the topic, path or format, so joins survive.
//	M4  No error quotes a record. The errors of decoders and encoders do, so they are never wrapped.
//	M5  Audit.Err fails if a record without a rule's field may have that data under another name, unless the rule is optional.
//
// One record cannot show whether a field is absent or renamed, so a caller surveys all records with an Audit before it
// passes any on. Searching for known originals would not do: a renamed field usually has the data of other people.
package mask
