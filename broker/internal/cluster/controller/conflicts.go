package controller

import (
	"maps"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
)

// conflictLifetime is how long a rejected objection counts. The follower repeats it after each fetch backoff.
const conflictLifetime = 30 * time.Second

// conflicts records the objections that this controller has rejected, for decisions.Policy.Conflicts. The zero value has
// none.
type conflicts struct {
	mu       sync.Mutex
	rejected map[brokerPartition]time.Time
}

type brokerPartition struct {
	broker    int32
	partition decisions.Partition
}

func (c *conflicts) add(broker int32, all []decisions.Objection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rejected == nil {
		c.rejected = map[brokerPartition]time.Time{}
	}
	now := time.Now()
	maps.DeleteFunc(c.rejected, func(_ brokerPartition, at time.Time) bool { return now.Sub(at) >= conflictLifetime })
	for _, o := range all {
		c.rejected[brokerPartition{broker, o.Partition}] = now
	}
}

func (c *conflicts) has(broker int32, p decisions.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.rejected[brokerPartition{broker, p}]
	return ok && time.Since(at) < conflictLifetime
}
