package verify

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// computesDigests reports whether a broker can take part in a comparison.
func computesDigests(b *meta.Broker) bool { return b.Has(meta.ReplicaVerification) }
