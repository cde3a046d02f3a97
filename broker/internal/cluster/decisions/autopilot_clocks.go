package decisions

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// SyncClocks say for how long replicas have been out of sync. The autopilot replaces a replica whose clock has reached
// autopilot.delay.ms.
//
// A clock runs while its replica is outside the ISR without catching up, or is on a demoted broker. Otherwise it runs
// backward, down to zero. So a short return takes off only its own length, and restarts that are rare leave nothing.
type SyncClocks map[Replica]time.Duration

// Handover is a broker's copy of the controller's clocks, from which the next controller continues.
type Handover struct {
	Clocks   SyncClocks
	Received time.Time
}

// At returns the clocks, unless the copy is so old that they may all have run back to zero.
func (h Handover) At(now time.Time, delay time.Duration) SyncClocks {
	if now.Sub(h.Received) >= delay {
		return nil
	}
	return h.Clocks
}

// Clocks returns the clocks as of the last Observe. Neither the autopilot nor the caller modifies the result.
func (a *Autopilot) Clocks() SyncClocks { return a.sync.clocks }

// Resume adopts the clocks of an earlier controller. The shell calls it with each broker's copy before the first Observe.
func (a *Autopilot) Resume(earlier SyncClocks) {
	merged := SyncClocks{}
	maps.Copy(merged, a.sync.clocks)
	for replica, elapsed := range earlier {
		merged[replica] = max(merged[replica], elapsed)
	}
	a.sync.clocks = merged
}

// direction is the way in which a clock runs.
type direction int

const (
	backward direction = iota - 1
	paused             // it is not known yet whether the replica is catching up
	forward
)

// syncTracker advances SyncClocks.
type syncTracker struct {
	clocks   SyncClocks
	advanced time.Time

	lags    map[Replica]int64 // by how many offsets the live replicas outside the ISR trailed their leaders
	sampled time.Time
	// trends is backward for a broker whose lags have shrunk in total between the last two samples. One replica's lag says
	// too little: it grows while the broker fetches the others.
	trends map[int32]direction
}

// advance moves the clocks to o.Now, and returns the replicas whose clocks run forward. In an outage those stand still.
func (s *syncTracker) advance(r Policy, o Observation, delay time.Duration, outage bool) (running []Replica) {
	var step time.Duration
	if !s.advanced.IsZero() {
		step = min(o.Now.Sub(s.advanced), delay)
	}
	alive := r.on(o.Image).alive
	maps.DeleteFunc(s.trends, func(id int32, _ direction) bool { return !alive(id) })
	maps.DeleteFunc(s.lags, func(replica Replica, _ int64) bool { return !alive(replica.Broker) })
	if o.Now.Sub(s.sampled) >= delay/10 {
		s.sample(o, alive)
	}
	next, demoted := SyncClocks{}, o.Image.DemotedBrokers()
	for t := range o.Image.Topics.Values() {
		for n, at := range t.Replicas.All() {
			for _, id := range at.Brokers {
				replica, way := Replica{Partition{t.ID, int32(n)}, id}, backward
				switch {
				case slices.Contains(at.ISR, id) && !slices.Contains(demoted, id), slices.Contains(at.Removing, id):
				case !alive(id):
					way = forward
				case slices.Contains(at.Adding, id): // a throttle may hold it back (A5)
				case r.Reported.Conflicts[replica]: // it has records that its leader lacks (C8)
				case slices.Contains(demoted, id):
					way = forward
				case 2*len(at.ISR) >= at.Factor(): // otherwise the leader is the likelier cause
					way = s.trends[id]
				}
				elapsed, started := s.clocks[replica]
				if started && (way != forward || !outage) {
					elapsed = min(elapsed+time.Duration(way)*step, delay)
				}
				if way == forward {
					running = append(running, replica)
				}
				if way == forward || elapsed > 0 {
					next[replica] = elapsed
				}
			}
		}
	}
	s.clocks, s.advanced = next, o.Now
	return running
}

// sample measures the lags, and compares them with the previous ones.
func (s *syncTracker) sample(o Observation, alive func(int32) bool) {
	lags, growth := map[Replica]int64{}, map[int32]int64{}
	for t := range o.Image.Topics.Values() {
		for n, at := range t.Replicas.All() {
			if at.Leader == meta.NoBroker {
				continue
			}
			p := Partition{t.ID, int32(n)}
			for _, id := range at.Brokers {
				replica := Replica{p, id}
				before, measured := s.lags[replica]
				var lag int64
				if !slices.Contains(at.ISR, id) {
					end, reported := o.Disks[at.Leader].Ends[p]
					if !reported || o.Disks[id].Ends == nil || !alive(id) || slices.Contains(at.Adding, id) {
						continue
					}
					lag = max(end-o.Disks[id].Ends[p], 0)
					lags[replica] = lag
				}
				if measured {
					growth[id] += lag - before
				}
			}
		}
	}
	s.lags, s.sampled, s.trends = lags, o.Now, map[int32]direction{}
	for id, by := range growth {
		s.trends[id] = forward
		if by < 0 {
			s.trends[id] = backward
		}
	}
}
