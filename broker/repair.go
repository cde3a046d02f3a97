package broker

import (
	"github.com/streambus/streambus/broker/internal/recovery/repair"
)

// startRepair repairs corrupt replicas from now on.
func (b *Broker) startRepair() {
	o := repair.Options{Node: int32(b.o.Config.Int("node.id")), Engine: b.engine, Topics: b.topics, Tier: b.tiering.reader(),
		Logger: b.o.Logger}
	if m := b.membership; m != nil {
		o.Cluster, o.Call = m.cluster.Lifecycle, m.cluster.Peers.Call
	}
	b.repairer = repair.New(o)
	b.tasks.Run(b.repairer.Run)
}
