// Package limit holds the bounds that all schema formats put on untrusted schemas and records.
package limit

import "fmt"

// Limits on the work for one schema or value.
const (
	Text  = 1 << 20  // bytes of a schema
	Depth = 64       // nesting of types and values
	Value = 64 << 20 // bytes of an encoded or decoded value
)

// The errors for a schema and a value that are over a limit.
var (
	ErrDepth = fmt.Errorf("the schema is nested more than %d levels deep", Depth)
	ErrValue = fmt.Errorf("the value is too large or complex: the limits are %d levels, %d MiB, and work in "+
		"proportion to its size", Depth, Value>>20)
)
