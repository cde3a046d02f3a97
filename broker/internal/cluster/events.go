package cluster

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
)

// quorumLog logs controller elections and changes of the voters. The quorum calls update serially.
type quorumLog struct {
	logger *slog.Logger
	store  *meta.Store
	leader quorum.Member
	term   uint64
	voters []quorum.Member
}

func (l *quorumLog) update(s quorum.State) {
	known := transport.BrokerOf(l.store.Image(), s.Leader) != nil // a joining broker learns the IDs later
	if known && (s.Leader != l.leader || s.Term != l.term) {
		l.logger.Info("controller elected", "controller", l.name(s.Leader), "previous", l.name(l.leader), "epoch", s.Epoch())
		l.leader, l.term = s.Leader, s.Term
	}
	if !slices.Equal(s.Voters, l.voters) {
		if known && len(l.voters) > 0 {
			l.logger.Info("quorum voters changed", "old_voters", l.names(l.voters), "new_voters", l.names(s.Voters), "epoch", s.Epoch())
		}
		l.voters = s.Voters
	}
}

// name returns a member's broker ID.
func (l *quorumLog) name(m quorum.Member) string {
	if m == 0 {
		return "none"
	}
	if b := transport.BrokerOf(l.store.Image(), m); b != nil {
		return fmt.Sprint(b.ID)
	}
	return "unregistered"
}

func (l *quorumLog) names(members []quorum.Member) (names []string) {
	for _, m := range members {
		names = append(names, l.name(m))
	}
	slices.Sort(names)
	return names
}
