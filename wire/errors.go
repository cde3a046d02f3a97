package wire

import (
	"errors"

	"github.com/streambus/streambus/wire/prim"
)

var (
	// ErrMalformed reports input that is not a valid encoding. A server cannot respond to a malformed request and must
	// close the connection.
	ErrMalformed = prim.ErrMalformed

	// ErrBudget reports input that needs more memory than invariant W2 allows. Handle it like ErrMalformed.
	ErrBudget = prim.ErrBudget

	// ErrUnknownKey reports an API key that has no codec or is not served.
	ErrUnknownKey = errors.New("unknown API key")

	// ErrUnsupportedVersion reports a version of a known key that has no codec or is not served. ApiVersions has a
	// response for this case (UnsupportedAPIVersions); for other keys, Kafka closes the connection.
	ErrUnsupportedVersion = errors.New("unsupported version")

	// ErrFrame reports a negative size prefix.
	ErrFrame = errors.New("bad frame size")

	// ErrFrameTooLarge reports a size prefix above the reader's limit.
	ErrFrameTooLarge = errors.New("frame too large")
)
