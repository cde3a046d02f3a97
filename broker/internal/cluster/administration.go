package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// administration is what administrators ask of the controller. Where this broker is not the controller, all of it is refused with meta.ErrNotController.
type administration struct {
	*lookout
	hands hands
	hurry func() // has the controller look at once
}

var (
	// ErrVotes: the broker votes already (Kafka: DUPLICATE_VOTER).
	ErrVotes = errors.New("the broker votes")
	// ErrNoVote: the broker does not vote (Kafka: VOTER_NOT_FOUND).
	ErrNoVote = errors.New("the broker does not vote")
	// ErrVoters: the quorum cannot be changed that way.
	ErrVoters = errors.New("the voters cannot be changed")
)

// Move says where a partition is to be; nil Brokers call off a move that is under way.
type Move struct {
	Topic     string
	Partition int32
	Brokers   []int32
}

// decidedAtOnce bounds the partitions that one entry of the metadata decides on for an administrator.
const decidedAtOnce = 2000

// Move begins to move partitions. errs has what is wrong with each: control's errors, or meta.ErrNoTopic. One that is named twice is moved by the
// last word on it. err says that nothing could be decided.
func (a *administration) Move(ctx context.Context, all []Move, keepFactor bool) (errs []error, err error) {
	return a.decideEach(ctx, len(all), func(i *meta.Image, n int) ([]meta.Change, error) {
		m := all[n]
		t, err := find(i, m.Topic, m.Partition)
		if err != nil {
			return nil, err
		}
		if at := t.Replicas[m.Partition]; keepFactor && m.Brokers != nil && len(m.Brokers) != len(at.Brokers)-len(at.Adding) {
			return nil, fmt.Errorf("%w: %s-%d has %d replicas, and the request does not let that change", control.ErrFactor, m.Topic, m.Partition, len(at.Brokers)-len(at.Adding))
		}
		return a.o.Rules.Move(i, t, m.Partition, m.Brokers)
	})
}

// Elected is a partition that is to get the leader that it should have.
type Elected struct {
	Topic     string
	Partition int32
}

// Elect has partitions led by their preferred brokers, or, if unclean says so, by any. errs and err are as Move's.
func (a *administration) Elect(ctx context.Context, all []Elected, unclean bool) (errs []error, err error) {
	for some := range slices.Chunk(all, handedAtOnce) {
		var ready map[control.Term]bool
		given := map[control.Term]bool{}
		at := a.o.Store.Image()
		if !unclean {
			ready = a.hands.readied(ctx, at, a.toMove(at, some))
		}
		more, err := a.decideEach(ctx, len(some), func(i *meta.Image, n int) ([]meta.Change, error) {
			t, err := find(i, some[n].Topic, some[n].Partition)
			if err != nil {
				return nil, err
			}
			changes, err := a.o.Rules.Elect(i, t, some[n].Partition, unclean)
			term := termOf(i, control.Partition{Topic: t.ID, Index: some[n].Partition})
			if leader := t.Replicas[term.Index].Leader; err == nil && !unclean && leader != meta.NoBroker && !ready[term] {
				return nil, fmt.Errorf("%w: broker %d cannot hand %s-%d over at the moment, since its replicas lag or have just changed", control.ErrNoPreferred, leader, t.Name, term.Index)
			}
			given[term] = err == nil
			return changes, err
		})
		maps.DeleteFunc(ready, func(term control.Term, _ bool) bool { return given[term] })
		a.hands.kept(ctx, at, slices.Collect(maps.Keys(ready))) // something has come between
		if err != nil {
			return nil, err
		}
		errs = append(errs, more...)
	}
	return errs, nil
}

// toMove are the partitions that would have another leader.
func (a *administration) toMove(i *meta.Image, all []Elected) (out []control.Term) {
	for _, e := range all {
		if t, err := find(i, e.Topic, e.Partition); err == nil {
			if changes, err := a.o.Rules.Elect(i, t, e.Partition, false); err == nil && len(changes) > 0 && t.Replicas[e.Partition].Leader != meta.NoBroker {
				out = append(out, termOf(i, control.Partition{Topic: t.ID, Index: e.Partition}))
			}
		}
	}
	return out
}

func find(i *meta.Image, topic string, partition int32) (*meta.Topic, error) {
	t := i.Topics.Get(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Replicas) {
		return nil, fmt.Errorf("%w: %s-%d", meta.ErrNoTopic, topic, partition)
	}
	return t, nil
}

// decideEach decides on n things, many in one entry. What is decided on one must not depend on another.
func (a *administration) decideEach(ctx context.Context, n int, decide func(i *meta.Image, n int) ([]meta.Change, error)) ([]error, error) {
	errs := make([]error, n)
	for begin := 0; begin < n; begin += decidedAtOnce {
		if err := a.o.Store.Decide(ctx, func(i *meta.Image) (all []meta.Change, _ error) {
			for at := begin; at < min(begin+decidedAtOnce, n); at++ {
				changes, err := decide(i, at)
				errs[at] = err
				all = append(all, changes...)
			}
			return all, nil
		}); err != nil {
			return nil, err
		}
	}
	return errs, nil
}

// Forget ends the registration of a broker that is gone for good. Errors: control.Forget's.
func (a *administration) Forget(ctx context.Context, id int32) error {
	err := a.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) { return a.o.Rules.Forget(i, id, a.o.Factor) })
	a.hurry() // another may have to vote in its place
	return err
}

// Seat is a member of the quorum as administrators see it.
type Seat struct {
	Broker    int32 // meta.NoBroker: none that is registered
	Directory meta.UUID
	Votes     bool
	End       uint64    // entries up to here are written down there
	Heard     time.Time // when it was heard of; zero: not lately

	member quorum.Member // which it is also where no broker is registered
}

// Seats says how the quorum stands, and who is in it, by broker. If nobody leads it, nobody knows how far the others are.
func (a *administration) Seats(ctx context.Context) (quorum.State, []Seat, error) {
	q := a.quorum.Load()
	if q == nil || !q.State().Leads && a.Waiting() == "" {
		return quorum.State{}, nil, meta.ErrNotController
	}
	members, err := a.members(ctx, q)
	if err != nil {
		return quorum.State{}, nil, err
	}
	i, now := a.o.Store.Image(), time.Now()
	all := make([]Seat, len(members))
	for n, m := range members {
		all[n] = Seat{Broker: meta.NoBroker, Votes: !m.Learner, End: m.Match, member: m.Member}
		if m.Active || m.Member == a.wires.self {
			all[n].Heard = now
		}
		if b := BrokerOf(i, m.Member); b != nil {
			all[n].Broker, all[n].Directory = b.ID, b.Directory
		}
	}
	slices.SortFunc(all, func(a, b Seat) int { return cmp.Compare(a.Broker, b.Broker) })
	return q.State(), all, nil
}

func (a *administration) members(ctx context.Context, q *quorum.Quorum) (all []quorum.Progress, err error) {
	s := q.State()
	if s.Leads {
		return q.Members(ctx)
	}
	for _, m := range slices.Concat(s.Voters, s.Learners) {
		p := quorum.Progress{Member: m, Learner: slices.Contains(s.Learners, m)}
		if m == a.wires.self {
			p.Match = s.Applied
		}
		all = append(all, p)
	}
	return all, nil
}

// AddVoter has a broker vote. Errors: ErrVotes, ErrNoVote (there is no such broker), ErrVoters.
func (a *administration) AddVoter(ctx context.Context, id int32, directory meta.UUID) error {
	_, all, err := a.Seats(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(all, func(s Seat) bool { return s.Broker == id && s.Directory == directory })
	switch {
	case at < 0:
		return fmt.Errorf("%w: there is no broker %d with data directory %v; start it first", ErrNoVote, id, directory)
	case all[at].Votes:
		return fmt.Errorf("%w already: broker %d", ErrVotes, id)
	}
	return fmt.Errorf("%w: %s. Three brokers vote as soon as there are three; take the vote from one, and another one gets it", ErrVoters, voting(all))
}

func voting(all []Seat) string {
	var ids []string
	for _, s := range all {
		if s.Votes {
			ids = append(ids, fmt.Sprint(s.Broker))
		}
	}
	if len(ids) == 1 {
		return "broker " + ids[0] + " votes"
	}
	return "brokers " + strings.Join(ids, ", ") + " vote"
}

// RemoveVoter takes the vote from a broker, and gives it to another. Errors: ErrNoVote, ErrVoters.
func (a *administration) RemoveVoter(ctx context.Context, id int32, directory meta.UUID) error {
	_, all, err := a.Seats(ctx)
	if err != nil {
		return err
	}
	voters, learners, err := unseat(all, id, directory)
	if err != nil {
		return err
	}
	a.quorum.Load().Change(voters, learners)
	soon, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	err = a.until(soon, func(s quorum.State) bool { return !slices.Contains(s.Voters, MemberOf(directory)) })
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: another change of them came first; try again", ErrVoters)
	}
	return err
}

// unseat says who is to vote and who to learn when a broker's vote goes to another. Errors: ErrNoVote, ErrVoters.
func unseat(all []Seat, id int32, directory meta.UUID) (voters, learners []quorum.Member, err error) {
	found, replaced := false, false
	for _, s := range all {
		switch known := s.Broker != meta.NoBroker; {
		case known && s.Broker == id && s.Directory == directory && s.Votes:
			found = true
			learners = append(learners, s.member)
		case s.Votes:
			voters = append(voters, s.member)
		case known && !replaced && !s.Heard.IsZero():
			replaced = true
			voters = append(voters, s.member)
		default:
			learners = append(learners, s.member)
		}
	}
	if !found {
		return nil, nil, fmt.Errorf("%w: broker %d with data directory %v", ErrNoVote, id, directory)
	}
	if !replaced {
		return nil, nil, fmt.Errorf("%w: %s, and no other broker is there to vote instead; start one more first", ErrVoters, voting(all))
	}
	slices.Sort(voters)
	slices.Sort(learners)
	return voters, learners, nil
}

// changeTime is how long a change of the quorum may take. One that comes while another is under way is passed over.
const changeTime = 5 * time.Second

// until waits for the quorum to be as f wants it.
func (a *administration) until(ctx context.Context, f func(quorum.State) bool) error {
	for !f(a.quorum.Load().State()) {
		select {
		case <-time.After(retry):
		case <-ctx.Done():
			return fmt.Errorf("the quorum: %w", context.Cause(ctx))
		}
	}
	return nil
}
