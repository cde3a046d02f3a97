// Package layout parses records from text and formats them as text, by a layout such as "%k:%v\n".
//
// A layout is text with verbs. The same layout works in both directions:
//
//	%k %v        key, value: raw, {quoted}, {hex} or {base64}; for reading also {json}, {re[...]} and {5} (5 bytes)
//	%K %V        their lengths in bytes; when reading, they give the sizes of the following %k and %v
//	%H %h{...}   the number of headers, and the layout of each, with %k and %v
//	%p %d        partition, timestamp in Unix milliseconds
//	%t %o ...    other fields: written as by franz-go's RecordFormatter; parsed and ignored when reading
//
// A number is decimal, unless braces select a binary or hexadecimal encoding: %V{big32}, %p{hex8}.
//
// # Invariants of reading
//
//	Y1  A field in the layout is null only if it equals the null text, or is null in {quoted}; empty is not null.
//	    A field that is not in the layout is null.
//	Y2  A field ends at the text that follows it in the layout. In a line-based layout, only the line's last field
//	    may reach the newline: a missing separator is an error, and does not pull the next line into the record.
//	Y3  Exact round-trips every record, whatever its bytes.
//	Y4  No field exceeds maxField, and memory use is bounded by the input's size, whatever a length prefix claims.
//	Y5  A layout that ends in \n reads lines of text: a byte order mark selects UTF-8 or UTF-16, CRLF is a newline,
//	    and blank lines after the last record are not data. Fields with a length keep their line ends. A layout that
//	    ends in \x0a, or contains \r or a binary number, keeps every byte.
package layout

// Exact is a layout that preserves all of a record but its offset, in one readable line.
const Exact = `%p %d %k{quoted} %v{quoted} %H%h{ %k{quoted} %v{quoted}}\n`
