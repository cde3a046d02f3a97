package produce

import (
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// placement is a flow's strategy for choosing partitions. It returns the partition of the current record, which has the
// given key. ok is false if any partition will do.
type placement func(key []byte) (partition int32, ok bool)

// newPlacement returns the strategy of a flow. replay is nil unless the records come from a capture.
func newPlacement(p *plan.Produce, replay *replayer, partitions int32) placement {
	switch {
	case p.Pinned:
		return func([]byte) (int32, bool) { return int32(p.Partition), true }
	case replay != nil:
		return func(key []byte) (int32, bool) { return replay.partition(key, partitions), true }
	}
	return func(key []byte) (int32, bool) { return gen.Place(p, key, partitions) }
}

// route returns the client and the partition of a record. It is p's turn, and size is as for partitioner.place.
func (sh *shard) route(p *producer, key []byte, size int, now time.Duration) (*producer, int32) {
	partition, placed := sh.place(key)

	// Records keep their order only within one client, so that writes a whole captured partition, or all rows of a key.
	if sh.replay != nil {
		p = sh.clients[int(partition)%len(sh.clients)]
	} else if sh.byKey && key != nil {
		p = sh.clients[gen.Partition(key, int32(len(sh.clients)))]
	}

	if !placed {
		partition = p.partitioner.place(size, now)
	}
	return p, partition
}
