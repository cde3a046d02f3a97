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
	all := make([]*partition.Partition, 10_000)
	for i := range all {
		all[i] = new(partition.Partition)
	}
	for n := 0; b.Loop(); n++ {
		if n%len(all) == 0 {
			b.StopTimer()
			fetcher := newFetcher(f, 2)
			for i, p := range all {
				f.byPartition[p] = &assignment{fetcher: fetcher}
				fetcher.add(p, decisions.Partition{Topic: topic, Index: int32(i)})
			}
			b.StartTimer()
		}
		f.Stop(all[n%len(all)], nil)
	}
}
