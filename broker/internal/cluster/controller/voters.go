package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/internal/sleep"
)

// voterChangeTimeout bounds a change of voters. Raft drops one that is proposed while another is in progress.
const voterChangeTimeout = 5 * time.Second

// Member is a member of the quorum as administrators see it.
type Member struct {
	Broker      int32 // meta.NoBroker if it is not registered
	Directory   meta.UUID
	Voter       bool
	End         uint64    // the last entry that it has stored
	LastContact time.Time // zero if there was none recently
}

// Members returns the state of the quorum and its members, by broker ID. It also works on a broker that knows no
// controller, without the progress of the other members. Errors: meta.ErrNotController.
func (c *Controller) Members(ctx context.Context) (quorum.State, []Member, error) {
	q := c.peers.Quorum()
	if q == nil || !q.State().Leads && c.peers.ControllerID() != meta.NoBroker {
		return quorum.State{}, nil, meta.ErrNotController
	}
	progress, err := c.progress(ctx, q)
	if err != nil {
		return quorum.State{}, nil, err
	}
	i, members := c.o.Store.Image(), make([]Member, len(progress))
	for n, p := range progress {
		members[n] = Member{Broker: meta.NoBroker, Voter: !p.Learner, End: p.Match}
		if p.Active {
			members[n].LastContact = time.Now()
		}
		if b := transport.BrokerOf(i, p.Member); b != nil {
			members[n].Broker, members[n].Directory = b.ID, b.Directory
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Broker, b.Broker) })
	return q.State(), members, nil
}

// progress returns all members.
func (c *Controller) progress(ctx context.Context, q *quorum.Quorum) (all []quorum.Progress, err error) {
	s := q.State()
	if s.Leads {
		e, err := c.voterSet(ctx)
		return e.Progress, err
	}
	for _, m := range slices.Concat(s.Voters, s.Learners) {
		p := quorum.Progress{Member: m, Learner: slices.Contains(s.Learners, m)}
		if m == c.peers.Member {
			p.Match, p.Active = s.Applied, true
		}
		all = append(all, p)
	}
	return all, nil
}

// voterSet describes the registered brokers and the quorum for package decisions. Errors: meta.ErrNotController.
func (c *Controller) voterSet(ctx context.Context) (e decisions.VoterSet, err error) {
	q := c.peers.Quorum()
	if q == nil || !q.State().Leads {
		return e, meta.ErrNotController
	}
	progress, err := q.Members(ctx)
	if err != nil || len(progress) == 0 {
		return e, cmp.Or(err, meta.ErrNotController)
	}
	c.sessions.with(func(s *decisions.Sessions, now time.Time) {
		e = s.VoterSet(c.o.Store.Image(), progress, c.peers.Member, transport.MemberOf, now)
	})
	return e, nil
}

// updateVoters proposes the next step towards the best set of voters.
func (c *Controller) updateVoters(ctx context.Context) {
	if e, err := c.voterSet(ctx); err == nil && len(e.Brokers) > 0 {
		voters := e.Voters()
		c.peers.Quorum().Change(voters, e.Learners(voters))
	}
}

// AddVoter gives a broker the vote of the voter that is least needed. Errors: those of decisions.VoterSet.Promote.
func (c *Controller) AddVoter(ctx context.Context, id int32, directory meta.UUID) error {
	return c.changeVoters(ctx, func(e decisions.VoterSet) ([]quorum.Member, error) {
		voters, demoted, err := e.Promote(id, transport.MemberOf(directory))
		c.demoted.Store(uint64(demoted))
		return voters, err
	})
}

// RemoveVoter gives a broker's vote to a learner. It prefers the one that the last AddVoter demoted, so that adding one
// broker and removing another moves exactly that vote. Errors: those of decisions.VoterSet.Demote.
func (c *Controller) RemoveVoter(ctx context.Context, id int32, directory meta.UUID) error {
	return c.changeVoters(ctx, func(e decisions.VoterSet) ([]quorum.Member, error) {
		return e.Demote(id, transport.MemberOf(directory), quorum.Member(c.demoted.Swap(0)))
	})
}

// changeVoters proposes the voters that choose returns, and waits until they are in effect.
func (c *Controller) changeVoters(ctx context.Context, choose func(decisions.VoterSet) ([]quorum.Member, error)) error {
	e, err := c.voterSet(ctx)
	if err != nil {
		return err
	}
	voters, err := choose(e)
	if err != nil {
		return err
	}
	q := c.peers.Quorum()
	q.Change(voters, e.Learners(voters))
	timeout, cancel := context.WithTimeout(ctx, voterChangeTimeout)
	defer cancel()
	for s := q.State(); s.Joint || !slices.Equal(s.Voters, voters); s = q.State() {
		if sleep.For(timeout, peers.RetryBackoff) != nil {
			return cmp.Or(context.Cause(ctx), fmt.Errorf("%w: another change of voters came first; try again", decisions.ErrVoterChange))
		}
	}
	return nil
}
