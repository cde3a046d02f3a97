package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// site is a cluster that may have the log.
type site struct {
	topic string
	own   losses
}

// continued returns the history of a cluster that has the first n records.
func (h *history) continued(n int) *history {
	next := newHistory(h.t)
	next.log = slices.Clone(h.log[:n])
	for _, e := range next.log {
		next.apply(e)
	}
	return next
}

func (h *history) registerAt(s *site, context string, n int) int32 {
	h.append(h.skipIDs(s.topic, s.own).records...)
	return h.mustRegister(fmt.Sprint(context, "s", n), fixed(n)).ID
}

// Restores, takeovers and verified cutovers come in any order. The first two lose any of the primary's records.
func TestNoIDIsReusedAfterLosses(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		h, primary, standby := newHistory(t), &site{topic: "a"}, &site{topic: "b"}
		assigned, inherited := map[string]bool{}, 0
		for n := range 40 {
			survivors := inherited + rng.IntN(len(h.log)-inherited+1)
			switch op := rng.IntN(10); op {
			case 0, 1:
				h = h.continued(survivors)
				primary.own.Restores++
			case 2:
				standby.own.Restores++
			case 3: // a reversal or a rebuild replaces the topic
				standby.topic, standby.own.Takeovers = fmt.Sprint(n), 0
			case 4, 5:
				standby.own.Takeovers = max(standby.own.Takeovers, primary.own.Takeovers)
				if op == 4 {
					h = h.continued(survivors)
				}
				if op == 4 || primary.own.Restores > 0 {
					standby.own.Takeovers++
				}
				primary, standby, inherited = standby, primary, len(h.log)
			default:
				context := []string{"", ":.other:"}[rng.IntN(2)]
				id := fmt.Sprint(context, h.registerAt(primary, context, n))
				if assigned[id] {
					t.Fatalf("seed %d, step %d: ID %s is assigned again", seed, n, id)
				}
				assigned[id] = true
			}
		}
	}
}

// The mirror of an earlier release copies the source's records, but not its count of takeovers.
func TestTakeoverWithoutTheSourcesCount(t *testing.T) {
	h, a, b := newHistory(t), &site{"a", losses{Takeovers: 1}}, &site{"b", losses{Takeovers: 1}}
	h.registerAt(a, "", 1)
	copied := h.continued(len(h.log))
	lost, first, second := h.registerAt(a, "", 2), copied.registerAt(b, "", 3), copied.registerAt(b, "", 4)
	if first != lost+restoreIDs || second != first+1 {
		t.Errorf("after ID %d was lost, the IDs are %d and %d", lost, first, second)
	}
}
