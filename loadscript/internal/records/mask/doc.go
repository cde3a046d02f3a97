// Package mask replaces personal data in captured records. It does no I/O.
//
// A Codec decodes a key or value to JSON with the schema of its own ID, Replace edits that document, and the Codec encodes
// it again. A Masker does so for each Rule, and searches the rest of the record for copies of the originals. An Audit
// indexes the originals of all records, and then surveys them, before the caller passes any on.
//
// Invariants, for the rules that hide data:
//
//	M1  A record is passed on only if every rule was applied wherever the record has its field.
//	M2  Unless copies are allowed, no record is passed on in which the search finds an original of any record.
//	    An Audit omits it, and fails if the copy is an e-mail address, or if such records are frequent.
//	    Nor is one passed on with Protobuf data that its schema does not declare, which the search cannot read,
//	    or with an undecodable binary key or value, if an original is a number or a UUID.
//	M3  A pseudonym depends only on the secret and the original, not on the topic, path or format, so joins survive.
//	M4  No error quotes a record. The errors of decoders and encoders do, so they are never wrapped.
//	M5  An Audit lists every path that stays unmasked, and counts the records that lack a rule's field.
//
// The package does not infer renamed fields, because an event that lacks an optional field looks the same. M5 leaves that
// judgement to the user. Nor does it guess which copies are coincidences: a surname in the field city looks like a user
// name in the field approver, and an amount like a user's ID. M2 passes none on until the user allows the field.
package mask
