package partition

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Core decides what is committed, and who is in sync. The zero value has no role yet: nothing is committed before it Takes one.
type Core struct {
	Lag time.Duration // how long a follower may be behind; set before the first step

	role    Role
	from    batch.Epoch // in older epochs this broker does not lead, whatever a role says
	taken   bool
	failed  bool
	start   batch.Offset // the log's end when this broker began to lead: what lies below may count already
	end     batch.Offset // after the last record appended
	flushed batch.Offset // after the last record on this replica's disk
	high    batch.Offset // the high watermark: after the last committed record
	told    batch.Offset // a follower's: its leader's high watermark

	followers map[int32]*follower
	asked     []int32   // the ISR that the controller was asked for; nil: none
	open      []int32   // who it may have taken in since this role, by an ask whose end is not known
	askedAt   time.Time // then
	yielded   int32     // in older versions of the role others may be given the lead at any moment
	now       time.Time // as the last event had it that knew
}

// follower is what a leader knows of one.
type follower struct {
	life     int64        // of the broker, when it said so
	end      batch.Offset // on its disk, as it said in this epoch; NoOffset: it has not
	start    batch.Offset // of its log, as it said then
	at       time.Time    // when it said so
	ourEnd   batch.Offset // was this log's then
	caughtUp time.Time    // when it last had all that there was
	atEnd    bool         // it was at the log end when the leader last checked
	unfit    bool         // its broker cannot be in sync now: it is going down, or gone
	keeps    bool         // it has records that were deleted here, and would show them again if it led
	full     bool         // it has no room for what follows
	removal  Removal      // why the leader last proposed an ISR without it, in this version of the role
}

// Removal is why a leader proposes to remove a follower from the ISR.
type Removal uint8

// The reasons.
const (
	NotRemoved Removal = iota
	Lagging            // it has been behind for longer than Core.Lag
	Exhausted          // its disk is full, or it is out of file descriptors
)

// checkLag starts the follower's lag clock when the leader first sees it behind the log end. The time of its last fetch
// cannot do that: fetches omit idle partitions, and appends carry no time.
func (f *follower) checkLag(end batch.Offset, now time.Time) {
	if f.atEnd || f.end >= end {
		f.caughtUp = now
	}
	f.atEnd = f.end >= end
}

// silence is how long a follower that is not in sync may ask for nothing and be waited for.
const silence = 2 * time.Second

// askAgain is how long the controller may take to answer with a new role.
const askAgain = 3 * time.Second

// Event is one of Take, Deposed, Yielded, Kept, Appended, Flushed, Fetched, Told, Cut, Restarted, Tick, Refused, Failed.
type Event interface{ event() }

// Take begins a role. One that is older than the last changes nothing.
type Take struct {
	Role
	End, Flushed batch.Offset // of the log, and of what is on the disk, when an epoch begins
	High         batch.Offset // the checkpointed high watermark; it counts only with the first role
	Now          time.Time
}

// Deposed says that this broker leads no more in an epoch. Who does is not known here yet.
type Deposed struct{ Epoch batch.Epoch }

// Yielded says that another broker may be given the lead as long as the role is older than a version. Until then no records count that only this
// broker has (P5).
type Yielded struct{ Until int32 }

// Kept says that this broker goes on to lead, as far as it has heard.
type Kept struct{}

// Appended says that the log has been extended to End, not yet flushed.
type Appended struct{ End batch.Offset }

// Flushed says that all below End is on the disk. It may come before the Appended of the same records.
type Flushed struct{ End batch.Offset }

// Fetched says where the disk of a follower ends, in a life of its broker. It says nothing in another epoch than that in which the logs were compared.
// End may be above the leader's flushed end, and may arrive before the Appended of the same records.
type Fetched struct {
	Epoch  batch.Epoch
	Broker int32
	Life   int64
	End    batch.Offset
	Start  batch.Offset // of its log
	Keeps  bool         // that begins before the leader's
	Full   bool         // it has no room for more
	Fit    Fit
	Now    time.Time
}

// Fit says whether a life of a broker may be in sync: it is registered, not fenced, and not going down.
type Fit func(broker int32, life int64) bool

// Told says how far a follower's leader has committed.
type Told struct{ High batch.Offset }

// Cut says that the log ends at End now, since its leader's went another way.
type Cut struct{ End batch.Offset }

// Restarted says that the log is empty, and begins at At.
type Restarted struct{ At batch.Offset }

// Tick says what time it is.
type Tick struct {
	Now time.Time
	Fit Fit
}

// Refused says that the controller does not want the ISR that it was asked for, or that there was no answer: then it may yet take it.
type Refused struct{}

// Failed says that the disk has failed: nothing more is ever flushed.
type Failed struct{}

func (Take) event()      {}
func (Deposed) event()   {}
func (Yielded) event()   {}
func (Kept) event()      {}
func (Appended) event()  {}
func (Flushed) event()   {}
func (Fetched) event()   {}
func (Told) event()      {}
func (Cut) event()       {}
func (Restarted) event() {}
func (Tick) event()      {}
func (Refused) event()   {}
func (Failed) event()    {}

// Effects are what a step asks of the shell.
type Effects struct {
	Committed batch.Offset // complete who waits for all replicas at or below, and wake the readers below; NoOffset: nothing new
	Alone     batch.Offset // the same for who waits for this broker alone
	Flushed   batch.Offset // feed the followers
	Resign    bool         // complete all waiters with ErrNotLeader, before anything else
	Fail      bool         // complete all waiters with the error
	Ask       []int32      // ask the controller for this ISR; nil: nothing
}

// Step takes one event. An event that breaks the order of things (an end that goes back) is a bug of the shell or the engine and panics with
// the values.
func (c *Core) Step(e Event) Effects {
	fx, alone := Effects{Committed: batch.NoOffset, Alone: batch.NoOffset, Flushed: batch.NoOffset}, c.alone()
	switch e := e.(type) {
	case Take:
		if c.taken && !e.newer(&c.role) {
			return fx
		}
		fx.Resign = c.take(e)
	case Deposed:
		if c.from = max(c.from, e.Epoch+1); c.role.Leads() && c.role.Epoch < c.from {
			c.role.depose()
			c.followers, c.told, fx.Resign = nil, 0, true
		}
	case Yielded:
		c.yielded = max(c.yielded, e.Until)
		c.asked, c.askedAt = c.role.ISR, c.now // a new version would undo what it is asked for
	case Kept:
		c.asked = nil
		fx.Ask = c.close()
	case Appended:
		c.end = max(c.end, e.End) // appends of several connections report in any order
		return fx
	case Flushed:
		if e.End < c.flushed {
			panic(fmt.Sprintf("partition: flushed end goes back from %d to %d", c.flushed, e.End))
		}
		if c.failed {
			return fx // P3: a flush that was under way when the disk failed proves nothing any more
		}
		c.flushed, c.end = e.End, max(c.end, e.End)
		fx.Flushed = e.End
	case Fetched:
		if e.Epoch != c.role.Epoch {
			return fx // it may have been cut or emptied since
		}
		c.fetched(e)
		if fx.Ask = c.grow(e.Broker, e.Fit); e.Full && fx.Ask == nil {
			fx.Ask = c.shrink(e.Now)
		}
	case Told:
		c.told = max(c.told, e.High)
	case Cut:
		c.end, c.flushed, c.high = e.End, e.End, min(c.high, e.End)
		return fx
	case Restarted:
		c.end, c.flushed, c.high, c.told = e.At, e.At, e.At, max(c.told, e.At)
		return fx
	case Tick:
		c.now = e.Now
		for b, f := range c.followers {
			f.unfit = f.end != batch.NoOffset && !e.Fit(b, f.life)
		}
		if fx.Ask = c.shrink(e.Now); fx.Ask == nil && len(c.role.ISR) < len(c.role.Brokers) { // one that has everything may be fit only now
			for _, b := range c.role.Brokers {
				if f := c.followers[b]; f != nil && f.end >= c.end && fx.Ask == nil {
					fx.Ask = c.grow(b, e.Fit)
				}
			}
		}
		if fx.Ask == nil {
			fx.Ask = c.close()
		}
	case Refused:
		again := c.asked != nil && !slices.Equal(c.asked, c.role.ISR)
		if c.asked = nil; again {
			fx.Ask = c.close()
		}
	case Failed:
		fx.Fail = !c.failed
		c.failed = true
	default:
		panic(fmt.Sprintf("partition: unknown event %T", e))
	}
	if high := c.committable(); high > c.high {
		c.high = high
		fx.Committed = high
	}
	if now := c.alone(); now > alone && !fx.Resign { // else it may count now what it took before others led
		fx.Alone = now
	}
	return fx
}

// take begins a role, and says whether the broker does not lead any more.
func (c *Core) take(e Take) (resigned bool) {
	led := c.taken && c.role.Leads()
	if e.Leads() && e.Epoch < c.from {
		e.depose()
	}
	if !c.taken {
		c.high = min(e.High, e.Flushed)
	}
	same := c.taken && e.Epoch == c.role.Epoch
	if !same || e.Version != c.role.Version {
		c.open = nil // what was asked for before is in this role, or never will be
		for _, f := range c.followers {
			f.removal = NotRemoved
		}
	}
	c.role, c.taken, c.asked, c.now = e.Role, true, nil, e.Now
	if same { // also a follower's leader does not say again how far it has committed, and the log may have been cut since it was asked where it ends
		maps.DeleteFunc(c.followers, func(b int32, _ *follower) bool { return !slices.Contains(e.Brokers, b) }) // if one comes back, it begins anew
		return false
	}
	c.end, c.flushed = max(c.end, e.End), max(c.flushed, e.Flushed)
	c.followers, c.told = nil, 0
	if !e.Leads() {
		return led
	}
	c.start = c.end
	if len(e.Brokers) > 1 {
		c.followers = make(map[int32]*follower, len(e.Brokers)-1)
		for _, b := range e.Brokers {
			c.follower(b, e.Now)
		}
	}
	return led // in an older epoch: what waits there was not answered, and others may have led since
}

// follower finds what is known of one, which has had all until now as far as a new leader can say.
func (c *Core) follower(broker int32, now time.Time) *follower {
	f := c.followers[broker]
	if f == nil && broker != c.role.Self && slices.Contains(c.role.Brokers, broker) {
		f = &follower{end: batch.NoOffset, at: now, caughtUp: now, ourEnd: c.end}
		if c.followers == nil {
			c.followers = map[int32]*follower{}
		}
		c.followers[broker] = f
	}
	return f
}

// committable is how far this broker may say that records are committed.
func (c *Core) committable() batch.Offset {
	switch {
	case !c.taken || c.failed:
		return 0
	case !c.role.Leads():
		return min(c.told, c.flushed)
	case len(c.role.ISR) < c.role.least():
		return 0
	}
	least := c.flushed
	for _, b := range c.role.Brokers {
		if b == c.role.Self {
			continue
		}
		f := c.followers[b]
		switch {
		case !c.role.inSync(b) && !slices.Contains(c.open, b):
			if f == nil || f.unfit || f.full || f.end < c.high || c.now.Sub(f.at) > silence || c.now.Sub(f.caughtUp) > c.Lag {
				continue
			}
			least = min(least, f.end) // it is about to be in sync; if it were not waited for, it would never catch up
		case f == nil || f.end == batch.NoOffset:
			return 0
		default:
			least = min(least, f.end)
		}
	}
	return least
}

// fetched takes in where a follower is.
func (c *Core) fetched(e Fetched) {
	c.now = e.Now
	f := c.follower(e.Broker, e.Now)
	if f == nil || !c.role.Leads() || e.Life < f.life {
		return // that life is over: it was long on its way
	}
	if e.Life == f.life {
		e.End = max(e.End, f.end) // two connections may be overtaken, but nothing that a leader has seen on a disk is cut off in its epoch
	}
	if e.End >= f.ourEnd && f.end != batch.NoOffset && f.at.After(f.caughtUp) { // it has what there was when it last asked
		f.caughtUp = f.at
	}
	f.life, f.end, f.start, f.at, f.ourEnd = e.Life, e.End, e.Start, e.Now, c.end
	f.unfit, f.keeps, f.full = !e.Fit(e.Broker, e.Life), e.Keeps, e.Full
	f.checkLag(c.end, e.Now)
}

// grow gives the ISR with a follower that has caught up.
func (c *Core) grow(broker int32, fit Fit) []int32 {
	f := c.followers[broker]
	if f == nil || !c.role.Leads() || c.failed || c.asked != nil || c.role.inSync(broker) || f.end == batch.NoOffset || f.end < c.high || f.end < c.start || f.keeps || f.full || !fit(broker, f.life) {
		return nil
	}
	if len(c.role.ISR) < c.role.least() && f.end < c.end && c.now.Sub(f.caughtUp) > c.Lag/2 {
		return nil // the high watermark stands still: to be above it says nothing (KAFKA-19996)
	}
	return c.ask(append(slices.Clone(c.role.ISR), broker), c.now)
}

func (c *Core) ask(isr []int32, now time.Time) []int32 {
	c.asked, c.askedAt = isr, now
	for _, b := range isr {
		if !c.role.inSync(b) && !slices.Contains(c.open, b) {
			c.open = append(c.open, b)
		}
	}
	return isr
}

// close asks for the ISR that there is, if it is not known who is in it, or leads, by now: the controller's next version makes all that was asked for
// before void. Until it comes, who may be in sync is waited for.
func (c *Core) close() []int32 {
	unsure := c.role.Version+1 == c.yielded // and the next version would tell; who gives the lead up for good is never sure again
	if c.asked != nil || len(c.open) == 0 && !unsure || !c.role.Leads() || c.failed {
		return nil
	}
	return c.ask(slices.Clone(c.role.ISR), c.now)
}

// shrink gives the ISR without the followers that are behind for too long, or have no room and can be spared, or what was asked for and never answered.
func (c *Core) shrink(now time.Time) []int32 {
	if !c.taken || !c.role.Leads() || c.failed {
		return nil
	}
	for _, f := range c.followers {
		f.checkLag(c.end, now)
	}
	if c.asked != nil {
		if now.Sub(c.askedAt) < askAgain {
			return nil
		}
		c.asked = nil
	}
	late := func(b int32) bool {
		f := c.followers[b]
		if f == nil || f.end >= c.end || now.Sub(f.caughtUp) <= c.Lag {
			return false
		}
		f.removal = Lagging
		return true
	}
	keep := slices.DeleteFunc(slices.Clone(c.role.ISR), late)
	spare := len(keep) - c.role.least()
	keep = slices.DeleteFunc(keep, func(b int32) bool {
		f := c.followers[b]
		if f == nil || !f.full || spare <= 0 {
			return false
		}
		spare--
		f.removal = Exhausted
		return true
	})
	if len(keep) == len(c.role.ISR) {
		return nil
	}
	return c.ask(keep, now)
}

// Low is the first offset that any replica has which is there, or which may lead next, where this broker's log begins at start: what lies below is gone
// for good (Kafka: low watermark). NoOffset: that is not known yet, or who left before may lead again, and have all of it still.
func (c *Core) Low(start batch.Offset, fit Fit) batch.Offset {
	if !c.role.Leads() || !c.role.Enough() {
		return batch.NoOffset
	}
	low := start
	for b, f := range c.followers {
		leads := c.role.inSync(b) || slices.Contains(c.open, b)
		switch {
		case leads && f.end == batch.NoOffset: // it has not said where it begins since this broker leads
			return batch.NoOffset
		case leads || f.end != batch.NoOffset && fit(b, f.life):
			low = min(low, f.start)
		}
	}
	return low
}

// Counts says whether records that this broker appended in an epoch, up to an end, are committed or, if not all matter, on this disk. lost: that
// cannot be said any more. Others may have led since, and what counts there by now may be theirs.
func (c *Core) Counts(epoch batch.Epoch, end batch.Offset, all bool) (counts, lost bool) {
	switch {
	case epoch != c.role.Epoch || !c.role.Leads():
		return false, true
	case all:
		return end <= c.high, false
	default:
		return end <= c.alone(), false
	}
}

// alone is up to where records count for who waits for this broker alone.
func (c *Core) alone() batch.Offset {
	if c.sure() {
		return c.flushed
	}
	return c.high
}

// sure says that nobody else is about to be given the lead by plan.
func (c *Core) sure() bool { return c.role.Version >= c.yielded }

// Role is the broker's part by now.
func (c *Core) Role() Role { return c.role }

// HighWatermark is the end of what is committed.
func (c *Core) HighWatermark() batch.Offset { return c.high }

// Settled says that all that was ever acknowledged is below the high watermark. A new leader learns only from its followers how much that is.
func (c *Core) Settled() bool { return c.taken && c.role.Leads() && c.high >= c.start }

// Readable says that the leader has flushed all that was ever acknowledged, and that waiting will not tell it how much
// that is: either it is Settled, or the partition is below min ISR, where the high watermark stands still.
func (c *Core) Readable() bool {
	return c.Settled() || c.taken && c.role.Leads() && !c.role.Enough() && c.flushed >= c.start
}

// ReplayEnd is how far a coordinator reads its log: at least all that this leader inherited.
func (c *Core) ReplayEnd() batch.Offset { return max(c.high, c.start) }
