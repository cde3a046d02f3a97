package prim

import "errors"

var (
	// ErrMalformed is wrapped by every error for an invalid encoding: truncated input, a length below -1 or past the
	// end, a forbidden null, an overlong varint or trailing bytes.
	ErrMalformed = errors.New("malformed")

	// ErrBudget reports input that may be well formed but needs more memory to decode than its size allows.
	ErrBudget = errors.New("allocation budget exhausted")
)
