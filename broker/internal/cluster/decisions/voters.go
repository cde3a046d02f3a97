package decisions

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

const (
	// quorumSize is the number of voters once there are that many brokers. Until then there is one: with two, the failure
	// of either would stop the cluster.
	quorumSize = 3
	// maxVoterLag is how many entries a member may lag and still become a voter.
	maxVoterLag = 100
)

var (
	// ErrDuplicateVoter maps to Kafka's DUPLICATE_VOTER.
	ErrDuplicateVoter = errors.New("the broker is already a voter")
	// ErrVoterNotFound maps to Kafka's VOTER_NOT_FOUND.
	ErrVoterNotFound = errors.New("no such voter")
	// ErrVoterChange rejects a change that would weaken the quorum.
	ErrVoterChange = errors.New("cannot change the voters")
)

// Candidate is a registered broker.
type Candidate struct {
	ID     int32
	Member quorum.Member
	Rack   string
	Down   bool // fenced or shutting down
	Dead   bool // down for longer than a restart takes

	Cordoned bool // it is about to leave, so it votes only if no other broker can
	Slow     bool // it is demoted, so it votes only if no other broker can without the loss of a rack
}

// VoterSet is what the choice of voters depends on.
type VoterSet struct {
	Brokers  []Candidate       // in order of preference
	Progress []quorum.Progress // of all members, registered or not
	Leader   quorum.Member
}

// Voters returns the next set of voters, sorted. It grows the quorum from one voter to three, replaces voters that are
// dead, cordoned, unregistered or have a new disk, and spreads the votes over as many racks as possible. A voter keeps
// its vote until a caught-up learner can take it.
func (e VoterSet) Voters() []quorum.Member {
	current := e.current()
	want := slices.DeleteFunc(slices.Clone(current), func(m quorum.Member) bool { return e.broker(m) == nil })
	unregistered := len(want) < len(current)
	for len(want) < quorumSize {
		m := e.bestLearner(want, 0, false)
		if m == 0 {
			break
		}
		want = append(want, m)
	}
	for len(want) > quorumSize { // two changes have met
		want = withoutMember(want, e.leastNeeded(want, 0))
	}
	switch {
	case len(want) == quorumSize && slices.Equal(want, current):
		want = e.improve(want)
	case len(want) == quorumSize, len(want) == 1 && len(current) < quorumSize:
	case unregistered && len(want) > 0 && len(e.Brokers) < quorumSize: // with a dead third vote, either could stop the other
		want = want[:1]
	default:
		want = current
	}
	slices.Sort(want)
	return want
}

// improve makes at most one swap: of a dead voter, or else of a cordoned one, a slow one, or one whose rack has another
// voter.
func (e VoterSet) improve(voters []quorum.Member) []quorum.Member {
	if at := slices.IndexFunc(voters, func(m quorum.Member) bool { return e.broker(m).Dead && m != e.Leader }); at >= 0 {
		rest := withoutMember(voters, voters[at])
		if m := e.bestLearner(rest, 0, true); m != 0 {
			return append(rest, m)
		}
		return voters
	}
	if at := slices.IndexFunc(voters, func(m quorum.Member) bool { return e.broker(m).Cordoned }); at >= 0 {
		rest := withoutMember(voters, voters[at])
		if m := e.bestLearner(rest, 0, true); m != 0 && !e.broker(m).Cordoned {
			return append(rest, m)
		}
		return voters
	}
	for _, slow := range slices.DeleteFunc(slices.Clone(voters), func(m quorum.Member) bool { return !e.broker(m).Slow }) {
		rest := withoutMember(voters, slow)
		if m := e.bestLearner(rest, 0, true); m != 0 && !e.broker(m).Cordoned && !e.broker(m).Slow &&
			e.racks(append(slices.Clone(rest), m)) >= e.racks(voters) {
			return append(rest, m)
		}
	}
	if m := e.bestLearner(voters, 0, true); m != 0 && !e.broker(m).Cordoned {
		grown := append(slices.Clone(voters), m)
		if swapped := withoutMember(grown, e.leastNeeded(grown, m)); e.racks(swapped) > e.racks(voters) {
			return swapped
		}
	}
	return voters
}

// Learners returns the registered brokers that are not among the voters, sorted.
func (e VoterSet) Learners(voters []quorum.Member) (learners []quorum.Member) {
	for _, b := range e.Brokers {
		if !slices.Contains(voters, b.Member) {
			learners = append(learners, b.Member)
		}
	}
	slices.Sort(learners)
	return learners
}

// Promote returns the voters with a broker in the place of the voter that is least needed. Errors: ErrVoterNotFound,
// ErrDuplicateVoter, ErrVoterChange.
func (e VoterSet) Promote(id int32, m quorum.Member) (voters []quorum.Member, demoted quorum.Member, err error) {
	current := e.current()
	switch b := e.broker(m); {
	case b == nil || b.ID != id:
		return nil, 0, fmt.Errorf("%w: broker %d is not registered with that data directory; start it first", ErrVoterNotFound, id)
	case slices.Contains(current, m):
		return nil, 0, fmt.Errorf("%w: broker %d", ErrDuplicateVoter, id)
	case len(current) < quorumSize:
		return nil, 0, fmt.Errorf("%w: the quorum has one voter until three brokers run, and then grows by itself; "+
			"to move the vote, remove the current voter", ErrVoterChange)
	case b.Cordoned:
		return nil, 0, fmt.Errorf("%w: broker %d is cordoned; run `streambus cluster uncordon %[2]d` first", ErrVoterChange, id)
	case b.Down || !e.caughtUp(m):
		return nil, 0, fmt.Errorf("%w: broker %d is down or has not caught up with the metadata log", ErrVoterChange, id)
	}
	voters = append(slices.Clone(current), m)
	demoted = e.leastNeeded(voters, m)
	voters = withoutMember(voters, demoted)
	slices.Sort(voters)
	return voters, demoted, e.checkRacks(current, voters)
}

// Demote returns the voters with the best learner in the place of a broker. Among equals it takes preferred. Errors:
// ErrVoterNotFound, ErrVoterChange.
func (e VoterSet) Demote(id int32, m, preferred quorum.Member) (voters []quorum.Member, err error) {
	current := e.current()
	if b := e.broker(m); b == nil || b.ID != id || !slices.Contains(current, m) {
		return nil, fmt.Errorf("%w: broker %d with that data directory", ErrVoterNotFound, id)
	}
	voters = withoutMember(current, m)
	others := e
	others.Brokers = slices.DeleteFunc(slices.Clone(e.Brokers), func(b Candidate) bool { return b.Member == m })
	successor := others.bestLearner(voters, preferred, true)
	if successor == 0 || e.broker(successor).Cordoned {
		return nil, fmt.Errorf("%w: no other running broker can take the vote of broker %d; start another broker first", ErrVoterChange, id)
	}
	voters = append(voters, successor)
	slices.Sort(voters)
	return voters, e.checkRacks(current, voters)
}

// checkRacks rejects a change that Voters would undo, because it leaves fewer racks with a vote.
func (e VoterSet) checkRacks(before, after []quorum.Member) error {
	if e.racks(after) >= e.racks(before) || slices.Equal(e.improve(slices.Clone(after)), after) {
		return nil
	}
	return fmt.Errorf("%w: the voters would span %d racks instead of %d, so the loss of one rack could stop the cluster; "+
		"move the vote to a broker in the same rack", ErrVoterChange, e.racks(after), e.racks(before))
}

// current returns the voters, sorted.
func (e VoterSet) current() (voters []quorum.Member) {
	for _, p := range e.Progress {
		if !p.Learner {
			voters = append(voters, p.Member)
		}
	}
	slices.Sort(voters)
	return voters
}

// broker returns the registration of a member, or nil.
func (e VoterSet) broker(m quorum.Member) *Candidate {
	if at := slices.IndexFunc(e.Brokers, func(b Candidate) bool { return b.Member == m }); at >= 0 {
		return &e.Brokers[at]
	}
	return nil
}

func (e VoterSet) caughtUp(m quorum.Member) bool {
	var newest uint64
	for _, p := range e.Progress {
		newest = max(newest, p.Match)
	}
	return slices.ContainsFunc(e.Progress, func(p quorum.Progress) bool {
		return p.Member == m && p.Active && p.Match+maxVoterLag >= newest
	})
}

// racks counts the racks of the registered members. Brokers without a rack share one.
func (e VoterSet) racks(members []quorum.Member) int {
	racks := map[string]bool{}
	for _, m := range members {
		if b := e.broker(m); b != nil {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}

// bestLearner returns the caught-up broker that adds most racks to the voters, or 0. A slow one comes last among equals,
// and a cordoned one last of all. With upOnly it skips fenced brokers; without, a new cluster gets its three voters while
// they are still starting.
func (e VoterSet) bestLearner(voters []quorum.Member, preferred quorum.Member, upOnly bool) (best quorum.Member) {
	most := 0
	for _, b := range e.Brokers {
		if slices.Contains(voters, b.Member) || !e.caughtUp(b.Member) || upOnly && b.Down {
			continue
		}
		n := 1
		if !b.Cordoned {
			n += 2 * e.racks(append(slices.Clone(voters), b.Member))
		}
		if !b.Slow {
			n++
		}
		if n > most || n == most && b.Member == preferred {
			best, most = b.Member, n
		}
	}
	return best
}

// leastNeeded returns the voter, other than keep, whose removal costs least: one that is unregistered, then one that does
// not respond, then a cordoned one, then one whose rack has another voter, then a follower, then the last in order of
// preference.
func (e VoterSet) leastNeeded(voters []quorum.Member, keep quorum.Member) quorum.Member {
	count := func(b bool) int {
		if b {
			return 1
		}
		return 0
	}
	cost := func(m quorum.Member) []int {
		return []int{
			count(m == keep), count(e.broker(m) != nil), count(e.caughtUp(m)), count(e.broker(m) != nil && !e.broker(m).Cordoned),
			-e.racks(withoutMember(voters, m)), count(m == e.Leader),
			-slices.IndexFunc(e.Brokers, func(b Candidate) bool { return b.Member == m }),
		}
	}
	return slices.MinFunc(voters, func(a, b quorum.Member) int { return slices.Compare(cost(a), cost(b)) })
}

func withoutMember(members []quorum.Member, m quorum.Member) []quorum.Member {
	return slices.DeleteFunc(slices.Clone(members), func(x quorum.Member) bool { return x == m })
}
