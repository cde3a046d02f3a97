package registry

import (
	"context"
	"maps"
	"math"

	"github.com/streambus/streambus/broker/internal/cluster/peer/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// lostIDs is how many IDs of each context a restore skips. The old cluster may have assigned some after its last backup,
// and records and the clients' caches outlive it (R1).
const lostIDs = 10_000

// skipLostIDs precedes a registration. It writes only once after each restore of the cluster.
func (r *Registry) skipLostIDs(ctx context.Context, at *routed, l partition.Leadership, w rpc.SchemaWrite) error {
	restores := r.o.Topics.Store().Image().Generation() - 1
	if w.Op != opRegister || restores == 0 {
		return nil
	}
	_, err := r.commit(ctx, at, l, w, func(s *state) (change, error) { return s.skipIDs(restores), nil })
	return err
}

// skipIDs raises the highest IDs for the restores that the state has not seen.
func (s *state) skipIDs(restores int32) (c change) {
	if restores <= s.restores {
		return c
	}
	highest := maps.Clone(s.highest)
	for context := range highest {
		highest[context] = addLost(s.lastID(context), restores-s.restores)
	}
	c.records = []record{{[]byte(marksKey), mustJSON(storedMarks{highest, restores})}}
	c.audit = "schema IDs skipped after a restore"
	return c
}

// lastID returns the ID after which a context continues. One without schemas may have had some in a lost cluster.
func (s *state) lastID(context string) int32 {
	if id, ok := s.highest[context]; ok {
		return id
	}
	return addLost(0, s.restores)
}

func addLost(id, restores int32) int32 {
	return int32(min(int64(id)+int64(restores)*lostIDs, math.MaxInt32))
}
