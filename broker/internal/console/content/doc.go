// Package content converts between the stored bytes of a key or value and the text that people read and type. The
// console's pages, its search, its produce form, its export and the command line all use it, so that what one of them
// shows the others accept. Records with a schema become JSON in wire/schema first.
//
//	encoding.go  text, hexadecimal, and the integers and UUIDs of Java's serializers
//	json.go      JSON as people read it, whatever escapes and spaces its writer chose
//	record.go    a record as a line of JSON
//
// # Invariants
//
//	T1  Parsing what Key shows, in the encoding that it names, returns the stored bytes.
//	T2  Readable and Canonical keep a JSON document's meaning, and take time linear in its size.
package content
