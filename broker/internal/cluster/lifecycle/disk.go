package lifecycle

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// diskHoldTime is how long a disk must respond before its broker leads again. It keeps an intermittent disk from moving
// leadership back and forth.
const diskHoldTime = 5 * time.Second

// stallClock measures how long the disk has been stalled while this process ran. A write that was outstanding during a
// pause (SIGSTOP, a VM migration) is old without the disk being at fault.
type stallClock struct {
	maxGap   time.Duration // between two samples; a longer one is a pause
	lastTick time.Time
	resumed  time.Time // the end of the last pause
}

// sample takes the age of the oldest outstanding write, and returns the part of it since the last pause.
func (c *stallClock) sample(age time.Duration, now time.Time) time.Duration {
	if !c.lastTick.IsZero() && now.Sub(c.lastTick) > c.maxGap {
		c.resumed = now
	}
	c.lastTick = now
	return min(age, now.Sub(c.resumed))
}

// watchDisk asks the controller to fence this broker while its disk is stalled. The process still answers heartbeats, so
// it would otherwise keep leading without writing anything.
func (l *Lifecycle) watchDisk(ctx context.Context) {
	if l.o.Flushing == nil {
		return
	}
	interval := max(l.o.Session/10, 10*time.Millisecond)
	clock := stallClock{maxGap: interval + l.o.Session/4}
	var lastStall time.Time
	for sleep.For(ctx, interval) == nil {
		// Once stalled, the loop also waits for the controller, which is no pause.
		stall := l.o.Flushing()
		if running := clock.sample(stall, time.Now()); !l.diskStalled.Load() {
			stall = running
		}
		if stall > l.o.Session && l.registered.Load() {
			lastStall = time.Now()
			if !l.diskStalled.Swap(true) {
				l.o.Logger.Warn("the disk is stalled; giving up leadership until it responds again", "stalled_for",
					stall, "hold", diskHoldTime)
			}
		}
		if l.diskStalled.Load() {
			l.reportDisk(ctx, time.Since(lastStall) > diskHoldTime)
		}
	}
}

// reportDisk tells the controller that the disk is still stalled, or has recovered.
func (l *Lifecycle) reportDisk(ctx context.Context, recovered bool) {
	if b := l.self(l.o.Store.Image()); l.leaving.Load() || b == nil || !recovered && b.Fenced {
		return
	}
	l.diskStalled.Store(!recovered)
	if q := l.peers.Quorum(); !recovered && q.State().Leads { // the controller's decisions would stall too
		ctx, cancel := context.WithTimeout(ctx, l.o.Session/10)
		if l.transferQuorum(ctx) != nil { // the Raft loop itself waits for the disk
			q.Drop()
		}
		cancel()
	}
	ctx, cancel := context.WithTimeout(ctx, l.o.Session)
	defer cancel()
	switch fenced, err := l.Report(ctx); {
	case recovered && err != nil:
		l.diskStalled.Store(true) // to report again
	case recovered:
		l.stallFenced.Store(false)
		l.o.Logger.Info("the disk responds again; this broker may lead")
	case fenced:
		l.o.Partitions.Depose() // the metadata that says so waits for the disk, and so would all clients
		l.stallFenced.Store(true)
	}
}

// Health is what the controller must know about a broker beyond the metadata.
type Health struct {
	Exhausted bool                  // it is out of disk space or file descriptors
	Overflow  int                   // see meta.Overflow
	Corrupt   []decisions.Partition // its corrupt replicas
}

func (h Health) good() bool { return !h.Exhausted && h.Overflow == 0 && len(h.Corrupt) == 0 }

func (h Health) addTo(s *rpc.BrokerState) {
	s.Exhausted, s.Overflow = h.Exhausted, h.Overflow
	for _, p := range h.Corrupt[:min(len(h.Corrupt), rpc.MaxCorrupt)] {
		s.Corrupt = append(s.Corrupt, rpc.Partition(p))
	}
}

// healthInterval is the time between two reports of bad Health.
const healthInterval = 500 * time.Millisecond

// reportHealth reports to the controller while this broker's Health is bad or its disk is stalled, once afterwards, and
// once to each new controller, which waits for that.
// A controller of an older release ignores what it does not know.
func (l *Lifecycle) reportHealth(ctx context.Context) {
	for wasGood, lastTerm := true, l.peers.Quorum().State().Term; sleep.For(ctx, healthInterval) == nil; {
		good, term := l.o.Health().good() && !l.diskStalled.Load(), l.peers.Quorum().State().Term
		if (!good || !wasGood || term != lastTerm) && l.ready.Load() && !l.leaving.Load() {
			ctx, cancel := context.WithTimeout(ctx, 5*healthInterval)
			_, _ = l.Report(ctx) // the next round retries, or the previous report expires
			cancel()
		}
		wasGood, lastTerm = good, term
	}
}
