package coordination

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// This file has the package's branches for brokers of older releases.

// allReadBacklogs reports whether any broker that may lead a share partition can read its backlogs of keys.
func allReadBacklogs(i *meta.Image) bool { return len(i.Lacking(meta.ShareBacklogs)) == 0 }

// answersProbes reports whether a broker, which may be nil, tells a coordinator about its share partitions.
func answersProbes(b *meta.Broker) bool { return b.Has(meta.ShareDelivery) }
