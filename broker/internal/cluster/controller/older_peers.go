package controller

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// mayBeIncarnation reports whether a greeting may be from the registered process. Older brokers omit the incarnation.
func mayBeIncarnation(greeted meta.UUID, b *meta.Broker) bool {
	return greeted == b.Incarnation || greeted == meta.UUID{}
}
