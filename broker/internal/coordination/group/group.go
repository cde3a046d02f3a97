package group

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// State is the state of a classic group.
type State uint8

// The states, with Kafka's names.
const (
	Empty State = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead
)

func (s State) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}[s]
}

// Group is the state machine of one classic group. It validates requests and drives the rebalance. Create it with New.
// It is not safe for concurrent use.
type Group struct {
	*step
	limits    Limits
	members   *memberSet
	rebalance rebalance
}

// New returns an empty group.
func New(l Limits) *Group {
	l.defaults()
	g := &Group{step: new(step), limits: l, members: newMemberSet()}
	g.rebalance = rebalance{step: g.step, limits: &g.limits, members: g.members}
	return g
}

// State returns the group's state.
func (g *Group) State() State { return g.rebalance.state }

// Step applies one event at time now, which must not decrease, and returns the effects, which the caller owns.
func (g *Group) Step(now time.Time, e Event) []Effect {
	*g.step = step{now: now}
	switch e := e.(type) {
	case Join:
		g.onJoin(e)
	case Sync:
		g.onSync(e)
	case Heartbeat:
		g.respond(e.Ticket, ErrResult{g.onHeartbeat(e)})
	case Leave:
		g.onLeave(e)
	case Commit:
		g.respond(e.Ticket, ErrResult{g.onCommit(e)})
	case Tick:
		g.onTick()
	case Discard:
		if g.State() == Empty && len(g.members.pending) == 0 {
			g.rebalance.enter(Dead)
		}
	default:
		panic(fmt.Sprintf("group: unknown event %T", e))
	}
	return g.effects
}

// Deadline returns when the next Tick is due; ok is false if no timer is needed.
func (g *Group) Deadline() (at time.Time, ok bool) {
	at, ok = g.members.deadline()
	if end := g.rebalance.phaseEnd; !end.IsZero() && (!ok || end.Before(at)) {
		return end, true
	}
	return at, ok
}

// memberAt looks up a member and validates the generation of its request.
func (g *Group) memberAt(ident Identity, at Generation) (*member, error) {
	m, err := g.members.lookup(ident)
	if err == nil && at != g.rebalance.generation && (at != m.epoch || at == 0) {
		return nil, fmt.Errorf("%w: %d, but the group's generation is %d", ErrIllegalGeneration, at, g.rebalance.generation)
	}
	return m, err
}

func (g *Group) onHeartbeat(e Heartbeat) error {
	if g.State() == Dead {
		return ErrNotAvailable
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return err
	}
	g.touch(m)
	if g.State() == PreparingRebalance {
		return ErrRebalanceInProgress
	}
	return nil
}

// onCommit follows Kafka's validateOffsetCommit: a simple consumer may commit while the group is empty.
func (g *Group) onCommit(e Commit) error {
	switch {
	case g.State() == Dead:
		return ErrNotAvailable
	case e.Generation < 0 && (g.State() == Empty || e.Transactional && e.Identity == Identity{}):
		return nil
	case e.Generation < 0 && e.Identity == Identity{}:
		return fmt.Errorf("%w: the group has members, but the commit has no member ID", ErrUnknownMember)
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return err
	}
	if g.State() == CompletingRebalance && !e.Transactional {
		return ErrRebalanceInProgress
	}
	g.touch(m)
	return nil
}

// onTick expires pending member IDs, then sessions, then the rebalance phase.
func (g *Group) onTick() {
	g.members.expirePending(g.now)
	for _, m := range slices.Clone(g.members.order) {
		if g.members.byID[m.Member] == nil { // removed as a result of an earlier removal
			continue
		}
		if t, counts := m.expiresAt(); counts && !t.After(g.now) {
			reason := fmt.Sprintf("%s timed out: no heartbeat within the session timeout of %v", m.label(), m.sessionTimeout)
			if m.isNew {
				reason = fmt.Sprintf("%s timed out: its first JoinGroup was pending for %v", m.label(), newMemberTimeout)
			}
			if g.State() == PreparingRebalance {
				g.rebalance.evicted.Add(reason)
			}
			g.rebalance.remove(m)
			g.rebalance.proceed(reason)
		}
	}
	g.rebalance.tick()
}

// step holds the time and the effects of the current event.
type step struct {
	now     time.Time
	effects []Effect
}

func (s *step) respond(t Ticket, a any) {
	if t != 0 {
		s.effects = append(s.effects, Effect{t, a})
	}
}

// rejectJoin fails a join that is not parked. id is the member ID that the client should use next.
func (s *step) rejectJoin(e Join, id string, err error) {
	s.respond(e.Ticket, JoinResult{Err: err, Generation: NoGeneration, Member: id})
}

func (s *step) failJoin(m *member, err error) {
	s.respond(m.join, JoinResult{Err: err, Generation: NoGeneration, Member: m.Member})
	m.join = 0
}

func (s *step) failSync(m *member, err error) {
	s.respond(m.sync, SyncResult{Err: err})
	m.sync = 0
}

// touch renews a member's session.
func (s *step) touch(m *member) { m.deadline = s.now.Add(m.sessionTimeout) }

// park holds m's join until the join phase ends, and applies its fields. A join that is already parked is an earlier
// attempt of the same client; it is failed to unblock its connection.
func (s *step) park(m *member, e Join) {
	s.failJoin(m, ErrRebalanceInProgress)
	m.join = e.Ticket
	m.protocols = e.Protocols
	m.clientID, m.clientHost = e.ClientID, e.ClientHost
	m.sessionTimeout, m.rebalanceTimeout = e.SessionTimeout, e.RebalanceTimeout
	s.touch(m)
	if m.isNew {
		m.deadline = s.now.Add(newMemberTimeout)
	}
}

func (g *Group) onJoin(e Join) {
	session := g.limits.checkSession(e.SessionTimeout)
	switch {
	case g.State() == Dead:
		g.rejectJoin(e, e.Identity.Member, ErrNotAvailable)
	case session != nil:
		g.rejectJoin(e, e.Identity.Member, session)
	case !g.hasCapacity(e.Identity):
		delete(g.members.pending, e.Identity.Member)
		g.rejectJoin(e, "", fmt.Errorf("%w: it has %d members", ErrMaxSize, len(g.members.order)))
	case !g.compatible(e):
		g.rejectJoin(e, e.Identity.Member, fmt.Errorf("%w: type %q", ErrInconsistentProtocol, e.ProtocolType))
	case e.Identity.Member == "":
		g.joinNew(e)
	default:
		g.joinKnown(e)
	}
}

// hasCapacity follows Kafka's acceptJoiningMember: during a join phase only the members that have rejoined count. A
// returning static member reuses its slot.
func (g *Group) hasCapacity(ident Identity) bool {
	id := ident.Member
	if _, known := g.members.static[ident.Instance]; known && id == "" {
		return true
	}
	switch g.State() {
	case Empty:
		return true
	case PreparingRebalance:
		if m := g.members.byID[id]; m != nil && m.join != 0 {
			return true
		}
		return g.members.awaitingJoin() < g.limits.MaxSize
	}
	return g.members.byID[id] != nil || len(g.members.order) < g.limits.MaxSize
}

// compatible reports whether the member has the group's protocol type and a protocol that all members support.
func (g *Group) compatible(e Join) bool {
	if e.ProtocolType == "" || len(e.Protocols) == 0 {
		return false
	}
	if len(g.members.order) == 0 {
		return true
	}
	if e.ProtocolType != g.rebalance.protocolType {
		return false
	}
	return slices.ContainsFunc(e.Protocols, func(p Protocol) bool { return g.members.allSupport(p.Name, e.Identity.Member) })
}

func (g *Group) joinNew(e Join) {
	if e.Identity.Instance != "" {
		if old, ok := g.members.static[e.Identity.Instance]; ok {
			g.replaceStatic(e, old)
			return
		}
		g.addMember(e, e.NewID)
		return
	}
	if e.RequireKnownID {
		g.members.pending[e.NewID] = g.now.Add(e.SessionTimeout)
		g.rejectJoin(e, e.NewID, ErrMemberIDRequired)
		return
	}
	g.addMember(e, e.NewID)
}

func (g *Group) joinKnown(e Join) {
	if _, ok := g.members.pending[e.Identity.Member]; ok && e.Identity.Instance == "" {
		g.addMember(e, e.Identity.Member)
		return
	}
	m, err := g.members.lookup(e.Identity)
	if err != nil {
		g.rejectJoin(e, e.Identity.Member, err)
		return
	}
	same := m.matches(e.Protocols)
	switch {
	case g.State() == CompletingRebalance && same, // the response was lost; send it again
		g.State() == Stable && same && m.Member != g.members.leader:
		g.touch(m)
		m.isNew = false
		g.respond(e.Ticket, g.rebalance.joinResult(m))
	default:
		cause := g.rejoinCause(m, e, same)
		g.park(m, e)
		g.rebalance.proceed(describeCause(m, cause, e.Reason))
	}
}

// rejoinCause describes what changed in a known member's join. A consumer's metadata includes its owned partitions, so
// it changes in the second round of every cooperative rebalance.
func (g *Group) rejoinCause(m *member, e Join, same bool) string {
	if same {
		return "rejoined as the leader"
	}
	if g.rebalance.protocolType == ConsumerType && g.State() != PreparingRebalance {
		was, err1 := parseSubscription(m.protocols[0].Metadata)
		now, err2 := parseSubscription(e.Protocols[0].Metadata)
		slices.Sort(was.topics)
		slices.Sort(now.topics)
		if err1 == nil && err2 == nil && !slices.Equal(was.topics, now.topics) {
			return "changed its subscription"
		}
	}
	return "rejoined with new metadata"
}

func (g *Group) addMember(e Join, id string) {
	delete(g.members.pending, id)
	if len(g.members.order) == 0 {
		g.rebalance.protocolType = e.ProtocolType
	}
	m := &member{Identity: Identity{Member: id, Instance: e.Identity.Instance}, isNew: true}
	g.members.add(m)
	g.rebalance.newcomer = true
	g.park(m, e)
	g.rebalance.proceed(describeCause(m, "joined", e.Reason))
}

// replaceStatic lets a restarted static member take over under a new member ID (KIP-345). A stable group does not
// rebalance unless the selected protocol would change.
func (g *Group) replaceStatic(e Join, m *member) {
	wasLeader := g.members.leader
	g.failJoin(m, ErrFencedInstance)
	g.failSync(m, ErrFencedInstance)
	g.members.rename(m, e.NewID)
	g.park(m, e)
	if g.State() != Stable || g.members.selectProtocol() != g.rebalance.protocol {
		g.rebalance.proceed(describeCause(m, "replaced the static member of that instance", e.Reason))
		return
	}
	g.rebalance.save() // persist the new member ID
	a := g.rebalance.joinResult(m)
	if e.CanSkip {
		a.Skip = a.Leader == m.Member
	} else { // before v9, return the old leader ID so that the client does not compute an assignment
		a.Leader, a.Members = wasLeader, nil
	}
	g.respond(m.join, a)
	m.join = 0
}

func (g *Group) onSync(e Sync) {
	m, err := g.checkSync(e)
	if err != nil {
		g.respond(e.Ticket, SyncResult{Err: err})
		return
	}
	m.synced = true
	g.touch(m)
	if g.State() == Stable {
		g.respond(e.Ticket, g.rebalance.syncResult(m))
		return
	}
	g.failSync(m, ErrRebalanceInProgress) // an earlier attempt of the same client
	m.sync = e.Ticket
	if m.Member == g.members.leader {
		g.rebalance.assign(e.Assignments)
	}
}

func (g *Group) checkSync(e Sync) (*member, error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return nil, err
	}
	if r := &g.rebalance; e.ProtocolType != "" && e.ProtocolType != r.protocolType || e.Protocol != "" && e.Protocol != r.protocol {
		return nil, fmt.Errorf("%w: %q %q, the group has %q %q", ErrInconsistentProtocol, e.ProtocolType, e.Protocol,
			r.protocolType, r.protocol)
	}
	if g.State() == PreparingRebalance {
		return nil, ErrRebalanceInProgress
	}
	return m, nil
}

func (g *Group) onLeave(e Leave) {
	errs := make([]error, len(e.Members))
	var left consumer.Reasons
	for i, ident := range e.Members {
		var m *member
		if m, errs[i] = g.leave(ident); m != nil {
			left.Add(describeCause(m, "left", e.reason(i)))
		}
	}
	g.respond(e.Ticket, LeaveResult{errs})
	if left.Count > 0 || g.State() == PreparingRebalance { // the join phase may have been waiting for a pending member ID
		g.rebalance.proceed(left.String())
	}
}

// leave removes one member. An administrator may identify a static member by its instance ID alone (KIP-345).
func (g *Group) leave(ident Identity) (gone *member, err error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	if ident.Member == "" && ident.Instance != "" {
		m, ok := g.members.static[ident.Instance]
		if !ok {
			return nil, fmt.Errorf("%w: no static member %q", ErrUnknownMember, ident.Instance)
		}
		ident.Member = m.Member
	}
	if _, ok := g.members.pending[ident.Member]; ok && ident.Instance == "" {
		delete(g.members.pending, ident.Member)
		return nil, nil
	}
	m, err := g.members.lookup(ident)
	if err != nil {
		return nil, err
	}
	g.rebalance.remove(m)
	return m, nil
}

// rebalance moves a group from one generation to the next. The join phase ends when all members have rejoined or the
// timeout passes; in the sync phase the leader sends the assignments. Group validates the requests.
type rebalance struct {
	*step
	limits  *Limits
	members *memberSet

	state        State
	since        time.Time // wall-clock time of the last state change
	generation   Generation
	protocolType string
	protocol     string
	phaseEnd     time.Time // deadline of the join or sync phase; zero if none

	initial     bool          // the first join phase of an empty group, which ends only by timeout
	initialLeft time.Duration // how much longer the initial delay may be extended
	newcomer    bool          // a member joined since the last extension

	// Consumed by core.transitions for the log.
	reasons consumer.Reasons // why a rebalance was started
	evicted consumer.Reasons // members that timed out while it was in progress
}

func (r *rebalance) enter(s State) { r.state, r.since = s, r.limits.wall(r.now) }

// nextGeneration starts a new generation in state s.
func (r *rebalance) nextGeneration(s State) {
	r.enter(s)
	r.generation++
	r.initial = false
}

// remove removes a member. The caller must then call proceed.
func (r *rebalance) remove(m *member) {
	r.failJoin(m, ErrUnknownMember)
	r.failSync(m, ErrUnknownMember)
	r.members.remove(m)
}

// proceed starts a rebalance after a membership change, or advances the one in progress.
func (r *rebalance) proceed(reason string) {
	if r.state == PreparingRebalance {
		r.maybeCompleteJoin()
		return
	}
	r.prepare(reason)
}

// prepare starts the join phase.
func (r *rebalance) prepare(reason string) {
	r.reasons.Add(reason)
	first := r.state == Empty
	for _, m := range r.members.order {
		r.failSync(m, ErrRebalanceInProgress)
		m.synced = false // the old assignment stays visible to DescribeGroups until it is replaced
	}
	r.enter(PreparingRebalance)
	r.initial = first
	if first {
		whole := r.members.rebalanceTimeout()
		d := min(r.limits.InitialDelay, whole)
		r.initialLeft, r.newcomer = whole-d, false
		r.phaseEnd = r.now.Add(d)
		if d == 0 {
			r.completeJoin()
		}
		return
	}
	r.phaseEnd = r.now.Add(r.members.rebalanceTimeout())
	r.maybeCompleteJoin()
}

// maybeCompleteJoin ends the join phase once all members have rejoined, except during the initial delay.
func (r *rebalance) maybeCompleteJoin() {
	if !r.initial && r.members.allJoined() {
		r.completeJoin()
	}
}

// completeJoin forms the next generation from the members that rejoined. Static members that did not are kept until
// their session expires.
func (r *rebalance) completeJoin() {
	for _, m := range slices.Clone(r.members.order) {
		if m.join == 0 && m.Instance == "" {
			r.evicted.Add(m.label() + " did not rejoin within the rebalance timeout")
			r.remove(m)
		}
	}
	if len(r.members.order) == 0 {
		r.nextGeneration(Empty)
		r.protocol, r.phaseEnd = "", time.Time{}
		r.save()
		return
	}
	if !r.members.electLeader() { // only static members remain and none has rejoined: extend the phase
		r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
		return
	}
	r.nextGeneration(CompletingRebalance)
	r.protocol = r.members.selectProtocol()
	for _, m := range r.members.order {
		r.respond(m.join, r.joinResult(m))
		m.join, m.isNew, m.synced, m.epoch = 0, false, false, 0
		r.touch(m)
	}
	r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
}

// assign stores the leader's assignments and responds to the parked SyncGroups. An omitted member gets an empty one.
func (r *rebalance) assign(all map[string][]byte) {
	r.enter(Stable)
	for _, m := range r.members.order {
		m.assignment = all[m.Member]
	}
	r.save()
	for _, m := range r.members.order {
		if m.sync != 0 {
			r.touch(m)
			r.respond(m.sync, r.syncResult(m))
			m.sync = 0
		}
	}
}

// tick ends the phase if its deadline has passed.
func (r *rebalance) tick() {
	if r.state == PreparingRebalance {
		r.maybeCompleteJoin()
	}
	if r.phaseEnd.IsZero() || r.phaseEnd.After(r.now) {
		return
	}
	switch {
	case r.state == PreparingRebalance && r.initial && r.newcomer && r.initialLeft > 0:
		d := min(r.limits.InitialDelay, r.initialLeft)
		r.newcomer = false
		r.initialLeft -= d
		r.phaseEnd = r.now.Add(d)
	case r.state == PreparingRebalance:
		r.completeJoin()
	default: // the sync phase
		r.phaseEnd = time.Time{}
		r.dropUnsynced()
	}
}

// dropUnsynced removes the members that did not send SyncGroup.
func (r *rebalance) dropUnsynced() {
	var dropped consumer.Reasons
	for _, m := range slices.Clone(r.members.order) {
		if !m.synced {
			dropped.Add(m.label() + " did not send SyncGroup within the rebalance timeout")
			r.remove(m)
		}
	}
	if dropped.Count > 0 {
		r.proceed(dropped.String())
	}
}

// joinResult returns a member's JoinGroup response for the current generation.
func (r *rebalance) joinResult(m *member) JoinResult {
	leader := r.members.leader
	a := JoinResult{Generation: r.generation, ProtocolType: r.protocolType, Protocol: r.protocol, Leader: leader, Member: m.Member}
	if m.Member == leader {
		for _, other := range r.members.order {
			a.Members = append(a.Members, MemberInfo{other.Identity, other.metadata(r.protocol)})
		}
	}
	return a
}

// syncResult returns a member's SyncGroup response.
func (r *rebalance) syncResult(m *member) SyncResult {
	return SyncResult{ProtocolType: r.protocolType, Protocol: r.protocol, Assignment: m.assignment}
}

// save emits the group's record. As in Kafka, the record is written when a generation gets its assignment, when a
// static member gets a new ID, and when the group becomes empty. A restart repeats any rebalance in between.
func (r *rebalance) save() {
	r.effects = append(r.effects, Effect{0, Save{r.value()}})
}

// value returns the group's record. It lists members only if the group is Stable.
func (r *rebalance) value() *record.ClassicValue {
	v := &record.ClassicValue{ProtocolType: r.protocolType, Generation: int32(r.generation), StateMs: r.since.UnixMilli()}
	if r.state != Stable {
		return v
	}
	v.Protocol, v.Leader = r.protocol, r.members.leader
	for _, m := range r.members.order {
		v.Members = append(v.Members, record.ClassicMember{
			ID: m.Member, Instance: m.Instance, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceMs: millis(m.rebalanceTimeout), SessionMs: millis(m.sessionTimeout),
			Subscription: m.metadata(r.protocol), Assignment: m.assignment,
		})
	}
	return v
}

func millis(d time.Duration) int32 { return int32(min(d.Milliseconds(), math.MaxInt32)) }

// Restore rebuilds a group from its record. Every member starts a new session.
func Restore(l Limits, now time.Time, v *record.ClassicValue) *Group {
	g := New(l)
	g.now = now
	r := &g.rebalance
	r.generation, r.protocolType = Generation(v.Generation), v.ProtocolType
	r.since = time.UnixMilli(v.StateMs)
	if v.StateMs < 0 {
		r.since = l.wall(now) // unknown (an old Kafka's record): err towards keeping offsets longer
	}
	for _, one := range v.Members {
		if g.members.byID[one.ID] != nil {
			continue
		}
		m := &member{
			Identity: Identity{one.ID, one.Instance}, clientID: one.ClientID, clientHost: one.ClientHost,
			protocols:        []Protocol{{v.Protocol, one.Subscription}},
			rebalanceTimeout: time.Duration(one.RebalanceMs) * time.Millisecond,
			sessionTimeout:   time.Duration(one.SessionMs) * time.Millisecond,
			assignment:       one.Assignment, synced: true,
		}
		g.members.add(m)
		g.touch(m)
	}
	if len(g.members.order) == 0 {
		return g
	}
	r.state, r.protocol = Stable, v.Protocol
	if g.members.byID[v.Leader] != nil {
		g.members.leader = v.Leader
	}
	return g
}
