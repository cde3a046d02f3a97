package consumer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// State is the state of a consumer group.
type State string

// The states, with Kafka's names.
const (
	Empty       State = "Empty"
	Assigning   State = "Assigning"   // the target assignment is out of date
	Reconciling State = "Reconciling" // some members have not reached their target
	Stable      State = "Stable"
)

// Limits configure a group. A zero value selects the default shown.
type Limits struct {
	MaxSize   int      // default 2^31-1
	Assignors []string // the assignors that members may name, the default first; default assign.Names()
}

// Group is the state machine of one group. It is not safe for concurrent use.
type Group struct {
	*step
	assignors     []string // the default first
	epoch         int32
	members       *memberSet
	subscriptions *subscriptions
	assignments   *assignments
	reasons       Reasons // for TakeReasons
}

// New returns an empty group.
func New(l Limits) *Group {
	if l.MaxSize == 0 {
		l.MaxSize = 1<<31 - 1
	}
	if len(l.Assignors) == 0 {
		l.Assignors = assign.Names()
	}
	s := new(step)
	members := &memberSet{maxSize: l.MaxSize, byID: map[string]*Member{}, static: map[string]*Member{}, totals: newTotals()}
	return &Group{
		step: s, assignors: l.Assignors, members: members,
		subscriptions: &subscriptions{step: s, members: members, regexes: map[string]*regex{}},
		assignments:   &assignments{step: s, target: map[string][]TopicPartition{}, owners: map[TopicPartition]string{}},
	}
}

// State returns the group's state.
func (g *Group) State() State {
	target := g.assignments.targetEpoch
	switch {
	case len(g.members.byID) == 0:
		return Empty
	case g.epoch > target:
		return Assigning
	case g.members.stable[target] < len(g.members.byID):
		return Reconciling
	}
	return Stable
}

// Len returns the number of members.
func (g *Group) Len() int { return len(g.members.byID) }

// Epoch returns the group epoch.
func (g *Group) Epoch() int32 { return g.epoch }

// Member returns a member, which is valid until the next step. Errors: ErrUnknownMember.
func (g *Group) Member(id string) (*Member, error) { return g.members.lookup(id, "") }

// IsSubscribed reports whether any member subscribes to a topic.
func (g *Group) IsSubscribed(topic string) bool { return g.subscriptions.isSubscribed(topic) }

// Heartbeat handles a heartbeat at time now, which must not decrease. The caller owns the records and must make them
// durable before it responds. On an error there are no records and the group is unchanged (C3), but the response must
// still carry the result's member ID and epoch.
func (g *Group) Heartbeat(now time.Time, image *Image, e Heartbeat) (Result, []Record, error) {
	*g.step = step{now: now, image: image}
	if err := e.Check(); err != nil {
		return Result{}, nil, err
	}
	if e.Assignor != nil && *e.Assignor != "" && !slices.Contains(g.assignors, *e.Assignor) {
		return Result{}, nil, fmt.Errorf("%w: %q; supported: %s", ErrUnsupportedAssignor, *e.Assignor, strings.Join(g.assignors, ", "))
	}
	if e.Epoch == LeaveEpoch || e.Epoch == LeaveStaticEpoch {
		err := g.leave(e)
		return Result{Member: e.Member, Epoch: e.Epoch}, g.records, err
	}
	compiled, err := g.subscriptions.compile(e)
	if err != nil {
		return Result{}, nil, err
	}
	p, err := g.members.admit(e)
	if err != nil {
		return Result{}, nil, err
	}
	m, joined := g.enter(p)
	defer g.members.recount(m)
	before, was := m.assigned, m.value()
	m.update(e)
	if compiled != nil {
		g.subscriptions.add(m.regex, compiled)
	}
	changed := g.emitMember(m, was)
	g.subscriptions.setFilter(m, e.Filter)
	g.advance(m, joined, changed, e.Owned, e.HasOwned || e.Epoch == JoinEpoch, e.AssignmentInterval) // a joining member owns nothing
	m.sessionTimeout = e.Session
	m.deadline = now.Add(m.sessionTimeout)
	a := Result{Member: m.id, Epoch: m.epoch, Assigned: m.assigned}
	full := e.RebalanceMs >= 0 && (e.HasTopics || e.Regex != nil) && e.HasOwned
	a.HasAssignment = e.Epoch == JoinEpoch || full || !slices.Equal(before, m.assigned)
	return a, g.records, nil
}

// enter adds or resumes the member in slot p. changed reports whether the set of members changed.
func (g *Group) enter(p slot) (m *Member, changed bool) {
	if p.member == nil {
		m = &Member{id: p.id, instance: p.instance, previousEpoch: -1}
		g.members.add(m)
		return m, true
	}
	m = p.member
	if p.returning {
		old := m.id
		g.members.rename(m, p.id)
		g.assignments.rejoinStatic(m, old)
		g.emit(record.Member, m.id, m.value())
	}
	return m, false
}

// advance bumps the group epoch if members or topics changed, updates the target assignment, and reconciles m.
// interval is Heartbeat.AssignmentInterval.
func (g *Group) advance(m *Member, joined, changed bool, owned []TopicPartition, hasOwned bool, interval time.Duration) {
	g.members.recount(m)
	switch bump := g.subscriptions.refresh(joined || changed); {
	case joined:
		g.bump(m.label() + " joined")
	case changed:
		g.bump(m.label() + " changed its subscription, assignor or rack")
		interval = 0
	case bump:
		g.bump(topicsChanged)
		interval = 0
	}
	if !g.assignments.canWait(g.epoch, g.Len(), interval) {
		g.assignments.updateTarget(g.epoch, g.subscriptions, g.assignors)
	}
	g.assignments.reconcile(m, owned, hasOwned)
}

const topicsChanged = "a subscribed topic was created, deleted or given more partitions"

// bump increments the group epoch.
func (g *Group) bump(reason string) {
	g.reasons.Add(reason)
	g.epoch++
	g.emit(record.Consumer, "", &record.ConsumerValue{Epoch: g.epoch, MetadataHash: g.subscriptions.hash})
}

// leave handles a member's leave, or a static member's temporary leave.
func (g *Group) leave(e Heartbeat) error {
	m, err := g.members.lookup(e.Member, e.Instance)
	switch {
	case err != nil:
		return err
	case e.Epoch == LeaveEpoch:
		g.remove(m, "left")
		return nil
	case m.instance == "":
		return fmt.Errorf("%w: %q is not a static member", ErrInvalidRequest, e.Member)
	}
	m.revokeBy = time.Time{}
	g.assignments.setCurrent(m, stable, LeaveStaticEpoch, m.assigned, nil) // leaving completes any pending revocation
	g.members.recount(m)
	return nil
}

// remove removes a member. cause is logged as the reason for the rebalance.
func (g *Group) remove(m *Member, cause string) {
	g.assignments.remove(m)
	g.members.remove(m)
	g.subscriptions.dropRegexes()
	g.bump(m.label() + " " + cause)
}

// Tick removes the members that have timed out. The caller owns the records.
func (g *Group) Tick(now time.Time) []Record {
	*g.step = step{now: now}
	due := func(t time.Time) bool { return !t.IsZero() && !t.After(now) }
	for at, ok := g.Deadline(); ok && due(at); at, ok = g.Deadline() {
		switch m := g.members.due[0]; {
		case due(m.deadline):
			g.remove(m, fmt.Sprintf("timed out: no heartbeat within the session timeout of %v", m.sessionTimeout))
		case due(m.revokeBy):
			g.remove(m, fmt.Sprintf("timed out: it did not revoke its partitions within the rebalance timeout of %v", m.rebalanceTimeout))
		default:
			g.remove(m, fmt.Sprintf("timed out: it did not rejoin or sync within the rebalance timeout of %v", m.rebalanceTimeout))
		}
	}
	return g.records
}

// Deadline returns when the next Tick is due; ok is false if no timer is needed.
func (g *Group) Deadline() (at time.Time, ok bool) {
	if len(g.members.due) == 0 {
		return at, false
	}
	return g.members.due[0].counted.due, true
}

// Tombstones returns the records that delete the group.
func (g *Group) Tombstones() (out []Record) {
	add := func(kind record.Kind, name string) {
		out = append(out, Record{Key: record.Key{Kind: kind, Name: name}})
	}
	for _, m := range g.members.sorted() {
		add(record.Current, m.id)
		add(record.MemberTarget, m.id)
		add(record.Member, m.id)
	}
	for _, re := range slices.Sorted(maps.Keys(g.subscriptions.regexes)) {
		add(record.Regex, re)
	}
	add(record.Target, "")
	add(record.Partitions, "") // in case Kafka 4.0 wrote this log
	add(record.Consumer, "")
	return out
}

// step holds the time, topic metadata and output records of the current event.
type step struct {
	now     time.Time
	image   *Image
	records []Record
}

// emit adds a record to the output.
func (s *step) emit(kind record.Kind, name string, v record.Value) {
	s.records = append(s.records, Record{record.Key{Kind: kind, Name: name}, v})
}

// emitTombstones deletes the records of a member ID.
func (s *step) emitTombstones(id string) {
	s.emit(record.Current, id, nil)
	s.emit(record.MemberTarget, id, nil)
	s.emit(record.Member, id, nil)
}

// emitMember writes the member's metadata record if it differs from was, and reports whether the change affects the
// target assignment.
func (s *step) emitMember(m *Member, was *record.MemberValue) (changed bool) {
	now := m.value()
	if sameMember(was, now) && m.previousEpoch >= 0 {
		return false
	}
	s.emit(record.Member, m.id, now)
	return !slices.Equal(was.Topics, now.Topics) || was.Regex != now.Regex || was.Assignor != now.Assignor || was.Rack != now.Rack
}
