package registry

import (
	"context"
	"maps"
	"math"

	"github.com/streambus/streambus/broker/internal/cluster/peer/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// lostIDs is how many IDs of each context a loss skips. The old cluster may have assigned some after its last backup or
// its last mirrored record, and records and the clients' caches outlive it (R1).
const lostIDs = 10_000

// losses counts the events in which the end of the topic may have been lost.
type losses struct {
	Restores  int32 `json:"restores,omitempty"`  // of the cluster from a backup
	Takeovers int32 `json:"takeovers,omitempty"` // of a mirrored topic, without verification
}

func (l losses) union(other losses) losses {
	return losses{max(l.Restores, other.Restores), max(l.Takeovers, other.Takeovers)}
}

func (l losses) total() int64 { return int64(l.Restores) + int64(l.Takeovers) }

// skipLostIDs precedes a registration. It writes only once after each loss.
func (r *Registry) skipLostIDs(ctx context.Context, at *routed, l partition.Leadership, w rpc.SchemaWrite) error {
	image := r.o.Topics.Store().Image()
	lost := losses{Restores: image.Generation() - 1}
	if t := image.Topics.Get(topics.SchemasTopic); t != nil {
		lost.Takeovers = topics.Takeovers(r.o.Topics.Live().View(), t)
	}
	if w.Op != opRegister || lost.total() == 0 {
		return nil
	}
	_, err := r.commit(ctx, at, l, w, func(s *state) (change, error) { return s.skipIDs(lost), nil })
	return err
}

// skipIDs raises the highest IDs for the losses that the state has not seen.
func (s *state) skipIDs(lost losses) (c change) {
	if lost = lost.union(s.lost); lost == s.lost {
		return c
	}
	highest := maps.Clone(s.highest)
	for context := range highest {
		highest[context] = addLost(s.lastID(context), lost.total()-s.lost.total())
	}
	c.records = []record{{[]byte(marksKey), mustJSON(storedMarks{highest, lost})}}
	c.audit = "schema IDs skipped after a restore"
	if lost.Restores == s.lost.Restores {
		c.audit = "schema IDs skipped after a takeover"
	}
	return c
}

// lastID returns the ID after which a context continues. One without schemas may have had some in a lost cluster.
func (s *state) lastID(context string) int32 {
	if id, ok := s.highest[context]; ok {
		return id
	}
	return addLost(0, s.lost.total())
}

func addLost(id int32, times int64) int32 {
	return int32(min(int64(id)+times*lostIDs, math.MaxInt32))
}
