package decisions

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// parseVoterSet parses brokers such as "1a* 2b 3c-". The number is the ID and the Raft member, and a letter the rack. Flags:
// * votes, - is down, x is dead, ~ lags, ? is not registered, + is not in the quorum yet, # is cordoned, % is slow.
// The first one leads.
func parseVoterSet(text string) (e VoterSet) {
	for _, word := range strings.Fields(text) {
		has := func(flags string) bool { return strings.ContainsAny(word, flags) }
		b := Candidate{ID: int32(word[0] - '0'), Rack: strings.Trim(word[1:], "*-x~?+#%"), Down: has("-x"), Dead: has("x"),
			Cordoned: has("#"), Slow: has("%")}
		b.Member = quorum.Member(b.ID)
		p := quorum.Progress{Member: b.Member, Learner: !has("*"), Match: 500, Active: !has("-x?")}
		if has("~") {
			p.Match = 0
		}
		if !has("?") {
			e.Brokers = append(e.Brokers, b)
		}
		if !has("+") {
			e.Progress = append(e.Progress, p)
		}
		e.Leader = cmp.Or(e.Leader, b.Member)
	}
	return e
}

func TestVoters(t *testing.T) {
	for _, c := range []struct{ name, brokers, want string }{
		{"one broker", "1*", "[1] []"},
		{"a second becomes a learner", "1* 2+", "[1] [2]"},
		{"two never vote", "1* 2", "[1] [2]"},
		{"a lagging third is awaited", "1* 2 3~", "[1] [2 3]"},
		{"then all three vote at once", "1* 2 3", "[1 2 3] []"},
		{"a fourth becomes a learner", "1* 2* 3* 4+", "[1 2 3] [4]"},
		{"a restarting voter keeps its vote", "1* 2* 3*- 4", "[1 2 3] [4]"},
		{"a dead voter is replaced", "1* 2* 3*x 4", "[1 2 4] [3]"},
		{"but only by a live broker", "1* 2* 3*x 4- 5~", "[1 2 3] [4 5]"},
		{"from a rack without a vote", "1a* 2b* 3c*x 4a 5c", "[1 2 5] [3 4]"},
		{"or from any other", "1a* 2b* 3c*x 4a 5cx", "[1 2 4] [3 5]"},
		{"a new disk is a learner first", "1* 2* 3*? 9+", "[1 2 3] [9]"},
		{"and then takes the old disk's vote", "1* 2* 3*? 9", "[1 2 9] []"},
		{"four go back to three", "1* 2* 3* 4*", "[1 2 3] [4]"},
		{"without the one that is down", "1* 2* 3*- 4*", "[1 2 4] [3]"},
		{"two are left of three", "1* 2* 3*?", "[1] [2]"},
		{"the first voters span racks", "1a* 2a 3b 4b 5c 6c", "[1 3 5] [2 4 6]"},
		{"a vote moves to a new rack", "1a* 2a* 3b* 4b 5c 6c", "[1 3 5] [2 4 6]"},
		{"and not away from the leader", "2a* 1a* 3b* 5c", "[2 3 5] [1]"},
		{"one at a time", "1a* 2a* 3a* 4b 5c", "[1 2 4] [3 5]"},
		{"not to a broker that is down", "1a* 2a* 3b* 5c-", "[1 2 3] [5]"},
		{"a cordoned voter is replaced", "1*# 2* 3* 4# 5", "[2 3 5] [1 4]"},
		{"even at the cost of a rack", "1a* 2b* 3c*# 4a", "[1 2 4] [3]"},
		{"and does not get the vote back", "1a* 2b* 3c# 4a*", "[1 2 4] [3]"},
		{"unless a voter is dead", "1* 2* 3# 4*x", "[1 2 3] [4]"},
		{"or no other broker is left", "1* 2* 3*# 4#", "[1 2 3] [4]"},
		{"a slow voter is replaced", "1a* 2b* 3c*% 4c", "[1 2 4] [3]"},
		{"but not at the cost of a rack", "1a* 2b* 3c*% 4a", "[1 2 3] [4]"},
		{"nor by another slow broker", "1* 2* 3% 4*%", "[1 2 4] [3]"},
		{"a slow broker replaces a dead voter last", "1* 2* 3% 4*x 5", "[1 2 5] [3 4]"},
		{"two racks cannot do better", "1a* 2a* 3b* 4b", "[1 2 3] [4]"},
	} {
		e := parseVoterSet(c.brokers)
		voters := e.Voters()
		if got := fmt.Sprint(voters, e.Learners(voters)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestPromoteAndDemote(t *testing.T) {
	for _, c := range []struct {
		brokers   string
		add       bool
		id        int32
		preferred quorum.Member
		want      string
		err       error
	}{
		{"1* 2* 3* 4", true, 4, 0, "[1 2 4]", nil},
		{"1* 2*- 3* 4", true, 4, 0, "[1 3 4]", nil},
		{"1a* 2b* 3c* 4b", true, 4, 0, "[1 3 4]", nil},
		{"1* 2* 3* 4", true, 3, 0, "", ErrDuplicateVoter},
		{"1* 2* 3* 4", true, 7, 0, "", ErrVoterNotFound},
		{"1* 2* 3* 4~", true, 4, 0, "", ErrVoterChange},
		{"1* 2", true, 2, 0, "", ErrVoterChange},
		{"1* 2", false, 1, 0, "[2]", nil},
		{"1* 2* 3* 4- 5", false, 1, 0, "[2 3 5]", nil},
		{"1* 2* 3*? 4", false, 1, 0, "[2 3 4]", nil},
		{"1* 2* 3* 4 5", false, 1, 5, "[2 3 5]", nil},
		{"1a* 2b* 3c* 4b 5a", false, 1, 4, "[2 3 5]", nil},
		{"1a* 2b* 3c* 4b", false, 1, 0, "", ErrVoterChange},
		{"1* 2* 3* 4-", false, 1, 0, "", ErrVoterChange},
		{"1* 2* 3* 4", false, 4, 0, "", ErrVoterNotFound},
	} {
		e := parseVoterSet(c.brokers)
		voters, err := e.Demote(c.id, quorum.Member(c.id), c.preferred)
		if c.add {
			voters, _, err = e.Promote(c.id, quorum.Member(c.id))
		}
		if !errors.Is(err, c.err) || err == nil && fmt.Sprint(voters) != c.want {
			t.Errorf("%s, add %t, broker %d: %v, %v; want %s, %v", c.brokers, c.add, c.id, voters, err, c.want, c.err)
		}
	}
}
