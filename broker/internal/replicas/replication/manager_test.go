package replication

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// BenchmarkLeave stops one of many replicated partitions, as a failover does for all of them. The cost must not depend
// on their number.
func BenchmarkLeave(b *testing.B) {
	f := New(Options{})
	fetcher := newFetcher(f, 2)
	all := make([]*partition.Partition, b.N)
	for i := range all {
		all[i] = new(partition.Partition)
		f.byPartition[all[i]] = &assignment{fetcher: fetcher}
		fetcher.add(all[i], decisions.Partition{Topic: topic, Index: int32(i)})
	}
	b.ResetTimer()
	for _, p := range all {
		f.Stop(p, nil)
	}
}
