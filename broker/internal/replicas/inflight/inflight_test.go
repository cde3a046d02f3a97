package inflight

import (
	"math"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// outcome is a Result, and whether a commit follows.
type outcome struct {
	Result
	commits bool
}

var (
	appended   = outcome{}
	committed  = outcome{commits: true}
	notLeader  = outcome{Result: Result{Code: wire.CodeNotLeaderOrFollower}}
	noReplicas = outcome{Result: Result{Code: wire.CodeNotEnoughReplicas}}
	tooLarge   = outcome{Result: Result{Code: wire.CodeMessageTooLarge}}
	corrupt    = outcome{Result: Result{Code: wire.CodeCorruptMessage}}
	gap        = outcome{Result: Result{Code: wire.CodeOutOfOrderSequenceNumber}}
	unknown    = outcome{Result: Result{Code: wire.CodeOutOfOrderSequenceNumber, UnknownSequence: true}}
)

const limit = 4

type step struct {
	batch Batch
	outcome
}

func at(sequence batch.Sequence) Batch { return Batch{First: sequence, Last: sequence} }

func (t *Tracker) run(steps ...step) *Tracker {
	for _, s := range steps {
		a := t.Arrive(s.batch, limit)
		if s.commits {
			a.Commit()
		}
		a.Record(s.Result)
	}
	return t
}

func TestInSequence(t *testing.T) {
	for name, c := range map[string]struct {
		steps []step
		next  Batch
		want  predecessor
	}{
		"first on its connection":     {nil, at(2), unseen},
		"behind a committed batch":    {[]step{{at(1), committed}}, at(2), resolved},
		"behind an uncommitted batch": {[]step{{at(0), committed}, {at(1), appended}}, at(2), outstanding},
		"behind a refused batch":      {[]step{{at(0), notLeader}, {at(1), unknown}}, at(2), outstanding},
		"behind an overtaking batch":  {[]step{{at(1), unknown}}, at(2), outstanding},
		"between retries":             {[]step{{at(0), notLeader}, {at(1), notLeader}, {at(0), notLeader}}, at(2), outstanding},
		"behind a committed retry":    {[]step{{at(1), notLeader}, {at(1), committed}}, at(2), resolved},
		"a retry":                     {[]step{{at(1), notLeader}, {at(2), unknown}}, at(2), unseen},
		"behind a failed batch":       {[]step{{at(1), notLeader}, {at(1), tooLarge}}, at(2), resolved},
		"refused, then failed":        {[]step{{at(0), notLeader}, {at(1), tooLarge}}, at(2), outstanding},
		"behind a batch to be split":  {[]step{{Batch{Last: 1}, tooLarge}}, at(2), outstanding},
		"back from another leader":    {[]step{{at(1), notLeader}}, at(20), unseen},
		"another producer":            {[]step{{at(1), notLeader}}, Batch{Key: 1, First: 2, Last: 2}, unseen},
		"another producer epoch":      {[]step{{at(1), notLeader}}, Batch{Epoch: 1, First: 2, Last: 2}, unseen},
		"wraparound":                  {[]step{{Batch{First: math.MaxInt32, Last: 1}, notLeader}}, at(2), outstanding},
	} {
		a := new(Tracker).run(c.steps...).Arrive(c.next, limit)
		for remembered, want := range map[bool]bool{false: c.want == outstanding, true: c.want != resolved} {
			if got := a.InSequence(func() bool { return remembered }); got != want {
				t.Errorf("%s, remembered %v: got %v", name, remembered, got)
			}
		}
	}
}

func TestGapBehindARefusal(t *testing.T) {
	for name, c := range map[string]struct {
		steps        []step
		result, want outcome
	}{
		"nothing refused":       {nil, gap, gap},
		"behind a refusal":      {[]step{{at(1), notLeader}, {at(2), gap}}, gap, notLeader},
		"an unknown producer":   {[]step{{at(1), noReplicas}, {at(2), unknown}}, unknown, noReplicas},
		"refused twice":         {[]step{{at(1), notLeader}, {at(2), gap}, {at(1), notLeader}}, gap, notLeader},
		"retried successfully":  {[]step{{at(1), notLeader}, {at(2), gap}, {at(1), appended}}, gap, gap},
		"predecessor truncated": {[]step{{at(2), appended}}, unknown, notLeader},
		"truncated, but known":  {[]step{{at(1), committed}, {at(2), appended}}, gap, notLeader},
		"predecessor failed":    {[]step{{at(2), tooLarge}}, gap, gap},
		"predecessor corrupt":   {[]step{{at(2), corrupt}}, unknown, gap},
		"predecessor abandoned": {[]step{{at(2), notLeader}, {at(3), gap}}, gap, gap},
	} {
		a := new(Tracker).run(c.steps...).Arrive(at(3), limit)
		if got := a.Record(c.result.Result); got != c.want.Code {
			t.Errorf("%s: %v, want %v", name, got, c.want.Code)
		}
	}
}

// Any number of finished producers leave a refusal in place, and refusals alone cannot exceed the limit.
func TestLimit(t *testing.T) {
	for others, want := range map[outcome]predecessor{committed: outstanding, notLeader: unseen} {
		x := new(Tracker).run(step{at(0), notLeader})
		for key := range uint64(10 * limit) {
			x.run(step{Batch{Key: 1 + key}, others})
			if len(x.streams) > 2*limit {
				t.Fatalf("%d keys", len(x.streams))
			}
		}
		if got := x.Arrive(at(1), limit).predecessor; got != want {
			t.Errorf("beside %+v: predecessor %d, want %d", others, got, want)
		}
	}
}

func TestSteadyProducerAllocatesNothing(t *testing.T) {
	var x Tracker
	var next batch.Sequence
	allocations := testing.AllocsPerRun(100, func() {
		x.run(step{at(next), committed})
		next++
	})
	if allocations > 0 {
		t.Errorf("%v allocations per batch", allocations)
	}
}
