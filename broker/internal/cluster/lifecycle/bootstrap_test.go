package lifecycle

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/peer/rpc"
)

// TestSide: somebody was told to decide alone, which began era 7, and those that it gave up are here, too.
func TestSide(t *testing.T) {
	t.Parallel()
	survivor := rpc.Greeting{Node: 1, Address: "a", Era: 7}
	decides := rpc.Greeting{Node: 1, Address: "a", Era: 7, Led: true, Leader: "a"}
	two, three := rpc.Greeting{Node: 2, Address: "b"}, rpc.Greeting{Node: 3, Address: "c"}
	follows, leads := rpc.Greeting{Node: 2, Address: "b", Led: true, Leader: "c"}, rpc.Greeting{Node: 3, Address: "c", Led: true, Leader: "c"}
	lost := rpc.Greeting{Node: 3, Address: "c", Led: true} // its leader, a moment ago
	for name, c := range map[string]struct {
		mine   rpc.Greeting
		others []rpc.Greeting
		era    uint64
		led    bool
		wait   bool
		refuse bool
	}{
		"it was alone, and is":                                   {survivor, nil, 7, false, false, false},
		"all begin at once":                                      {two, []rpc.Greeting{survivor, three}, 7, false, false, false},
		"it begins beside those that have no leader":             {survivor, []rpc.Greeting{two, three}, 7, false, false, false},
		"they come back to it":                                   {two, []rpc.Greeting{decides, three}, 7, true, false, false},
		"it begins beside those that go on":                      {survivor, []rpc.Greeting{follows, leads}, 0, false, false, true},
		"one of those that go on is away for a moment":           {survivor, []rpc.Greeting{lost}, 0, false, true, true},
		"that one comes back, and the survivor has tried":        {two, []rpc.Greeting{survivor, lost}, 0, true, false, false},
		"that one comes back, and the survivor runs beside them": {two, []rpc.Greeting{decides, leads}, 0, true, false, false},
		"the survivor comes back to those that have joined it":   {survivor, []rpc.Greeting{{Era: 7, Led: true, Leader: "d", Address: "d"}, two}, 7, true, false, false},
	} {
		era, led, wait, err := chooseEra(c.mine, c.others)
		if era != c.era || led != c.led || wait != c.wait || errors.Is(err, ErrOtherCluster) != c.refuse {
			t.Errorf("%s: era %d, led: %t, wait: %t, %v", name, era, led, wait, err)
		}
	}
}
