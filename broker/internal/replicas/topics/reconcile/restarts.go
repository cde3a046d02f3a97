package reconcile

import (
	"maps"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Restarts notices that brokers have restarted. A leader lacks acknowledged records only if a broker has come back without
// them, as from a snapshot, and a broker registers before it leads. So a replica's records above its high watermark are
// unconfirmed from then on (engine.Engine.MarkUnconfirmed), while an ordinary failover may truncate them without a copy.
type Restarts struct{ epochs map[int32]int64 }

// Observe reports whether the registrations differ from those of the last image that it saw. Any broker counts, and so does
// one that is gone: a broker that was cut off skips images, in which it may have been a replica.
func (r *Restarts) Observe(i *meta.Image) bool {
	if maps.EqualFunc(r.epochs, i.Registered, func(epoch int64, b *meta.Broker) bool { return epoch == b.Epoch }) {
		return false
	}
	r.epochs = make(map[int32]int64, len(i.Registered))
	for id, b := range i.Registered {
		r.epochs[id] = b.Epoch
	}
	return true
}
