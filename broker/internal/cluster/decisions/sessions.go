package decisions

import (
	"cmp"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// deadAfterSessions is how many session timeouts a voter may be fenced before it loses its vote. A restart is shorter.
const deadAfterSessions = 10

// maxStartup is how long elections wait for a running broker to open its logs and be unfenced.
const maxStartup = 30 * time.Second

// Sessions is what a controller knows about the brokers beyond the metadata. It decides which of them to fence, to
// unfence, to survey and to count as dead.
type Sessions struct {
	Alive
	DeadAfter time.Duration // how long a voter may be fenced before it loses its vote

	self        int32
	term        uint64 // of the quorum, in which this state began
	damper      Damper
	fencedSince map[int32]time.Time // as this controller has seen it
	starting    map[int32]startup
}

// startup is the elections' wait for one broker. Surveys ask a broker only about leaderless partitions, so they may miss
// that it became ready. The wait therefore starts over when its registration changes, or when no survey has asked it for
// maxStartup.
type startup struct {
	registration *meta.Broker
	since, asked time.Time
}

// NewSessions returns the Sessions of a broker that may become the controller. timeout is broker.session.timeout.ms.
func NewSessions(self int32, timeout time.Duration) *Sessions {
	return &Sessions{Alive: Alive{Session: timeout}, DeadAfter: deadAfterSessions * timeout, self: self,
		damper: Damper{Session: timeout}, starting: map[int32]startup{}}
}

// Contact records a Raft message. Only a response to the controller renews a session: a broker that sends but does not
// receive learns no metadata, and its followers cannot reach it.
func (s *Sessions) Contact(from int32, isLeader, isAck bool, now time.Time) {
	s.Observe(from, isLeader, now)
	if isAck {
		s.Heard(from, now)
	}
}

// Expired returns the brokers to fence, by ID. term is the quorum's. A new controller does not wait for brokers that are
// known to have exited: one may have, together with the previous controller.
func (s *Sessions) Expired(i *meta.Image, term uint64, exited func(broker int32) bool, now time.Time) []int32 {
	if term != s.term {
		s.term, s.fencedSince = term, map[int32]time.Time{}
		s.Begin(now)
		s.Silent(i, now) // starts the sessions
		for id := range i.Registered {
			if exited(id) {
				s.ReportExited(id)
			}
		}
	}
	s.Heard(s.self, now)
	expired := s.Silent(i, now)
	for id, b := range i.Registered {
		if !b.Fenced {
			delete(s.fencedSince, id)
			continue
		}
		s.fencedSince[id] = cmp.Or(s.fencedSince[id], now)
		if !s.Is(id, now) {
			s.damper.Silent(b, now)
		}
	}
	slices.Sort(expired)
	return expired
}

// Fenced records that a broker was fenced after some Silence. The results are those of Damper.Expired; a process that
// exits is not flapping.
func (s *Sessions) Fenced(b *meta.Broker, silence time.Duration, now time.Time) (count int, hold time.Duration) {
	if silence == Exited {
		return 0, 0
	}
	return s.damper.Expired(b, now)
}

// Holds reports whether a broker that asks to be unfenced must stay fenced and ask again: it does not answer heartbeats,
// or it is flapping and no partition needs it.
func (s *Sessions) Holds(r Policy, i *meta.Image, id int32, epoch int64, now time.Time) bool {
	b := i.Registered[id]
	return b != nil && b.Epoch == epoch && (!s.Responds(id, now) || s.damper.Hold(b, now) > 0 && !r.Needs(i, id))
}

// Asks reports whether a survey asks a broker, which must be running.
func (s *Sessions) Asks(i *meta.Image, id int32, now time.Time) bool {
	if i.Registered[id] == nil || id != s.self && !s.Responds(id, now) {
		delete(s.starting, id)
		return false
	}
	return true
}

// Answered adds a broker's reports to a survey, which asked it about some partitions. For a while, elections wait for a
// broker that is not ready or has omitted any.
func (s *Sessions) Answered(to *Survey, b *meta.Broker, asked []Leadership, logs map[Leadership]Log, now time.Time) {
	for p, l := range logs {
		to.Add(p, b.ID, l)
	}
	if !b.Fenced && !b.ShuttingDown && len(logs) >= len(asked) {
		delete(s.starting, b.ID)
		return
	}
	wait := s.starting[b.ID]
	if wait.registration != b || now.Sub(wait.asked) >= maxStartup {
		wait = startup{registration: b, since: now}
	}
	wait.asked = now
	s.starting[b.ID] = wait
	if now.Sub(wait.since) < maxStartup {
		if to.Awaited == nil {
			to.Awaited = map[int32]bool{}
		}
		to.Awaited[b.ID] = true
	}
}

// AllElected records that no election waits for any broker.
func (s *Sessions) AllElected() { clear(s.starting) }

// VoterSet describes the registered brokers and the quorum, whose leader is this broker. It takes ownership of
// progress. Raft clears its activity flags every election timeout, so the sessions fill that gap.
func (s *Sessions) VoterSet(i *meta.Image, progress []quorum.Progress, leader quorum.Member,
	memberOf func(directory meta.UUID) quorum.Member, now time.Time) VoterSet {
	e := VoterSet{Progress: progress, Leader: leader}
	for _, b := range i.Registered {
		member := memberOf(b.Directory)
		since, fenced := s.fencedSince[b.ID]
		e.Brokers = append(e.Brokers, Candidate{
			ID: b.ID, Member: member, Rack: b.Rack, Cordoned: i.HasCordon(b.ID), Slow: i.Demoted(b.ID),
			Down: b.Fenced || b.ShuttingDown, Dead: fenced && now.Sub(since) > s.DeadAfter,
		})
		for n, p := range progress {
			if p.Member == member && member != leader {
				progress[n].Active = p.Match > 0 && s.Silence(b.ID, now) < s.Session/2
			}
		}
	}
	slices.SortFunc(e.Brokers, func(a, b Candidate) int { return cmp.Compare(a.ID, b.ID) })
	return e
}

// AfterOutage reports whether the metadata still has a controller's previous incarnation unfenced, as after a power cut
// of the whole cluster. Before any other decision, it must then find the brokers that stopped with it, for FenceOutage.
func AfterOutage(i *meta.Image, controller int32, incarnation meta.UUID) bool {
	own := i.Registered[controller]
	return own != nil && !own.Fenced && !own.ShuttingDown && own.Incarnation != incarnation
}

// FenceOutage fences in one decision the brokers that were found stopped in the image before, unless their registration
// has changed since.
//
// Fenced one by one, each would hand its partitions to the next, and the first would lose their eligibility although
// nothing was committed without them. The partitions would then depend on the disks of the last.
func (r Policy) FenceOutage(before, i *meta.Image, stopped []int32) []meta.Change {
	changed := func(id int32) bool { return i.Registered[id] != before.Registered[id] }
	return r.Fence(i, slices.DeleteFunc(slices.Clone(stopped), changed)...)
}
