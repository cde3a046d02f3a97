package group

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/timerqueue"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Coordinator is the group coordinator for the groups stored in one partition of __consumer_offsets. It is
// safe for concurrent use.
type Coordinator struct {
	Offsets *Offsets
	Admin   Admin
	Shares  Shares

	limits  Limits
	groups  *table
	timers  *timerqueue.Queue[*entry]
	expirer expirer
	tickets atomic.Uint64
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// Start starts a Coordinator with the loaded offsets and groups. Every loaded member starts a new session. The caller
// must call Close.
func Start(l Limits, o *Offsets) *Coordinator {
	l.defaults()
	c := &Coordinator{Offsets: o, limits: l, timers: timerqueue.New[*entry]()}
	o.topics = c.Image
	c.groups = &table{limits: &c.limits, byID: map[string]*entry{}}
	o.chargeTo(l.Budget)
	c.Admin, c.Shares, c.expirer = Admin{c.groups, o}, Shares{c}, expirer{c.groups, o, &c.limits}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.wg.Go(func() { c.timers.Run(c.ctx, c.tick) })
	c.restore()
	c.wg.Go(func() { c.expirer.run(c.ctx) })
	return c
}

// Close fails all pending and future requests with ErrNotAvailable.
func (c *Coordinator) Close() {
	all := c.groups.close()
	c.cancel()
	c.wg.Wait()
	for _, e := range all {
		e.close()
	}
	c.Offsets.chargeTo(nil)
	c.limits.Log.flush()
}

// step runs the state machine on one event, executes its effects and updates the group's timer. It returns false if the
// group has been deleted.
func (c *Coordinator) step(e *entry, ev Event, ticket Ticket, respond func(any)) bool {
	if !e.lockLive() {
		return false
	}
	if e.closed {
		e.mu.Unlock()
		if ticket != 0 {
			respond(ErrNotAvailable)
		}
		return true
	}
	if ticket != 0 {
		e.parked[ticket] = respond
	}
	var kvs []keyValue
	fx := e.group.refuse(ev)
	if fx == nil {
		fx, kvs = e.group.step(time.Now(), ev)
	}
	if _, heartbeat := ev.(Heartbeat); e.group.classic != nil && !heartbeat { // its members change without a record
		e.chargeMembers(e.group.memberBytes())
	}
	e.execute(c.Offsets, fx, kvs)
	c.finishStep(e)
	return true
}

// finishStep logs rebalances, updates the timer and drops a group that never formed. The caller holds e.mu; finishStep
// releases it.
func (c *Coordinator) finishStep(e *entry) {
	now := time.Now()
	e.group.updateEmptySince(c.limits.wall(now))
	for _, t := range e.group.transitions(now) { // under the lock, so that a group's lines are in order
		c.limits.Log.record(now, t)
		e.remember(now, t)
	}
	e.shrink()
	e.charge()
	c.arm(e)
	unused := e.group.unused() && e.armed.IsZero()
	e.mu.Unlock()
	if unused {
		c.groups.discard(e)
	}
}

// arm moves the group's timer if its deadline is now earlier. A later deadline, as after every heartbeat, leaves the
// shared queue alone: the timer fires early and is set again. The caller holds e.mu.
func (c *Coordinator) arm(e *entry) {
	if at, ok := e.group.deadline(); ok && (e.armed.IsZero() || at.Before(e.armed)) {
		e.armed = at
		c.timers.Set(e, at)
	}
}

// tick handles a group's timer. A Tick before the deadline has no effect.
func (c *Coordinator) tick(e *entry) {
	e.mu.Lock()
	e.armed = time.Time{}
	e.mu.Unlock()
	c.step(e, Tick{}, 0, nil)
}

// maxIDPrefix limits the client ID prefix of a generated member ID.
const maxIDPrefix = 200

// maxProtocols limits the protocols of one member, because all members' protocols are compared under the group's lock.
// Real clients send at most five.
const maxProtocols = 100

// Join handles JoinGroup, creating the group if needed. A new member's ID starts with clientID.
func (c *Coordinator) Join(id, clientID string, j Join) *Reply[JoinResult] {
	var missing *JoinResult
	if j.Identity.Member != "" {
		missing = &JoinResult{Err: noGroup(ErrUnknownMember, id), Generation: NoGeneration, Member: j.Identity.Member}
	}
	j.ClientID = clientID
	prefix := clientID
	if j.Identity.Instance != "" {
		prefix = j.Identity.Instance
	}
	j.NewID = prefix[:min(len(prefix), maxIDPrefix)] + "-" + rand.Text()
	names := []string{id, j.Identity.Instance, j.ProtocolType, clientID, j.ClientHost}
	for _, p := range j.Protocols {
		names = append(names, p.Name)
	}
	err := checkNames(names...)
	if err == nil && missing == nil {
		err = c.admitGroup(id, j.Holder)
	}
	if len(j.Protocols) > maxProtocols {
		err = fmt.Errorf("%w: %d protocols exceed the limit of %d", ErrInconsistentProtocol, len(j.Protocols), maxProtocols)
	}
	failed := func(err error) JoinResult {
		return JoinResult{Err: err, Generation: NoGeneration, Member: j.Identity.Member}
	}
	if err != nil {
		r := newReply[JoinResult]()
		r.complete(failed(err))
		return r
	}
	return request(c, id, failed, missing, func(t Ticket) Event { j.Ticket = t; return j })
}

// checkNames rejects names too long for a record; compact strings on the wire can be longer. Errors: ErrInvalidGroup.
func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > math.MaxInt16 {
			return fmt.Errorf("%w: a name of %d bytes exceeds the limit of %d", ErrInvalidGroup, len(name), math.MaxInt16)
		}
	}
	return nil
}

// noGroup wraps err for a group that does not exist.
func noGroup(err error, id string) error { return fmt.Errorf("%w: group %q does not exist", err, id) }

// Sync handles SyncGroup.
func (c *Coordinator) Sync(id string, s Sync) *Reply[SyncResult] {
	missing := SyncResult{Err: noGroup(ErrUnknownMember, id)}
	failed := func(err error) SyncResult { return SyncResult{Err: err} }
	return request(c, id, failed, &missing, func(t Ticket) Event { s.Ticket = t; return s })
}

// Heartbeat renews a member's session. It blocks for at most one flush.
func (c *Coordinator) Heartbeat(id string, ident Identity, g Generation) error {
	return (<-c.HeartbeatAsync(id, ident, g).c).Err
}

// HeartbeatAsync is the non-blocking form of Heartbeat. The result is immediate unless the group has a write in flight.
func (c *Coordinator) HeartbeatAsync(id string, ident Identity, g Generation) *Reply[ErrResult] {
	missing := ErrResult{noGroup(ErrUnknownMember, id)}
	failed := func(err error) ErrResult { return ErrResult{err} }
	return request(c, id, failed, &missing, func(t Ticket) Event { return Heartbeat{t, ident, g} })
}

// Leave removes members and returns an error or nil for each. It blocks for at most one flush.
func (c *Coordinator) Leave(id string, members []Identity) []error {
	return (<-c.LeaveAsync(id, members).c).Errs
}

// LeaveAsync is the non-blocking form of Leave. reasons holds the client's reason for each member.
func (c *Coordinator) LeaveAsync(id string, members []Identity, reasons ...string) *Reply[LeaveResult] {
	same := func(err error) LeaveResult {
		errs := make([]error, len(members))
		for i := range errs {
			errs[i] = err
		}
		return LeaveResult{errs}
	}
	missing := same(noGroup(ErrUnknownMember, id))
	return request(c, id, same, &missing, func(t Ticket) Event { return Leave{t, members, reasons} })
}

// restore rebuilds the loaded groups.
func (c *Coordinator) restore() {
	if c.limits.Topics != nil { // the broker may have crashed between deleting a topic and deleting its offsets
		now := c.Image()
		c.Offsets.dropTopics(c.Offsets.Names(),
			func(o Committed) bool { _, exists := now.Topic(o.Topic); return !exists || o.recreated(now) })
	}
	now := time.Now() // only now: the log may be slow, and no heartbeat can arrive yet
	for id, f := range c.Offsets.loaded {
		g := core{id: id, limits: &c.limits}
		switch { // only a log that another broker implementation wrote can have both; the newer protocol wins
		case f.consumer.Exists():
			g.consumer = f.consumer.Restore(c.limits.consumers(), now, c.limits.settings(id).Session)
			g.updateEmptySince(f.updated)
		case f.classic != nil:
			g.classic = Restore(c.limits, now, f.classic)
		case f.share != nil:
			g.share = f.share
			g.share.StartSessions(now, c.limits.shareTimeouts(id))
		default:
			continue
		}
		e := newEntry(g)
		c.groups.add(e)
		if g.share != nil {
			c.groups.shares.Store(e, nil)
		}
		e.mu.Lock()
		e.chargeMembers(e.group.memberBytes())
		c.arm(e)
		e.mu.Unlock()
	}
	c.Offsets.loaded = nil
	c.Shares.tickAll()
}

// TopicsDeleted deletes all groups' offsets for the deleted topics, without waiting for durability. Offsets of new
// topics with the same names are kept.
func (c *Coordinator) TopicsDeleted(names ...string) {
	c.Shares.tickAll()
	now := c.Image()
	c.Offsets.dropTopics(c.Offsets.groupsOf(names), func(o Committed) bool {
		if !slices.Contains(names, o.Topic) {
			return false
		}
		t, exists := now.Topic(o.Topic)
		return !exists || o.TopicID != t.ID
	})
}

// Image returns the current topic metadata.
func (c *Coordinator) Image() *consumer.Image { return c.limits.image() }

// HeartbeatResult is the result of ConsumerHeartbeat. If Err is set, the other fields are meaningless.
type HeartbeatResult struct {
	consumer.Result
	Interval time.Duration // until the next heartbeat
	Err      error
}

// ConsumerHeartbeat handles a ConsumerGroupHeartbeat, with which a member joins, stays or leaves. It fills in h.Session,
// h.AssignmentInterval and h.NewID.
// h.Owned and the result use topic IDs, which Image resolves. A joining member converts a classic group if
// the group is empty, or if it consists of consumers and Limits.Migration allows the upgrade.
//
// Errors: ErrInvalidRequest, ErrNotFound, ErrUnknownMember, ErrFencedEpoch, ErrUnreleasedInstance, ErrFencedInstance,
// ErrUnsupportedAssignor, ErrInvalidRegex, ErrMaxSize, and the retriable ErrNotAvailable.
func (c *Coordinator) ConsumerHeartbeat(id string, h consumer.Heartbeat) *Reply[HeartbeatResult] {
	r := newReply[HeartbeatResult]()
	s := c.limits.settings(id)
	h.Session, h.AssignmentInterval, h.NewID = s.Session, s.Assignment, rand.Text()
	names := append([]string{id, h.Member, h.Instance, h.ClientID, h.ClientHost}, h.Topics...)
	if h.Rack != nil {
		names = append(names, *h.Rack)
	}
	err := cmp.Or(checkNames(names...), h.Check()) // takes precedence over ErrNotFound
	if err == nil && h.Epoch == consumer.JoinEpoch {
		err = c.admitGroup(id, h.Holder)
	}
	if err != nil {
		r.complete(HeartbeatResult{Err: err})
		return r
	}
	for {
		e, open := c.groups.find(id, h.Epoch == consumer.JoinEpoch)
		switch {
		case !open:
			r.complete(HeartbeatResult{Err: ErrNotAvailable})
			return r
		case e == nil:
			r.complete(HeartbeatResult{Err: noGroup(ErrNotFound, id)})
			return r
		case !e.lockLive():
			continue
		}
		c.heartbeatLocked(e, h, func(a HeartbeatResult) {
			if h.Epoch >= consumer.JoinEpoch { // a leaving member gets no interval
				a.Interval = s.Heartbeat
			}
			r.complete(a)
		})
		return r
	}
}

// heartbeatLocked applies a heartbeat. The caller holds e.mu; heartbeatLocked releases it.
func (c *Coordinator) heartbeatLocked(e *entry, h consumer.Heartbeat, respond func(HeartbeatResult)) {
	if e.closed {
		e.mu.Unlock()
		respond(HeartbeatResult{Err: ErrNotAvailable})
		return
	}
	a, kvs, err := e.group.heartbeat(time.Now(), h)
	result := HeartbeatResult{Result: a, Err: err}
	e.save(c.Offsets, kvs, func(writeErr error) {
		if writeErr != nil {
			result = HeartbeatResult{Err: clientError(writeErr)}
		}
		respond(result)
	})
	c.finishStep(e)
}

// CommitRequest is an OffsetCommit or, with a Producer, a TxnOffsetCommit.
type CommitRequest struct {
	Group      string
	Identity   Identity
	Generation Generation // or the member epoch; NoGeneration for a client outside the group
	Epochs     bool       // OffsetCommit v9+, TxnOffsetCommit v6+: member epochs are valid, and an unknown group is ErrNotFound
	Producer   *Producer
	Retention  time.Duration // OffsetCommit v2 to v4: overrides the broker's retention if not 0
	Offsets    []Committed
	Holder     string // to which their memory is charged
}

// Commit is CommitOffsets for versions before 9.
func (c *Coordinator) Commit(id string, ident Identity, g Generation, all []Committed, w partition.Waiter) error {
	return c.CommitOffsets(CommitRequest{Group: id, Identity: ident, Generation: g, Offsets: all}, w)
}

// CommitOffsets validates the request against the group and commits its offsets atomically. It notifies w when they are
// durable, unless it returns an error. Transactional offsets take effect when Offsets.Marker commits the transaction.
// Errors: ErrUnknownMember, ErrIllegalGeneration, ErrRebalanceInProgress, ErrFencedInstance, ErrStaleEpoch,
// ErrUnsupportedVersion, ErrNotFound, ErrNotAvailable, ErrOffsetsSize, and engine errors such as ErrFencedProducer.
func (c *Coordinator) CommitOffsets(r CommitRequest, w partition.Waiter) error {
	for {
		e, open := c.groups.find(r.Group, false)
		switch {
		case !open:
			return ErrNotAvailable
		case e == nil && r.Generation >= 0 && c.Offsets.Has(r.Group):
			return fmt.Errorf("%w: group %q has offsets and no members", ErrUnknownMember, r.Group)
		case e == nil && r.Generation >= 0 && r.Epochs:
			return noGroup(ErrNotFound, r.Group)
		case e == nil && r.Generation >= 0:
			return noGroup(ErrIllegalGeneration, r.Group)
		case e == nil: // a simple consumer's group, which has only offsets
			return c.append(r, w)
		case e.lockLive():
			defer e.mu.Unlock()
			if e.closed {
				return ErrNotAvailable
			}
			if err := e.group.checkCommit(time.Now(), r); err != nil {
				return err
			}
			return c.append(r, w) // under the lock, so the generation cannot change between the check and the append
		}
	}
}

func (c *Coordinator) append(r CommitRequest, w partition.Waiter) error {
	if err := c.admitOffsets(r); err != nil {
		return err
	}
	defer c.Offsets.setHolder(r.Group, r.Holder)
	if r.Producer != nil {
		return c.Offsets.txnCommit(r.Group, *r.Producer, r.Offsets, w)
	}
	return c.Offsets.commit(r.Group, r.Retention, r.Offsets, w)
}

// FetchRequest is one group of an OffsetFetch.
type FetchRequest struct {
	Group         string
	Member        string     // empty, with a negative epoch, up to v8 or for a client outside the group
	Epoch         Generation // the member epoch in a consumer group
	Partitions    []TopicPartition
	All           bool // fetch all committed offsets and ignore Partitions
	RequireStable bool // return ErrUnstable for partitions with pending transactional offsets
}

// FetchOffsets returns a group's committed offsets. An unknown group has none, which is not an error. Group-level
// errors: ErrUnknownMember, ErrStaleEpoch, ErrNotAvailable, ErrUnverified.
func (c *Coordinator) FetchOffsets(r FetchRequest) ([]Fetched, error) {
	e, open := c.groups.find(r.Group, false)
	if !open {
		return nil, ErrNotAvailable
	}
	if e != nil && (r.Member != "" || r.Epoch >= 0) {
		e.mu.Lock()
		err := e.group.checkFetch(r.Member, r.Epoch)
		e.mu.Unlock()
		if err != nil {
			return nil, fmt.Errorf("fetch offsets of group %q: %w", r.Group, err)
		}
	}
	if r.All {
		r.Partitions = nil
	} else if r.Partitions == nil {
		r.Partitions = []TopicPartition{}
	}
	fetched := c.Offsets.Fetch(r.Group, r.Partitions, r.RequireStable)
	verified := c.verify(r.Group, fetched)
	// One unreachable leader must not stop members from reading their other partitions, or a tool that lists all offsets.
	// Only a consumer that assigns its own partitions has to wait.
	if !verified && !r.All && !c.hasMembers(r.Group) {
		return nil, ErrUnverified
	}
	return fetched, nil
}
