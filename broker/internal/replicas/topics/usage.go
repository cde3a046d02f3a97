package topics

import (
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// MostSegments returns the topic that has the most segments on this broker.
func (c *Catalog) MostSegments() (topic string, most int) {
	for _, t := range c.All() {
		n := 0
		for i := range int32(t.Partitions) {
			if p, err := t.Partition(i); err == nil {
				n += p.Log().Segments()
			}
		}
		if n > most {
			topic, most = t.Name, n
		}
	}
	return topic, most
}

// DescribeReplicas adds the local replicas to a report for the autopilot, and subtracts their bytes from Other.
func (c *Catalog) DescribeReplicas(query rpc.DiskQuery, d *rpc.Disk) {
	d.Ends = []rpc.ReplicaEnd{}
	for _, t := range c.All() {
		for n := range t.Partitions {
			p, _ := t.Local(n)
			if p == nil {
				continue
			}
			if n < t.Replicas.Len() && len(t.Replicas.At(n).ISR) < len(t.Replicas.At(n).Brokers) {
				d.Ends = append(d.Ends, rpc.ReplicaEnd{Topic: t.ID, Index: int32(n), Offset: int64(p.Log().EndOffset())})
			}
			size := p.Log().SizeBytes()
			d.Other = max(d.Other-placement.Footprint(size), 0)
			if query.Sizes && size > 0 {
				d.Sizes = append(d.Sizes, rpc.ReplicaSize{Topic: t.ID, Index: int32(n), Bytes: size})
			}
		}
	}
}
