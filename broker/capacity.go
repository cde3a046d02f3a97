package broker

import (
	"math"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"golang.org/x/sys/unix"
)

// capacityOf returns what this process may use. A file system other than the real one needs no descriptors.
func capacityOf(o Options, memoryLimit int64) (c meta.Capacity) {
	if o.capacity != nil {
		return *o.capacity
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

// reservedConns is how many client connections the reserve of descriptors covers.
const reservedConns = 32

// segmentLimit returns how many segments may be open now. Segments and client connections share the descriptors outside
// the reserve; see also connections.
func (b *Broker) segmentLimit() int {
	if c := b.connLimits.Load(); c != nil {
		return b.capacity.Segments() - max(c.server.Conns()-reservedConns, 0)
	}
	return b.capacity.Segments()
}

// groupBytes returns the memory for groups and their committed offsets: an eighth of the limit.
func groupBytes(c meta.Capacity) int64 {
	if c.MemoryBytes == 0 {
		return math.MaxInt64
	}
	return c.MemoryBytes / 8
}
