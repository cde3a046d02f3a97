package broker

import (
	"context"

	"github.com/streambus/streambus/broker/internal/replicas/repair"
)

// startRepair repairs corrupt replicas from now on, and lets other brokers repair theirs from this one's.
func (b *Broker) startRepair() {
	o := repair.Options{Node: int32(b.o.Config.Int("node.id")), Engine: b.engine, Topics: b.topics, Tier: b.tiering.reader(),
		Logger: b.o.Logger}
	if m := b.membership; m != nil {
		o.Cluster, o.Call = m.cluster.Lifecycle, m.cluster.Peers.Call
		m.repairs.Store(repair.NewServer(b.topics))
	}
	r := repair.New(o)
	b.repairer.Store(r)
	b.tasks.Run(r.Run)
}

// serveRepair handles a call of another broker's repair.
func (o *membership) serveRepair(ctx context.Context, call int8, body []byte) ([]byte, error) {
	return o.repairs.Load().Handle(ctx, call, body)
}
