package repair

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// Damaged is a local replica that has corrupt records, or whose log does not open because it is corrupt.
type Damaged struct {
	decisions.Partition
	At          meta.Replicas // the zero value on a standalone broker
	CanLeaveISR bool          // decisions.Policy.CanLeaveISR
	Offline     bool          // the log is not open

	// Only for an open log.
	HighWatermark batch.Offset
	Uncommitted   bool // some corrupt records are above the high watermark, so followers cannot catch up
}

// Report is another replica's response to Inspect.
type Report struct {
	Intact   bool // its log is open, and has no known corruption
	Verified bool // it has just read every byte
	End      batch.Offset
}

// Kind is a kind of Action.
type Kind int

// The shell reports the outcome of Patch and Inspect to the Core. The others change the metadata if they succeed, and
// are repeated otherwise.
const (
	Patch         Kind = iota + 1 // repair the corrupt ranges in place
	Inspect                       // ask Broker for a Report, after a full verification if Verify is set
	Transfer                      // move the leadership to Broker, after the ISR has caught up if Drain is set
	ReportOffline                 // decisions.Policy.ReportOffline
	LeaveISR                      // decisions.Policy.LeaveISR
	Replace                       // record the Verdict, then LeaveISR
)

// Action is something for the shell to do about one replica.
type Action struct {
	Kind Kind
	decisions.Leadership
	Broker        int32
	Verify, Drain bool
}

// Verdict returns that of a Replace, under the leader Broker.
func (a Action) Verdict() reconcile.Verdict {
	return reconcile.Verdict{Cause: reconcile.Corrupt, Leader: a.Broker, Epoch: a.Epoch + 1}
}

const (
	// patchGrace is how long a leader waits for its first patch before it transfers leadership. Most take milliseconds,
	// which is less than clients need to follow a new leader.
	patchGrace = 250 * time.Millisecond
	// A failed step is repeated after minBackoff at first, and after at most maxBackoff.
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// Core decides how to repair a broker's damaged replicas.
type Core struct {
	node       int32
	standalone bool
	replicas   map[decisions.Partition]*state
}

// NewCore returns the Core of a broker. A standalone broker can only patch.
func NewCore(node int32, standalone bool) *Core {
	return &Core{node: node, standalone: standalone, replicas: map[decisions.Partition]*state{}}
}

// state is the progress of one replica's repair.
type state struct {
	found    time.Time
	patch    retry
	failures int       // of patches
	request  time.Time // when the controller may be asked again
	noRoom   bool      // a Replace has failed for lack of disk space

	epoch      batch.Epoch // of the fields below
	inspection retry
	awaited    int              // responses to the current inspection
	reports    map[int32]Report // from it
	lastChance bool             // a patch has started since the leader's verification
}

// retry spaces the attempts of a step that runs in the background.
type retry struct {
	running bool
	next    time.Time
	backoff time.Duration
}

func (r *retry) start(now time.Time) bool {
	if r.running || now.Before(r.next) {
		return false
	}
	r.running = true
	return true
}

func (r *retry) end(now time.Time) {
	r.backoff = backoff.Next(r.backoff, minBackoff, maxBackoff)
	r.running, r.next = false, now.Add(r.backoff)
}

// Step returns what to do now, given all damaged replicas. While there are any, the shell must call it after each
// outcome that it reports, and several times a second.
func (c *Core) Step(now time.Time, damaged []Damaged) (actions []Action) {
	current := make(map[decisions.Partition]bool, len(damaged))
	for _, d := range damaged {
		current[d.Partition] = true
		s := c.replicas[d.Partition]
		if s == nil {
			s = &state{found: now, epoch: d.At.Epoch}
			c.replicas[d.Partition] = s
		}
		if s.epoch != d.At.Epoch {
			*s = state{found: s.found, patch: s.patch, failures: s.failures, request: s.request, noRoom: s.noRoom, epoch: d.At.Epoch}
		}
		if !d.Offline && s.patch.start(now) {
			s.lastChance = s.reports[d.At.Leader].Verified
			actions = append(actions, Action{Kind: Patch, Leadership: d.leadership()})
		}
		switch {
		case c.standalone, d.At.Leader == meta.NoBroker:
		case d.At.Leader == c.node:
			actions = append(actions, c.asLeader(now, d, s)...)
		default:
			actions = append(actions, c.asFollower(now, d, s)...)
		}
	}
	maps.DeleteFunc(c.replicas, func(p decisions.Partition, s *state) bool { return !current[p] && !s.patch.running })
	return actions
}

func (d *Damaged) leadership() decisions.Leadership {
	return decisions.Leadership{Partition: d.Partition, Epoch: d.At.Epoch}
}

// asLeader moves the leadership to a replica that can serve all records. It needs no spare replica, because this one
// stays in the ISR.
func (c *Core) asLeader(now time.Time, d Damaged, s *state) []Action {
	if d.Offline {
		return s.ask(now, Action{Kind: ReportOffline, Leadership: d.leadership()})
	}
	if s.failures == 0 && now.Sub(s.found) < patchGrace {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(d.At.Brokers), func(b int32) bool {
		return b == c.node || !slices.Contains(d.At.ISR, b)
	})
	i := slices.IndexFunc(others, func(b int32) bool { return s.reports[b].Intact }) // D4
	if i < 0 {
		return s.inspect(now, d, others, false)
	}
	transfer := s.ask(now, Action{Kind: Transfer, Leadership: decisions.LeadershipOf(d.Partition, d.At), Broker: others[i], Drain: !d.Uncommitted})
	if transfer != nil {
		clear(s.reports) // another attempt needs a new report
	}
	return transfer
}

// asFollower replaces the whole log if it cannot be patched (D2).
func (c *Core) asFollower(now time.Time, d Damaged, s *state) []Action {
	leader := s.reports[d.At.Leader]
	switch {
	case !d.CanLeaveISR:
		s.reports, s.lastChance = nil, false // the evidence would be stale by the time that it is needed
	case d.Offline && reconcile.Electable(d.At, c.node): // producers wait for it
		return s.ask(now, Action{Kind: LeaveISR, Leadership: d.leadership()})
	case !d.Offline && s.failures == 0:
	case now.Before(s.request): // the log may be about to be emptied
	case !leader.Verified || !leader.Intact || leader.End < d.HighWatermark:
		return s.inspect(now, d, []int32{d.At.Leader}, true)
	case d.Offline || s.lastChance && !s.patch.running:
		return s.ask(now, Action{Kind: Replace, Leadership: d.leadership(), Broker: d.At.Leader})
	}
	return nil
}

// LacksRoom records that the disk cannot hold a replica's replacement beside it, and reports whether that is news.
func (c *Core) LacksRoom(p decisions.Partition) (news bool) {
	s := c.replicas[p]
	news, s.noRoom = !s.noRoom, true
	return news
}

// ask returns a request to the controller, unless one was just made.
func (s *state) ask(now time.Time, a Action) []Action {
	if now.Before(s.request) {
		return nil
	}
	s.request = now.Add(minBackoff)
	return []Action{a}
}

// inspect asks brokers for reports, unless that is under way or was just done.
func (s *state) inspect(now time.Time, d Damaged, brokers []int32, verify bool) (actions []Action) {
	if len(brokers) == 0 || !s.inspection.start(now) {
		return nil
	}
	s.awaited, s.reports, s.lastChance = len(brokers), nil, false
	for _, b := range brokers {
		actions = append(actions, Action{Kind: Inspect, Leadership: d.leadership(), Broker: b, Verify: verify})
	}
	return actions
}

// Patched reports the end of a Patch. stuck means that it failed in a way that replacing the log would overcome. It
// returns whether that is news.
func (c *Core) Patched(now time.Time, p decisions.Partition, repaired, stuck bool) (newlyStuck bool) {
	s := c.replicas[p]
	if repaired {
		delete(c.replicas, p)
		return false
	}
	s.patch.end(now)
	s.lastChance = s.lastChance && stuck
	if stuck {
		s.failures++
	}
	return stuck && s.failures == 1
}

// Inspected reports the end of an Inspect. The Report is zero if the broker did not respond.
func (c *Core) Inspected(now time.Time, a Action, r Report) {
	s := c.replicas[a.Partition]
	if s == nil || s.epoch != a.Epoch || s.awaited == 0 {
		return
	}
	if s.reports == nil {
		s.reports = map[int32]Report{}
	}
	s.reports[a.Broker] = r
	s.awaited--
	if s.awaited == 0 {
		s.inspection.end(now)
	}
	if r.Verified && r.Intact { // the leader may have repaired what the last patch lacked
		s.patch.next = now
	}
}
