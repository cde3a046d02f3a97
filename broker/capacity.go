package broker

import (
	"math"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"golang.org/x/sys/unix"
)

// capacityOf returns what this process may use. A file system other than the real one needs no descriptors.
func capacityOf(o Options, memoryLimit int64) (c meta.Capacity) {
	if o.override.Capacity != nil {
		return *o.override.Capacity
	}
	if memoryLimit != math.MaxInt64 {
		c.MemoryBytes = memoryLimit
	}
	var limit unix.Rlimit
	if o.FS == nil && unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		c.Descriptors = int(min(limit.Cur, 1<<30-1))
	}
	return c
}

// essentialTopic reports whether the broker depends on a topic, and so creates it even beyond its capacity.
func essentialTopic(name string) bool { return topics.Internal(name) || name == topics.SchemasTopic }

// ownOverflow returns this broker's meta.Overflow.
func (b *Broker) ownOverflow(s *meta.Store) int {
	return b.descriptors.Overflow(s.Image().ReplicasOn(int32(b.o.Config.Int("node.id"))))
}

// maxReplicas returns how many replicas this broker can hold now.
func (b *Broker) maxReplicas() int {
	n, _ := b.capacity.Replicas(b.ownOverflow(b.topics.Store()))
	return n
}
