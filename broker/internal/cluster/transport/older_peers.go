package transport

import (
	"github.com/streambus/streambus/wire"
)

// This file has the package's branches for brokers of older releases.

// IsUnknownCall reports whether a broker has rejected a call that any broker handles, because its release does not know it.
func IsUnknownCall(err error) bool {
	return HasCode(err, wire.CodeUnsupportedVersion) || HasCode(err, wire.CodeNotController)
}
