// Package prim reads and appends the primitive types of the Kafka protocol: fixed-width integers, unsigned varints,
// strings, byte strings, array lengths and tag sections. It knows nothing of messages, versions or API keys.
//
// Input is untrusted, so a Reader enforces two limits:
//
//	bytes   every length or count is checked against the remaining bytes before it is used
//	budget  every allocation is charged first, and the total never exceeds BudgetFactor x input + BudgetFloor
//
// Kafka encodes lengths in two ways:
//
//	            classic                     compact ("flexible" versions, KIP-482)
//	string      int16 n,  -1 = null         uvarint n+1, 0 = null
//	bytes       int32 n,  -1 = null         uvarint n+1, 0 = null
//	array       int32 n,  -1 = null         uvarint n+1, 0 = null
//
//	tag section (flexible only): uvarint count, then count times
//	            uvarint tag | uvarint size | size bytes
//
// Errors are sticky: after the first, all reads return zero values and allocate nothing. A caller can therefore decode
// a whole message and check the error once.
package prim
