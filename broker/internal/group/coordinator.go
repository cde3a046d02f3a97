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

// Coordinator is the groups that belong to its Logs: all of them, where a broker is alone. Its methods may be called by any goroutine.
type Coordinator struct {
	Offsets *Offsets
	Admin   Admin

	limits  Limits
	groups  *table
	clock   *clock
	expirer expirer
	tickets atomic.Uint64
	life    context.Context // ends with Close
	end     context.CancelFunc
	chores  sync.WaitGroup
}

// Start starts a Coordinator over the offsets loaded, and takes over the groups that were loaded with them: their members have as long
// as their sessions to be heard of. The caller must call Close.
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

// Close answers all who wait with ErrNotAvailable, and all who come.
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

// step runs the core on one event, answers whom it says, and arms the clock. It is false when the group is gone.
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

// settle logs rebalances and arms the clock after a step, and lets go of a group that never was one. Callers hold e.mu, which it releases.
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

// maxIDPrefix keeps member ids short, whatever clients call themselves.
const maxIDPrefix = 200

// maxProtocols is how many protocols a member may have. Clients have five at most. The protocols of all members are compared with each other, and the group
// waits for that.
const maxProtocols = 100

// Join enters a group, making it where there is none. clientID begins the member id that a new member is given.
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
		err = fmt.Errorf("%w: %d protocols, at most %d are taken", ErrInconsistentProtocol, len(j.Protocols), maxProtocols)
	}
	if err != nil {
		r := newReply[JoinAnswer]()
		r.give(JoinAnswer{Err: err, Generation: NoGeneration, Member: j.Who.Member})
		return r
	}
	closing := JoinAnswer{Err: ErrNotAvailable, Generation: NoGeneration, Member: j.Who.Member}
	return ask(c, id, closing, missing, func(t Ticket) Event { j.Ticket = t; return j })
}

// checkNames refuses names that no record can hold. Compact strings on the wire may be longer. Errors: ErrInvalidGroup.
func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > math.MaxInt16 {
			return fmt.Errorf("%w: a name of %d bytes, the most is %d", ErrInvalidGroup, len(name), math.MaxInt16)
		}
	}
	return nil
}

// noGroup says that a group does not exist, in the words of an error.
func noGroup(err error, id string) error { return fmt.Errorf("%w: there is no group %q", err, id) }

// Sync asks for the assignment of a generation.
func (c *Coordinator) Sync(id string, s Sync) *Reply[SyncAnswer] {
	missing := SyncAnswer{Err: noGroup(ErrUnknownMember, id)}
	return ask(c, id, SyncAnswer{Err: ErrNotAvailable}, &missing, func(t Ticket) Event { s.Ticket = t; return s })
}

// Heartbeat keeps a member in. It waits for a flush at most.
func (c *Coordinator) Heartbeat(id string, who Identity, g Generation) error {
	return (<-c.HeartbeatLater(id, who, g).c).Err
}

// HeartbeatLater is Heartbeat for who must not wait. The answer is there at once but while the group has something to be made durable.
func (c *Coordinator) HeartbeatLater(id string, who Identity, g Generation) *Reply[ErrAnswer] {
	missing := ErrAnswer{noGroup(ErrUnknownMember, id)}
	return ask(c, id, ErrAnswer{ErrNotAvailable}, &missing, func(t Ticket) Event { return Heartbeat{t, who, g} })
}

// Leave takes members out, with one error or nil for each. It waits for a flush at most.
func (c *Coordinator) Leave(id string, members []Identity) []error {
	return (<-c.LeaveLater(id, members).c).Errs
}

// LeaveLater is Leave for who must not wait. reasons are the client's own, by member.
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

// restore makes the groups that were loaded.
func (c *Coordinator) restore() {
	if c.limits.Topics != nil { // a crash may have come between the deletion of a topic and that of its offsets
		now := c.Image()
		c.Offsets.dropTopics(c.life, c.Offsets.Names(), func(o Committed) bool { _, exists := now.Topic(o.Topic); return !exists || o.replaced(now) })
	}
	now := time.Now() // not before: the log may be slow, and nobody can be heard of yet
	for id, f := range c.Offsets.found {
		g := core{id: id, limits: &c.limits}
		switch { // at most one is there, but for a foreign log: the newer protocol counts then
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

// TopicsDeleted takes out what all groups have committed for topics that are no more. It does not wait until that is durable.
// There may be new ones of their names.
func (c *Coordinator) TopicsDeleted(names ...string) {
	now := c.Image()
	c.Offsets.dropTopics(c.life, c.Offsets.groupsOf(names), func(o Committed) bool {
		t, exists := now.Topic(o.Topic)
		return slices.Contains(names, o.Topic) && (!exists || o.TopicID != t.ID)
	})
}

// Image is the topics that there are.
func (c *Coordinator) Image() *consumer.Image { return c.limits.image() }
