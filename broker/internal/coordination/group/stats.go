package group

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// Stats is a snapshot of one group for metrics.
type Stats struct {
	ID      string
	State   string // Kafka's state name
	Members int
}

// Stats returns the groups that have or await members, sorted by ID. It locks one group at a time.
func (a *Admin) Stats() []Stats {
	all, _ := a.groups.all()
	out := make([]Stats, 0, len(all))
	for _, e := range all {
		e.mu.Lock()
		if !e.deleted {
			out = append(out, groupStats(&e.group))
		}
		e.mu.Unlock()
	}
	slices.SortFunc(out, func(a, b Stats) int { return strings.Compare(a.ID, b.ID) })
	return out
}

func groupStats(g *core) Stats {
	if g.share != nil {
		return Stats{g.id, g.state(), g.share.Len()}
	}
	if g.consumer != nil {
		return Stats{g.id, g.state(), g.consumer.Len()}
	}
	return Stats{g.id, g.state(), len(g.classic.members.order)}
}

// States returns all group states: those of the classic protocol, then those specific to consumer groups.
func States() []string {
	return []string{Empty.String(), PreparingRebalance.String(), CompletingRebalance.String(), Stable.String(),
		string(consumer.Assigning), string(consumer.Reconciling)}
}
