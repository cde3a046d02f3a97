package group

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

// Coordinator is the group coordinator for the groups stored in its Logs (all groups, on a standalone broker). It is
// safe for concurrent use.
type Coordinator struct {
	Offsets *Offsets
	Admin   Admin

	limits  Limits
	groups  *table
	clock   *clock
	expirer expirer
	tickets atomic.Uint64
	life    context.Context // canceled by Close
	end     context.CancelFunc
	chores  sync.WaitGroup
}

// Start starts a Coordinator with the loaded offsets and groups. Every loaded member starts a new session. The caller
// must call Close.
func Start(l Limits, o *Offsets) *Coordinator {
	l.defaults()
	c := &Coordinator{Offsets: o, limits: l}
	o.topics = c.Image
	c.groups = &table{limits: &c.limits, byID: map[string]*entry{}}
	c.Admin, c.expirer = Admin{c.groups, o}, expirer{c.groups, o, &c.limits}
	c.life, c.end = context.WithCancel(context.Background())
	c.clock = startClock(c.tick)
	c.restore()
	c.chores.Go(func() { c.expirer.run(c.life) })
	return c
}

// Close fails all pending and future requests with ErrNotAvailable.
func (c *Coordinator) Close() {
	all := c.groups.close()
	c.end()
	c.clock.close()
	c.chores.Wait()
	for _, e := range all {
		e.close()
	}
	c.limits.Log.flush()
}

// step runs the state machine on one event, executes its effects and updates the group's timer. It returns false if the
// group has been deleted.
func (c *Coordinator) step(e *entry, ev Event, ticket Ticket, answer func(any)) bool {
	if !e.hold() {
		return false
	}
	if e.closed {
		e.mu.Unlock()
		if ticket != 0 {
			answer(nil)
		}
		return true
	}
	if ticket != 0 {
		e.parked[ticket] = answer
	}
	fx, pairs := e.group.step(time.Now(), ev)
	e.carryOut(c.life, c.Offsets, fx, pairs)
	c.settle(e)
	return true
}

// finishStep logs rebalances, updates the timer and drops a group that never formed. The caller holds e.mu; finishStep
// releases it.
func (c *Coordinator) settle(e *entry) {
	now := time.Now()
	e.group.noteLeft(c.limits.wall(now))
	for _, t := range e.group.transitions(now) { // under the lock, so that a group's lines are in order
		c.limits.Log.record(now, t)
	}
	at, arm := e.arm()
	unused := e.group.unused() && !arm && e.armed.IsZero()
	e.mu.Unlock()
	if arm {
		c.clock.set(at, e)
	}
	if unused {
		c.groups.forget(e)
	}
}

func (c *Coordinator) tick(a alarm) {
	e := a.e
	e.mu.Lock()
	stale := !e.armed.Equal(a.at)
	if !stale {
		e.armed = time.Time{}
	}
	e.mu.Unlock()
	if !stale {
		c.step(e, Tick{}, 0, nil)
	}
}

// maxIDPrefix limits the client ID prefix of a generated member ID.
const maxIDPrefix = 200

// maxProtocols limits the protocols of one member, because all members' protocols are compared under the group's lock.
// Real clients send at most five.
const maxProtocols = 100

// Join handles JoinGroup, creating the group if needed. A new member's ID starts with clientID.
func (c *Coordinator) Join(id, clientID string, j Join) *Reply[JoinAnswer] {
	var missing *JoinAnswer
	if j.Who.Member != "" {
		missing = &JoinAnswer{Err: noGroup(ErrUnknownMember, id), Generation: NoGeneration, Member: j.Who.Member}
	}
	j.ClientID = clientID
	prefix := clientID
	if j.Who.Instance != "" {
		prefix = j.Who.Instance
	}
	j.NewID = prefix[:min(len(prefix), maxIDPrefix)] + "-" + rand.Text()
	names := []string{id, j.Who.Instance, j.ProtocolType, clientID, j.ClientHost}
	for _, p := range j.Protocols {
		names = append(names, p.Name)
	}
	err := checkNames(names...)
	if len(j.Protocols) > maxProtocols {
		err = fmt.Errorf("%w: %d protocols exceed the limit of %d", ErrInconsistentProtocol, len(j.Protocols), maxProtocols)
	}
	if err != nil {
		r := newReply[JoinAnswer]()
		r.give(JoinAnswer{Err: err, Generation: NoGeneration, Member: j.Who.Member})
		return r
	}
	closing := JoinAnswer{Err: ErrNotAvailable, Generation: NoGeneration, Member: j.Who.Member}
	return ask(c, id, closing, missing, func(t Ticket) Event { j.Ticket = t; return j })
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
func (c *Coordinator) Sync(id string, s Sync) *Reply[SyncAnswer] {
	missing := SyncAnswer{Err: noGroup(ErrUnknownMember, id)}
	return ask(c, id, SyncAnswer{Err: ErrNotAvailable}, &missing, func(t Ticket) Event { s.Ticket = t; return s })
}

// Heartbeat renews a member's session. It blocks for at most one flush.
func (c *Coordinator) Heartbeat(id string, who Identity, g Generation) error {
	return (<-c.HeartbeatLater(id, who, g).c).Err
}

// HeartbeatAsync is the non-blocking form of Heartbeat. The result is immediate unless the group has a write in flight.
func (c *Coordinator) HeartbeatLater(id string, who Identity, g Generation) *Reply[ErrAnswer] {
	missing := ErrAnswer{noGroup(ErrUnknownMember, id)}
	return ask(c, id, ErrAnswer{ErrNotAvailable}, &missing, func(t Ticket) Event { return Heartbeat{t, who, g} })
}

// Leave removes members and returns an error or nil for each. It blocks for at most one flush.
func (c *Coordinator) Leave(id string, members []Identity) []error {
	return (<-c.LeaveLater(id, members).c).Errs
}

// LeaveAsync is the non-blocking form of Leave. reasons holds the client's reason for each member.
func (c *Coordinator) LeaveLater(id string, members []Identity, reasons ...string) *Reply[LeaveAnswer] {
	same := func(err error) LeaveAnswer {
		errs := make([]error, len(members))
		for i := range errs {
			errs[i] = err
		}
		return LeaveAnswer{errs}
	}
	missing := same(noGroup(ErrUnknownMember, id))
	return ask(c, id, same(ErrNotAvailable), &missing, func(t Ticket) Event { return Leave{t, members, reasons} })
}

// restore rebuilds the loaded groups.
func (c *Coordinator) restore() {
	if c.limits.Topics != nil { // the broker may have crashed between deleting a topic and deleting its offsets
		now := c.Image()
		c.Offsets.dropTopics(c.life, c.Offsets.Names(), func(o Committed) bool { _, exists := now.Topic(o.Topic); return !exists || o.replaced(now) })
	}
	now := time.Now() // only now: the log may be slow, and no heartbeat can arrive yet
	for id, f := range c.Offsets.found {
		g := core{id: id, limits: &c.limits}
		switch { // only a log that another broker implementation wrote can have both; the newer protocol wins
		case f.consumer.Exists():
			g.consumer = f.consumer.Restore(c.limits.consumers(), now, c.limits.settings(id).Session)
			g.noteLeft(f.since)
		case f.classic != nil:
			g.classic = Restore(c.limits, now, f.classic)
		default:
			continue
		}
		e := newEntry(g)
		c.groups.add(e)
		if at, arm := e.arm(); arm {
			c.clock.set(at, e)
		}
	}
	c.Offsets.found = nil
}

// TopicsDeleted deletes all groups' offsets for the deleted topics, without waiting for durability. Offsets of new
// topics with the same names are kept.
func (c *Coordinator) TopicsDeleted(names ...string) {
	now := c.Image()
	c.Offsets.dropTopics(c.life, c.Offsets.groupsOf(names), func(o Committed) bool {
		t, exists := now.Topic(o.Topic)
		return slices.Contains(names, o.Topic) && (!exists || o.TopicID != t.ID)
	})
}

// Image returns the current topic metadata.
func (c *Coordinator) Image() *consumer.Image { return c.limits.image() }
