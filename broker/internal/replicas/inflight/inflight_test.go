package inflight

import (
	"math"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

var (
	accepted  = Result{}
	notLeader = Result{Code: wire.CodeNotLeaderOrFollower}
	tooLarge  = Result{Code: wire.CodeMessageTooLarge}
	gap       = Result{Code: wire.CodeOutOfOrderSequenceNumber}
)

func unknownIn(e batch.Epoch) Result { return Result{wire.CodeNotEnoughReplicas, true, e} }

type step struct {
	sequence batch.Sequence
	result   Result
}

func after(steps []step) *Refusals {
	x := new(Refusals)
	for _, s := range steps {
		x.Record(Batch{Sequence: s.sequence}, s.result)
	}
	return x
}

func TestOldest(t *testing.T) {
	for name, c := range map[string]struct {
		steps []step
		next  Batch
		want  batch.Epoch
	}{
		"first attempt":              {nil, Batch{Sequence: 2}, batch.NoEpoch},
		"retry":                      {[]step{{2, unknownIn(7)}, {3, unknownIn(7)}}, Batch{Sequence: 2}, 7},
		"retry of a later batch":     {[]step{{2, unknownIn(7)}, {3, unknownIn(7)}}, Batch{Sequence: 3}, batch.NoEpoch},
		"predecessor refused since":  {[]step{{2, unknownIn(7)}, {0, notLeader}}, Batch{Sequence: 2}, batch.NoEpoch},
		"predecessor appended since": {[]step{{2, unknownIn(7)}, {0, accepted}}, Batch{Sequence: 2}, batch.NoEpoch},
		"predecessor to be split":    {[]step{{2, unknownIn(7)}, {0, tooLarge}}, Batch{Sequence: 2}, batch.NoEpoch},
		"refused for another reason": {[]step{{2, notLeader}}, Batch{Sequence: 2}, batch.NoEpoch},
		"another producer":           {[]step{{2, unknownIn(7)}}, Batch{Key: 1, Sequence: 2}, batch.NoEpoch},
		"another producer epoch":     {[]step{{2, unknownIn(7)}}, Batch{Epoch: 1, Sequence: 2}, batch.NoEpoch},
		"continued on other leaders": {[]step{{2, unknownIn(7)}, {90, unknownIn(9)}}, Batch{Sequence: 90}, 9},
		"predecessor abandoned":      {[]step{{2, unknownIn(7)}, {3, unknownIn(7)}, {3, unknownIn(7)}}, Batch{Sequence: 3}, 7},
		"wraparound":                 {[]step{{math.MaxInt32, unknownIn(7)}, {4, unknownIn(7)}}, Batch{Sequence: math.MaxInt32}, 7},
	} {
		if got := after(c.steps).Oldest(c.next); got != c.want {
			t.Errorf("%s: leader epoch %d, want %d", name, got, c.want)
		}
	}
}

func TestGapBehindARefusal(t *testing.T) {
	for name, c := range map[string]struct {
		steps []step
		want  Result
	}{
		"nothing refused":       {nil, gap},
		"behind a refusal":      {[]step{{1, notLeader}, {2, gap}}, notLeader},
		"refused twice":         {[]step{{1, notLeader}, {3, gap}, {1, notLeader}}, notLeader},
		"retried successfully":  {[]step{{1, notLeader}, {1, accepted}}, gap},
		"predecessor failed":    {[]step{{1, tooLarge}}, gap},
		"predecessor abandoned": {[]step{{1, notLeader}, {3, gap}}, gap},
	} {
		x := after(c.steps)
		if got := x.Record(Batch{Sequence: 3}, gap); got != c.want.Code || (x.Len() == 0) != (c.want == gap) {
			t.Errorf("%s: %v with %d refusals, want %v", name, got, x.Len(), c.want.Code)
		}
	}
}
