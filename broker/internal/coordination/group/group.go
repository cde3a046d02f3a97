package group

import (
	"fmt"
	"slices"
	"time"
)

// State is the state of a classic group.
type State uint8

// The states, with Kafka's names.
const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead
)

func (s State) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}[s]
}

// Group is the state machine of one classic group. It validates requests and drives the rebalance. Create it with New.
// It is not safe for concurrent use.
type Group struct {
	*step
	limits    Limits
	members   *memberSet
	rebalance rebalance
}

// New returns an empty group.
func New(l Limits) *Group {
	l.defaults()
	g := &Group{step: new(step), limits: l, members: newMemberSet()}
	g.rebalance = rebalance{step: g.step, limits: &g.limits, members: g.members}
	return g
}

// State returns the group's state.
func (g *Group) State() State { return g.rebalance.state }

// Step applies one event at time now, which must not decrease, and returns the effects, which the caller owns.
func (g *Group) Step(now time.Time, e Event) []Effect {
	*g.step = step{now: now}
	switch e := e.(type) {
	case Join:
		g.onJoin(e)
	case Sync:
		g.onSync(e)
	case Heartbeat:
		g.respond(e.Ticket, ErrResult{g.onHeartbeat(e)})
	case Leave:
		g.onLeave(e)
	case Commit:
		g.respond(e.Ticket, ErrResult{g.onCommit(e)})
	case Tick:
		g.onTick()
	case Discard:
		if g.State() == Empty && len(g.members.pending) == 0 {
			g.rebalance.enter(Dead)
		}
	default:
		panic(fmt.Sprintf("group: unknown event %T", e))
	}
	return g.effects
}

// Deadline returns when the next Tick is due; ok is false if no timer is needed.
func (g *Group) Deadline() (at time.Time, ok bool) {
	at, ok = g.members.deadline()
	if end := g.rebalance.phaseEnd; !end.IsZero() && (!ok || end.Before(at)) {
		return end, true
	}
	return at, ok
}

// memberAt looks up a member and validates the generation of its request.
func (g *Group) memberAt(ident Identity, at Generation) (*member, error) {
	m, err := g.members.lookup(ident)
	if err == nil && at != g.rebalance.generation && (at != m.epoch || at == 0) {
		return nil, fmt.Errorf("%w: %d, but the group's generation is %d", ErrIllegalGeneration, at, g.rebalance.generation)
	}
	return m, err
}

func (g *Group) onHeartbeat(e Heartbeat) error {
	if g.State() == Dead {
		return ErrNotAvailable
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return err
	}
	g.touch(m)
	if g.State() == PreparingRebalance {
		return ErrRebalanceInProgress
	}
	return nil
}

// onCommit follows Kafka's validateOffsetCommit: a simple consumer may commit while the group is empty.
func (g *Group) onCommit(e Commit) error {
	switch {
	case g.State() == Dead:
		return ErrNotAvailable
	case e.Generation < 0 && (g.State() == Empty || e.Transactional && e.Identity == Identity{}):
		return nil
	case e.Generation < 0 && e.Identity == Identity{}:
		return fmt.Errorf("%w: the group has members, but the commit has no member ID", ErrUnknownMember)
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return err
	}
	if g.State() == CompletingRebalance && !e.Transactional {
		return ErrRebalanceInProgress
	}
	g.touch(m)
	return nil
}

// onTick expires pending member IDs, then sessions, then the rebalance phase.
func (g *Group) onTick() {
	g.members.expirePending(g.now)
	for _, m := range slices.Clone(g.members.order) {
		if g.members.byID[m.Member] == nil { // removed as a result of an earlier removal
			continue
		}
		if t, counts := m.expiresAt(); counts && !t.After(g.now) {
			reason := fmt.Sprintf("%s timed out: no heartbeat within the session timeout of %v", m.label(), m.sessionTimeout)
			if m.isNew {
				reason = fmt.Sprintf("%s timed out: its first JoinGroup was pending for %v", m.label(), newMemberTimeout)
			}
			if g.State() == PreparingRebalance {
				g.rebalance.evicted.Add(reason)
			}
			g.rebalance.remove(m)
			g.rebalance.proceed(reason)
		}
	}
	g.rebalance.tick()
}
