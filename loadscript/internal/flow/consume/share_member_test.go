package consume

import (
	"math"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// The decisions have the script's proportions, and another seed selects other records.
func TestDecide(t *testing.T) {
	const n = 20_000
	share := &plan.Share{Reject: .1, Poison: .05, Release: .2, Crash: .01}
	counts := map[string]float64{}
	for i := range n {
		s := stamps.Stamp{Producer: uint32(i % 2), Partition: int32(i / 2 % 5), Sequence: int64(i / 10)}
		first, crash := decide(share, 1, s, 1)
		s.RunID, s.IntendedNs = 7, 7
		same, _ := decide(share, 1, s, 1)
		second, _ := decide(share, 1, s, 2)
		other, _ := decide(share, 2, s, 1)
		for name, is := range map[string]bool{
			"same": first == same, "crash": crash, "reject": first == ledger.Reject, "reject twice": first == ledger.Reject && second == first,
			"release": first == ledger.Release, "release twice": first == ledger.Release && second == first,
			"reject with both seeds": first == ledger.Reject && other == first,
		} {
			if is {
				counts[name]++
			}
		}
	}
	for name, p := range map[string]float64{"same": 1, "crash": .01, "reject": .1, "reject twice": .1, "release": .05 + .85*.2,
		"release twice": .05 + .85*.2*.2, "reject with both seeds": .01} {
		if math.Abs(counts[name]-n*p) > 4*math.Sqrt(n*p*(1-p)) {
			t.Errorf("%s: %v times, want about %v", name, counts[name], n*p)
		}
	}
}
