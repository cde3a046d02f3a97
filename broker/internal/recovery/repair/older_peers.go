package repair

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
)

// This file has the package's branches for brokers of older releases.

// cannotInspect reports whether a broker has refused an inspection. Its release cannot tell, so its replica counts as intact.
func cannotInspect(err error) bool {
	_, refused := errors.AsType[*transport.RemoteError](err)
	return refused
}
