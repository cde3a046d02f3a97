package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
)

// TestWrongClocks simulates brokers that start with a wrong clock.
func TestWrongClocks(t *testing.T) { seeds(t, 8, &wrongClocks) }

// skewClock restarts a broker with a wrong clock, or with a corrected one. At most one clock is ahead.
func (w *world) skewClock() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if w.noKills || w.faultsOff {
		return
	}
	w.kill(n, w.between(0, 3*time.Second))
	n.skew = []time.Duration{0, 3 * time.Second, time.Minute, 365 * 24 * time.Hour}[w.rng.IntN(4)]
	if w.chance(3) || slices.ContainsFunc(w.nodes, func(o *node) bool { return o != n && o.skew > 0 }) {
		n.skew = -n.skew
	}
	w.tracef("the clock of broker %d is off by %v", n.id, n.skew)
}

// compareClocks is the shell around decisions.Clock. It greets the unfenced brokers, or all if that is inconclusive.
func (p *process) compareClocks() {
	w, i := p.w, p.store.Image()
	for _, all := range []bool{false, true} {
		var others []decisions.PeerClock
		for _, o := range w.nodes {
			if b := i.Registered[o.id]; o != p.n && o.p != nil && b != nil && (all || !b.Fenced) && w.connected(p.n, o) {
				others = append(others, decisions.PeerClock{Now: w.time().Add(o.skew), Skew: o.skew - p.n.skew})
			}
		}
		limit, set, conclusive := p.clock.Compare(w.time().Add(p.n.skew), others, len(i.Registered))
		if p.comparedClocks = p.comparedClocks || len(others) > 0; set {
			p.expirySkew = min(p.n.skew, limit.Sub(w.time()))
		}
		if conclusive {
			return
		}
	}
}

// checkExpiry checks V44 for a leader. A broker that has met no peer can only trust its own clock.
func (p *process) checkExpiry() {
	p.w.cover(wrongClockLeads, p.n.skew > time.Hour)
	if p.comparedClocks && p.expirySkew > decisions.MaxClockSkew {
		p.w.failf("V44: broker %d applies retention by a clock that is %v ahead", p.n.id, p.expirySkew)
	}
}
