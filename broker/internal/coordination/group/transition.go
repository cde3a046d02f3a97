package group

import (
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// phase is a group's state at one moment.
type phase struct {
	state   string
	classic bool
	epoch   int32 // the generation of a classic group
	members int
	share   bool
}

// settled reports whether no rebalance is in progress. Both protocols have these two states.
func (p phase) settled() bool { return p.state == Stable.String() || p.state == Empty.String() }

// transition is the start or the completion of a rebalance.
type transition struct {
	group     string
	completed bool
	from, to  phase
	reason    string        // of a start
	took      time.Duration // of a completion; 0 if the rebalance began under another coordinator
	evicted   string        // of a completion: the members that timed out during the rebalance
}

func (c *core) phase() phase {
	switch {
	case c.share != nil:
		return phase{state: c.state(), epoch: c.share.Epoch(), members: c.share.Len(), share: true}
	case c.consumer != nil:
		return phase{state: c.state(), epoch: c.consumer.Epoch(), members: c.consumer.Len()}
	}
	return phase{state: c.state(), classic: true, epoch: int32(c.classic.rebalance.generation), members: len(c.classic.members.order)}
}

// transitions returns how rebalances have started or completed since the last call. A rebalance that is restarted has
// several starts and one completion. A share group changes its epoch in one step, which is one transition.
func (c *core) transitions(now time.Time) (out []transition) {
	if c.share != nil {
		if reasons := c.share.TakeReasons(); reasons.Count > 0 {
			out = append(out, transition{group: c.id, to: c.phase(), reason: reasons.String()})
		}
		return out
	}
	var reasons consumer.Reasons
	if c.consumer != nil {
		reasons = c.consumer.TakeReasons()
	} else {
		reasons, c.classic.rebalance.reasons = c.classic.rebalance.reasons, reasons
	}
	if reasons.Count == 0 && c.reported.settled() {
		return nil
	}
	from, to := c.reported, c.phase()
	c.reported = to
	if reasons.Count > 0 {
		if from.settled() {
			c.rebalanceBegan = now
		}
		started := to
		if to.classic { // a step may pass through this state and beyond
			started.state = PreparingRebalance.String()
		} else if to.settled() {
			started.state = string(consumer.Assigning)
		}
		out = append(out, transition{group: c.id, from: from, to: started, reason: reasons.String()})
		from = started
	}
	if !to.settled() {
		return out
	}
	done := transition{group: c.id, completed: true, from: from, to: to}
	if !c.rebalanceBegan.IsZero() {
		done.took = now.Sub(c.rebalanceBegan)
	}
	if c.classic != nil {
		done.evicted, c.classic.rebalance.evicted = c.classic.rebalance.evicted.String(), consumer.Reasons{}
	}
	return append(out, done)
}

func (m *member) label() string {
	return consumer.Label(m.Member, m.Instance, m.clientID, m.clientHost)
}

// describeCause describes what a member did, with the reason that its client gave, if any (KIP-800).
func describeCause(m *member, cause, clientReason string) string {
	return consumer.WithClientReason(m.label()+" "+cause, clientReason)
}
