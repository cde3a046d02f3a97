package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/steady"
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

// clockShell runs a process's steady.Clock, as the engine and package lifecycle do.
type clockShell struct {
	clock   *steady.Clock
	started time.Duration
	metPeer bool
	// sawTrueTime means that a majority of right clocks has responded to the last comparison.
	sawTrueTime bool
}

func (p *process) reading() steady.Reading {
	return steady.Reading{Wall: p.w.time().Add(p.n.skew), Elapsed: p.w.now - p.clockShell.started}
}

// startClock resumes the clock from the state that the last process has saved.
func (p *process) startClock() {
	p.clockShell.started = p.w.now
	p.clock = steady.New(p.reading(), steady.MaxSkew)
	if last, ok := steady.ParseState(p.n.clockFile); ok {
		p.clock.Resume(p.reading(), last)
	}
}

// compareClocks greets the unfenced brokers, or all if that is inconclusive, and saves the clock's state.
func (p *process) compareClocks() {
	w, i := p.w, p.store.Image()
	for _, all := range []bool{false, true} {
		var others []steady.Peer
		right := 0
		for _, o := range w.nodes {
			if o != p.n {
				if b := i.Registered[o.id]; o.p == nil || b == nil || (!all && b.Fenced) || !w.connected(p.n, o) {
					continue
				}
				r, c := o.p.reading(), o.p.clock
				others = append(others, steady.Peer{Now: r.Wall, Skew: o.skew - p.n.skew, Steady: c.Read(r).Steady, Agreed: c.Agreed(r)})
			}
			if o.skew == 0 {
				right++
			}
		}
		p.metPeer, p.sawTrueTime = p.metPeer || len(others) > 0, right > len(i.Registered)/2 && len(i.Registered) > 1
		if p.clock.Observe(p.reading(), others, len(i.Registered)).Conclusive {
			break
		}
	}
	state, _ := p.clock.State(p.reading())
	p.n.clockFile = state.Encode()
}

// checkExpiry checks V44 for a leader. A broker that has met no peer can only trust its own clock.
func (p *process) checkExpiry() {
	w, r := p.w, p.reading()
	w.cover(wrongClockLeads, p.n.skew > time.Hour)
	if ahead := p.clock.Read(r).Steady.Sub(w.time()); p.metPeer && ahead > steady.MaxSkew {
		w.failf("V44: broker %d applies retention by a clock that is %v ahead", p.n.id, ahead)
	}
	if off := p.clock.Stamp(r).Sub(w.time()); p.sawTrueTime && off.Abs() > steady.MaxSkew {
		w.failf("V44: broker %d dates records by a clock that is off by %v", p.n.id, off)
	}
	if early := w.time().Sub(p.clock.RedateFile(r.Wall)); p.sawTrueTime && early > steady.MaxSkew {
		w.failf("V44: broker %d takes a new file for %v old", p.n.id, early)
	}
}
