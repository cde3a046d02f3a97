package registry

import (
	"context"
	"maps"
	"math"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// How many IDs of each context a loss skips. The old cluster may have assigned some after its last backup or its last
// mirrored record, and records and the clients' caches outlive it (R1). A takeover also skips what the source skipped for
// its own restores, of which the mirror may have seen nothing.
const (
	restoreIDs  = 10_000
	takeoverIDs = 100 * restoreIDs
)

// losses counts the events in which the end of the topic may have been lost.
type losses struct {
	Restores  int32 `json:"restores,omitempty"`  // of the cluster from a backup
	Takeovers int32 `json:"takeovers,omitempty"` // of a mirrored topic, without verification
}

func (l losses) union(other losses) losses {
	return losses{max(l.Restores, other.Restores), max(l.Takeovers, other.Takeovers)}
}

func (l losses) ids() int64 { return int64(l.Restores)*restoreIDs + int64(l.Takeovers)*takeoverIDs }

// skipLostIDs precedes a registration. It writes only once after each loss.
func (r *Registry) skipLostIDs(ctx context.Context, at *routed, l partition.Leadership, w rpc.SchemaWrite) error {
	image := r.o.Topics.Store().Image()
	t := image.Topics.Get(topics.SchemasTopic)
	if w.Op != opRegister || t == nil {
		return nil
	}
	own := losses{image.Generation() - 1, topics.Takeovers(r.o.Topics.Live().View(), t)}
	if own == (losses{}) {
		return nil
	}
	_, err := r.commit(ctx, at, l, w, func(s *state) (change, error) { return s.skipIDs(t.ID.String(), own), nil })
	return err
}

// skipIDs raises the highest IDs for the losses that the state has not seen. own are those that the cluster counts for the
// topic with that ID. The log may come from other clusters, whose restores are not among them.
func (s *state) skipIDs(topic string, own losses) (c change) {
	seen := s.seen[topic]
	if own = own.union(seen); own == seen {
		return c
	}
	lost := losses{s.lost.Restores + own.Restores - seen.Restores, max(s.lost.Takeovers, own.Takeovers)}
	if own.Takeovers > seen.Takeovers && lost.Takeovers == s.lost.Takeovers {
		// Either the count is the source's, or it was behind the source's and includes a takeover here. The skip is a
		// restore's, so that it too is covered by the next takeover.
		lost.Restores++
	}
	marks := storedMarks{maps.Clone(s.highest), lost, map[string]losses{}}
	for context := range marks.Highest {
		marks.Highest[context] = addLost(s.lastID(context), lost.ids()-s.lost.ids())
	}
	maps.Copy(marks.Seen, s.seen)
	marks.Seen[topic] = own
	c.records = []record{{[]byte(marksKey), mustJSON(marks)}}
	c.audit = "schema IDs skipped after a restore"
	if own.Restores == seen.Restores {
		c.audit = "schema IDs skipped after a takeover"
	}
	return c
}

// lastID returns the ID after which a context continues. One without schemas may have had some in a lost cluster.
func (s *state) lastID(context string) int32 {
	if id, ok := s.highest[context]; ok {
		return id
	}
	return addLost(0, s.lost.ids())
}

func addLost(id int32, ids int64) int32 { return int32(min(int64(id)+ids, math.MaxInt32)) }
