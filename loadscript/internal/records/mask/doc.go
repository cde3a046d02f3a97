// Package mask replaces personal data in captured records. It does no I/O.
//
// A Codec decodes a key or value to JSON with the schema of its own ID, Replace edits that document, and the Codec encodes
// it again. A Masker does so for each Rule, and searches the rest of the record for copies of the originals. An Audit
// surveys all records before the caller passes any on.
//
// Invariants, for the rules that hide data:
//
//	M1  A record is passed on only if every rule was applied wherever the record has its field.
//	M2  Unless the rule allows copies, an Audit fails if an original e-mail address remains anywhere, or if an unmasked
//	    field often repeats the originals. It omits each other record in which it finds a copy, short numbers apart.
//	M3  A pseudonym depends only on the secret and the original, not on the topic, path or format, so joins survive.
//	M4  No error quotes a record. The errors of decoders and encoders do, so they are never wrapped.
//	M5  An Audit lists every path that stays unmasked, and counts the records that lack a rule's field.
//
// The package does not infer renamed fields, and does not fail for a rare copy. Ordinary data looks like both: an event
// lacks an optional field, or a customer has the name of a city. M5 leaves the first judgement to the user.
package mask
