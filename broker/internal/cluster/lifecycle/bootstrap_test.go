package lifecycle

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// TestChooseEra: an operator forced a quorum, which began generation 7, and the abandoned brokers are running too.
func TestChooseEra(t *testing.T) {
	t.Parallel()
	survivor := rpc.Greeting{Node: 1, Address: "a", QuorumGeneration: 7}
	decides := rpc.Greeting{Node: 1, Address: "a", QuorumGeneration: 7, HadLeader: true, Leader: "a"}
	two, three := rpc.Greeting{Node: 2, Address: "b"}, rpc.Greeting{Node: 3, Address: "c"}
	follows, leads := rpc.Greeting{Node: 2, Address: "b", HadLeader: true, Leader: "c"}, rpc.Greeting{Node: 3, Address: "c",
		HadLeader: true, Leader: "c"}
	lost := rpc.Greeting{Node: 3, Address: "c", HadLeader: true} // it had a leader a moment ago
	for name, c := range map[string]struct {
		mine       rpc.Greeting
		others     []rpc.Greeting
		generation uint64
		hadLeader  bool
		wait       bool
		refuse     bool
	}{
		"the survivor is alone":                              {survivor, nil, 7, false, false, false},
		"all start at once":                                  {two, []rpc.Greeting{survivor, three}, 7, false, false, false},
		"the survivor starts beside a leaderless old quorum": {survivor, []rpc.Greeting{two, three}, 7, false, false, false},
		"an old member joins the survivor":                   {two, []rpc.Greeting{decides, three}, 7, true, false, false},
		"the survivor starts beside a live old quorum":       {survivor, []rpc.Greeting{follows, leads}, 0, false, false, true},
		"the old quorum has just lost a member":              {survivor, []rpc.Greeting{lost}, 0, false, true, true},
		"that member returns while the survivor waits":       {two, []rpc.Greeting{survivor, lost}, 0, true, false, false},
		"that member returns while the survivor runs":        {two, []rpc.Greeting{decides, leads}, 0, true, false, false},
		"the survivor rejoins its own generation": {survivor,
			[]rpc.Greeting{{QuorumGeneration: 7, HadLeader: true, Leader: "d", Address: "d"}, two}, 7, true, false, false},
	} {
		generation, hadLeader, wait, err := chooseGeneration(c.mine, c.others)
		if generation != c.generation || hadLeader != c.hadLeader || wait != c.wait || errors.Is(err, ErrOtherCluster) != c.refuse {
			t.Errorf("%s: generation %d, hadLeader: %t, wait: %t, %v", name, generation, hadLeader, wait, err)
		}
	}
}

func TestIsNewcomer(t *testing.T) {
	of := func(brokers int, index uint64) rpc.Greeting { return rpc.Greeting{Brokers: brokers, Index: index} }
	for _, c := range []struct {
		a, b rpc.Greeting
		want bool
	}{
		{of(1, 900), of(3, 20), true},
		{of(3, 20), of(1, 900), false},
		{of(2, 20), of(2, 900), true},
		{of(2, 20), of(2, 20), false},
		{of(0, 20), of(3, 900), false}, // an older release
		{of(3, 20), of(0, 900), false},
	} {
		if got := isNewcomer(c.a, c.b); got != c.want {
			t.Errorf("%d brokers at index %d against %d at %d: %v", c.a.Brokers, c.a.Index, c.b.Brokers, c.b.Index, got)
		}
	}
}

func TestReasonToListen(t *testing.T) {
	if reasonToListen("", listenPeriod-1) == "" || reasonToListen("a call", 100*listenPeriod) == "" {
		t.Error("it bootstraps too early, or despite a call")
	}
	if reason := reasonToListen("", listenPeriod); reason != "" {
		t.Error(reason)
	}
}
