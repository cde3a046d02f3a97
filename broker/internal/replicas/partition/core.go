package partition

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Core computes the high watermark and proposes ISR changes. The zero value has no role and commits nothing until the
// first RoleChanged.
type Core struct {
	Lag time.Duration // replica.lag.time.max.ms; set before the first Step

	role           Role
	minLeaderEpoch batch.Epoch // this broker does not lead in older epochs, whatever the role says
	hasRole        bool
	membership     Membership
	failed         bool
	start          batch.Offset // log end offset when this broker became leader; records below it may be acknowledged already
	end            batch.Offset // log end offset
	flushed        batch.Offset // end of the records on this replica's disk
	held           batch.Offset // end of the records that it may count as held, unless flushed is higher
	high           batch.Offset // high watermark
	leaderHigh     batch.Offset // on a follower, the leader's high watermark

	leaderReplicated batch.Offset // on a follower, the last Replicated of its leader in this role

	followers     map[int32]*followerState
	proposed      []int32 // the ISR proposal in flight, or nil
	maybeInISR    []int32 // replicas that a proposal with unknown outcome may have added to the ISR
	proposedAt    time.Time
	transferUntil int32        // below this partition epoch, the controller may transfer leadership at any moment
	transferEnd   batch.Offset // the flushed end when the last transfer started
	cluster       Cluster
	now           time.Time // from the last event that carried a time
}

// followerState is what the leader knows about one follower. Most fields are from the follower's last fetch.
type followerState struct {
	brokerEpoch int64
	end         batch.Offset // its flushed end; NoOffset until it fetches in this epoch
	held        batch.Offset // the end of what it holds in memory; at least end
	start       batch.Offset // its log start offset
	fetchedAt   time.Time
	caughtUp    time.Time     // when it was last caught up
	milestone   milestone     // see measureLag
	atEnd       bool          // it was at the log end when the leader last checked
	ineligible  bool          // its broker is fenced or shutting down, so it cannot join the ISR
	hasDeleted  bool          // it still has records that the leader deleted, and would expose them as leader
	full        bool          // it is out of disk space
	removal     RemovalReason // why the leader last proposed an ISR without it, in this partition epoch
}

// RemovalReason is why a leader proposes to remove a follower from the ISR.
type RemovalReason uint8

// The reasons for a removal.
const (
	NotRemoved RemovalReason = iota
	Lagging                  // it has been behind for longer than Core.Lag
	Exhausted                // its disk is full, or it is out of file descriptors
	Demoted                  // its broker is demoted
)

// checkLag starts the follower's lag clock when the leader first sees it behind the log end. Lag cannot be measured
// from its last fetch, because fetches omit idle partitions, nor from the append, because that event carries no time.
func (f *followerState) checkLag(end batch.Offset, now time.Time) {
	if f.atEnd || f.end >= end {
		f.caughtUp = now
	}
	f.atEnd = f.end >= end
}

// milestone is the leader's log end at some time.
type milestone struct {
	end batch.Offset
	at  time.Time
}

// measureLag counts a follower as caught up to the last milestone that it has flushed. Under steady load it is never at the
// log end. While commits do not wait for its flushes, it may not even reach the log end as of its previous fetch.
func (f *followerState) measureLag(now milestone) {
	if f.end < f.milestone.end {
		return
	}
	if f.milestone.at.After(f.caughtUp) {
		f.caughtUp = f.milestone.at
	}
	f.milestone = now
}

// fetchSilenceLimit is how long the high watermark waits for a follower outside the ISR that has stopped fetching.
const fetchSilenceLimit = 2 * time.Second

// proposalTimeout is how long the leader waits for the role that results from an ISR proposal before it proposes again.
const proposalTimeout = 3 * time.Second

// Event is an input to Core.Step.
type Event interface{ event() }

// RoleChanged applies a role from the metadata. The core ignores one that is older than the current role.
type RoleChanged struct {
	Role
	End, Flushed batch.Offset // the log end offset and the flushed end; used only when the leader epoch changes
	High         batch.Offset // the checkpointed high watermark; used only with the first role
	Now          time.Time
}

// Deposed reports that this broker has lost its leadership of Epoch, and does not know the new leader yet.
type Deposed struct{ Epoch batch.Epoch }

// TransferStarted reports that the controller may transfer leadership while the partition epoch is below Until. During
// that time the leader acknowledges only committed records (P5).
type TransferStarted struct{ Until int32 }

// TransferAborted reports that this broker remains the leader, as far as it knows.
type TransferAborted struct{}

// Appended reports that the log has grown to End. The new records are not flushed yet.
type Appended struct{ End batch.Offset }

// Flushed reports that the log is on disk up to End. It may arrive before the Appended of the same records.
type Flushed struct{ End batch.Offset }

// Held reports how far this replica holds the log in memory (engine.Log.HeldEnd).
type Held struct{ End batch.Offset }

// Fetched reports a follower's flushed end. It is valid only in the leader epoch in which the logs were compared. End
// may be above the leader's flushed end, and may arrive before the Appended of the same records.
type Fetched struct {
	Epoch       batch.Epoch
	Broker      int32
	BrokerEpoch int64
	End         batch.Offset
	Held        batch.Offset // the follower's receipt, or 0
	LeaderHeld  batch.Offset // as in Held, for the leader's own log
	Start       batch.Offset // the follower's log start offset
	HasDeleted  bool         // Start is below the leader's log start offset
	Full        bool         // the follower is out of disk space
	Eligible    EligibleFunc
	Now         time.Time
}

// EligibleFunc reports whether a broker may join the ISR: it is registered with that broker epoch, unfenced, and not in
// controlled shutdown.
type EligibleFunc func(broker int32, brokerEpoch int64) bool

// LeaderCommitted gives a follower its leader's high watermark and Core.Replicated.
type LeaderCommitted struct{ High, Replicated batch.Offset }

// Truncated reports that the log was truncated to End because it diverged from the leader's.
type Truncated struct{ End batch.Offset }

// Restarted reports that the log was emptied and now starts at At.
type Restarted struct{ At batch.Offset }

// Tick advances the core's clock.
type Tick struct {
	Now      time.Time
	Eligible EligibleFunc
}

// ProposalFailed reports that the controller rejected the ISR proposal or did not respond. In the second case it may
// still apply the proposal.
type ProposalFailed struct{}

// Failed reports a disk failure, after which nothing is flushed.
type Failed struct{}

func (RoleChanged) event()     {}
func (Deposed) event()         {}
func (TransferStarted) event() {}
func (TransferAborted) event() {}
func (Appended) event()        {}
func (Flushed) event()         {}
func (Held) event()            {}
func (Fetched) event()         {}
func (LeaderCommitted) event() {}
func (Truncated) event()       {}
func (Restarted) event()       {}
func (Tick) event()            {}
func (ProposalFailed) event()  {}
func (Failed) event()          {}

// Effects are the actions that the shell must take after a Step. An offset is NoOffset if it did not advance.
type Effects struct {
	Committed  batch.Offset // complete acks=all waiters and wake consumers up to here
	LocalAck   batch.Offset // complete acks=1 waiters up to here
	Flushed    batch.Offset // wake followers
	Resign     bool         // fail all waiters with ErrNotLeader, before any other effect
	Fail       bool         // fail all waiters with the disk error
	ProposeISR []int32      // propose this ISR to the controller, unless nil
}

// Step applies one event. It panics if the flushed end moves backwards, which is a bug in the shell or the engine.
func (c *Core) Step(e Event) Effects {
	fx := Effects{Committed: batch.NoOffset, LocalAck: batch.NoOffset, Flushed: batch.NoOffset}
	localAck := c.localAckEnd()

	switch e := e.(type) {
	case RoleChanged:
		if c.hasRole && !e.newer(&c.role) {
			return fx
		}
		fx.Resign = c.setRole(e)

	case Deposed:
		// The metadata may still name this broker as leader, so setRole must know not to lead in that epoch again.
		c.minLeaderEpoch = max(c.minLeaderEpoch, e.Epoch+1)
		if c.role.Leads() && c.role.Epoch < c.minLeaderEpoch {
			c.role.depose()
			c.followers = nil
			c.leaderHigh = 0
			fx.Resign = true
		}

	case TransferStarted:
		c.transferUntil = max(c.transferUntil, e.Until)
		c.transferEnd = c.flushed
		// A new partition epoch would cancel the transfer. Marking a proposal as in flight blocks the real ones.
		c.proposed, c.proposedAt = c.role.ISR, c.now

	case TransferAborted:
		c.proposed = nil
		fx.ProposeISR = c.maybeConfirmISR()

	case Appended:
		// Concurrent appends report in any order. An append commits nothing, so the step ends here.
		c.end = max(c.end, e.End)
		return fx

	case Flushed:
		if e.End < c.flushed {
			panic(fmt.Sprintf("partition: flushed end moved backwards from %d to %d", c.flushed, e.End))
		}
		if c.failed {
			// A flush that was in progress when the disk failed proves nothing (P3).
			return fx
		}
		c.flushed = e.End
		c.end = max(c.end, e.End)
		fx.Flushed = e.End

	case Held:
		c.held = max(c.held, e.End)

	case Fetched:
		if e.Epoch != c.role.Epoch {
			// The position is from another leader epoch, and the follower may have truncated or emptied its log since.
			return fx
		}
		c.recordFetch(e)
		fx.ProposeISR = c.maybeExpandISR(e.Broker, e.Eligible)
		// Producers wait for a follower with a full disk, so the leader does not leave its removal to the next Tick.
		if e.Full && fx.ProposeISR == nil {
			fx.ProposeISR = c.maybeShrinkISR(e.Now)
		}

	case LeaderCommitted:
		c.leaderHigh = max(c.leaderHigh, e.High)
		c.leaderReplicated = e.Replicated

	case Truncated:
		c.end, c.flushed, c.held = e.End, e.End, e.End
		c.high = min(c.high, e.End)
		return fx

	case Restarted:
		c.end, c.flushed, c.held, c.high = e.At, e.At, e.At, e.At
		c.leaderHigh = max(c.leaderHigh, e.At)
		c.start = min(c.start, e.At)
		return fx

	case Tick:
		c.now = e.Now
		for b, f := range c.followers {
			f.ineligible = f.end != batch.NoOffset && !e.Eligible(b, f.brokerEpoch)
		}
		fx.ProposeISR = c.maybeShrinkISR(e.Now)
		// A follower that has caught up no longer names the partition in its fetches, but may have become eligible since.
		if fx.ProposeISR == nil && len(c.role.ISR) < len(c.role.Replicas) {
			for _, b := range c.role.Replicas {
				if f := c.followers[b]; f != nil && f.end >= c.end && fx.ProposeISR == nil {
					fx.ProposeISR = c.maybeExpandISR(b, e.Eligible)
				}
			}
		}
		if fx.ProposeISR == nil {
			fx.ProposeISR = c.maybeConfirmISR()
		}

	case ProposalFailed:
		// The controller may still apply a failed change, so the leader confirms the current ISR at once. A
		// confirmation that fails is repeated only at the next Tick.
		changed := c.proposed != nil && !slices.Equal(c.proposed, c.role.ISR)
		c.proposed = nil
		if changed {
			fx.ProposeISR = c.maybeConfirmISR()
		}

	case Cluster:
		c.cluster = e

	case Failed:
		fx.Fail = !c.failed
		c.failed = true

	default:
		panic("partition: unknown event " + reflect.TypeOf(e).String()) // %T would move every event to the heap
	}

	// Any event that gets here may have advanced the high watermark.
	if high := c.committable(); high > c.high {
		c.high = high
		fx.Committed = high
	}

	// A step that resigns acknowledges nothing: another broker may have led since the waiters' records were appended.
	if now := c.localAckEnd(); now > localAck && !fx.Resign {
		fx.LocalAck = now
	}
	return fx
}

// setRole applies a role and reports whether it ends a leadership of this broker.
func (c *Core) setRole(e RoleChanged) (resigned bool) {
	led := c.hasRole && c.role.Leads()
	if e.Leads() && e.Epoch < c.minLeaderEpoch {
		e.depose()
	}
	if !c.hasRole {
		c.high = min(e.High, e.Flushed)
	}

	same := c.hasRole && e.Epoch == c.role.Epoch
	if !same || e.PartitionEpoch != c.role.PartitionEpoch {
		// A new partition epoch decides every earlier proposal: it is either in this role or will never be applied.
		c.maybeInISR = nil
		for _, f := range c.followers {
			f.removal = NotRemoved
		}
	}
	c.role = e.Role
	c.hasRole = true
	c.proposed = nil
	c.now = e.Now
	c.membership = c.membership.after(&c.role)
	// The new role may add a replica, which the leader's last value does not cover.
	c.leaderReplicated = 0

	// Within a leader epoch the offsets stay as they are. The leader does not resend its high watermark, and the log
	// may have been truncated since the shell read e.End.
	if same {
		// Forget the removed replicas, so that one that is assigned again starts with fresh state.
		maps.DeleteFunc(c.followers, func(b int32, _ *followerState) bool { return !slices.Contains(e.Replicas, b) })
		return false
	}

	// A new leader epoch begins. What this broker knew about the other replicas no longer holds.
	c.end = max(c.end, e.End)
	c.flushed = max(c.flushed, e.Flushed)
	c.followers = nil
	c.leaderHigh = 0
	if !e.Leads() {
		return led
	}

	c.start = c.end
	if len(e.Replicas) > 1 {
		c.followers = make(map[int32]*followerState, len(e.Replicas)-1)
		for _, b := range e.Replicas {
			c.follower(b, e.Now)
		}
	}
	// Even if this broker leads again, the waiters of its older epoch must fail: another broker may have led in
	// between.
	return led
}

// follower returns a follower's state, or nil if the broker is not a follower. New state counts as caught up at now.
func (c *Core) follower(broker int32, now time.Time) *followerState {
	f := c.followers[broker]
	if f == nil && broker != c.role.Self && slices.Contains(c.role.Replicas, broker) {
		f = &followerState{end: batch.NoOffset, fetchedAt: now, caughtUp: now}
		if c.followers == nil {
			c.followers = map[int32]*followerState{}
		}
		c.followers[broker] = f
	}
	return f
}

// recordFetch updates a follower's state.
func (c *Core) recordFetch(e Fetched) {
	c.now = e.Now
	f := c.follower(e.Broker, e.Now)
	if f == nil || !c.role.Leads() || e.BrokerEpoch < f.brokerEpoch {
		// This broker does not lead that follower, or the fetch is from before the follower's restart.
		return
	}
	if e.BrokerEpoch == f.brokerEpoch {
		// Fetches on two connections may be reordered, but a follower never truncates within a leader epoch what it has
		// acknowledged.
		e.End, e.Held = max(e.End, f.end), max(e.Held, f.held)
	}

	c.held = max(c.held, e.LeaderHeld)
	f.brokerEpoch = e.BrokerEpoch
	f.end = e.End
	f.held = max(e.Held, e.End)
	f.start = e.Start
	f.fetchedAt = e.Now
	f.ineligible = !e.Eligible(e.Broker, e.BrokerEpoch)
	f.hasDeleted = e.HasDeleted
	f.full = e.Full

	f.checkLag(c.end, e.Now)
	f.measureLag(milestone{c.end, e.Now})
}

// maybeExpandISR proposes to add a follower that has caught up. The follower must have reached the high watermark, and
// also the start of this epoch, because the records below that may have been acknowledged (KAFKA-7128).
func (c *Core) maybeExpandISR(broker int32, eligible EligibleFunc) []int32 {
	f := c.followers[broker]
	if f == nil || !c.role.Leads() || c.failed || c.proposed != nil || c.role.inSync(broker) ||
		f.end == batch.NoOffset || f.end < c.high || f.end < c.start || f.hasDeleted || f.full || !eligible(broker, f.brokerEpoch) {
		return nil
	}
	if c.spares(broker, c.role.ISR) {
		return nil
	}
	if len(c.role.ISR) < c.role.effectiveMinISR() && f.end < c.end && c.now.Sub(f.caughtUp) > c.Lag/2 {
		// Below min ISR the high watermark does not advance, so reaching it does not show that the follower keeps up
		// (KAFKA-19996).
		return nil
	}
	return c.propose(append(slices.Clone(c.role.ISR), broker), c.now)
}

// propose records that an ISR is proposed, and returns it. The controller may elect a new member before the leader
// hears the outcome, so the high watermark waits for the new members from now on.
func (c *Core) propose(isr []int32, now time.Time) []int32 {
	c.proposed, c.proposedAt = isr, now
	for _, b := range isr {
		if !c.role.inSync(b) && !slices.Contains(c.maybeInISR, b) {
			c.maybeInISR = append(c.maybeInISR, b)
		}
	}
	return isr
}

// maybeConfirmISR proposes the current ISR while the outcome of an earlier proposal or of a leadership transfer is
// unknown. The next partition epoch invalidates all earlier requests. Until it arrives, the high watermark waits for
// the replicas in maybeInISR.
func (c *Core) maybeConfirmISR() []int32 {
	// A confirmation advances the partition epoch by one, so it helps only if that ends the transfer. A permanent
	// transfer has a higher transferUntil, and is never confirmed.
	transferPending := c.role.PartitionEpoch+1 == c.transferUntil
	if c.proposed != nil || (len(c.maybeInISR) == 0 && !transferPending) || !c.role.Leads() || c.failed {
		return nil
	}
	return c.propose(slices.Clone(c.role.ISR), c.now)
}

// maybeShrinkISR proposes to remove lagging followers, and full and demoted ones as far as min ISR allows. It also
// expires a proposal that got no response.
func (c *Core) maybeShrinkISR(now time.Time) []int32 {
	if !c.hasRole || !c.role.Leads() || c.failed {
		return nil
	}
	for _, f := range c.followers {
		f.checkLag(c.end, now)
	}

	// Only one proposal is in flight at a time.
	if c.proposed != nil {
		if now.Sub(c.proposedAt) < proposalTimeout {
			return nil
		}
		c.proposed = nil
	}

	// A lagging follower leaves even if the ISR then falls below min ISR.
	lagging := func(b int32) bool {
		f := c.followers[b]
		if f == nil || f.end >= c.end || now.Sub(f.caughtUp) <= c.Lag {
			return false
		}
		f.removal = Lagging
		return true
	}
	keep := slices.DeleteFunc(slices.Clone(c.role.ISR), lagging)

	// A follower with a full disk leaves only while the ISR has members to spare.
	spare := len(keep) - c.role.effectiveMinISR()
	keep = slices.DeleteFunc(keep, func(b int32) bool {
		f := c.followers[b]
		if f == nil || !f.full || spare <= 0 {
			return false
		}
		spare--
		f.removal = Exhausted
		return true
	})

	keep = c.withoutDemoted(keep)
	if len(keep) == len(c.role.ISR) {
		return nil
	}
	return c.propose(keep, now)
}

// LowWatermark returns the lowest log start offset among the replicas that are alive or may become leader, given the
// leader's own. Records below it are deleted for good. It returns NoOffset if that is not known yet, or if the
// partition is below min ISR, where a former ISR member that still has the records may be elected.
func (c *Core) LowWatermark(start batch.Offset, eligible EligibleFunc) batch.Offset {
	if !c.role.Leads() || !c.role.HasMinISR() {
		return batch.NoOffset
	}
	low := start
	for b, f := range c.followers {
		electable := c.role.inSync(b) || slices.Contains(c.maybeInISR, b)
		switch {
		case electable && f.end == batch.NoOffset:
			// The follower has not reported its log start offset to this leader.
			return batch.NoOffset
		case electable || (f.end != batch.NoOffset && eligible(b, f.brokerEpoch)):
			low = min(low, f.start)
		}
	}
	return low
}

// AckStatus reports whether records that this broker appended in an epoch, up to end, may be acknowledged: committed if
// all is set (acks=all), otherwise flushed locally. lost means that the outcome can no longer be known, because another
// broker may have led since and written other records at those offsets.
func (c *Core) AckStatus(epoch batch.Epoch, end batch.Offset, all bool) (ready, lost bool) {
	switch {
	case epoch != c.role.Epoch || !c.role.Leads():
		return false, true
	case all:
		return end <= c.high, false
	default:
		return end <= c.localAckEnd(), false
	}
}

// localAckEnd returns the offset up to which acks=1 appends may be acknowledged. That is normally the flushed end.
// During a leadership transfer it is the high watermark, so that the next leader has every acknowledged record (P5).
func (c *Core) localAckEnd() batch.Offset {
	if c.noTransferPending() {
		return c.flushed
	}
	return c.high
}

// noTransferPending reports that no planned leadership transfer can still take effect.
func (c *Core) noTransferPending() bool { return c.role.PartitionEpoch >= c.transferUntil }

// CanAbandonAppends reports whether a transfer may go ahead before the appends in progress are committed. It may if the
// leader is demoted, and the ISR has every record that the leader has acknowledged (P5). The slow disk of a demoted
// leader might never finish those appends in time.
func (c *Core) CanAbandonAppends() bool {
	return c.role.Leads() && slices.Contains(c.cluster.Demoted, c.role.Self) && c.high >= c.transferEnd
}

// Role returns the current role.
func (c *Core) Role() Role { return c.role }

// HighWatermark returns the end of the committed records.
func (c *Core) HighWatermark() batch.Offset { return c.high }

// Settled reports whether the high watermark covers every record that was ever acknowledged. A new leader learns that
// only from its followers' fetches.
func (c *Core) Settled() bool { return c.hasRole && c.role.Leads() && c.high >= c.start }

// Readable reports whether a coordinator may replay the log. It may once the leader is Settled. Below min ISR the high
// watermark does not advance, so waiting would not tell which records were acknowledged. It is then enough that the
// leader has flushed all that it inherited.
func (c *Core) Readable() bool {
	return c.Settled() || (c.hasRole && c.role.Leads() && !c.role.HasMinISR() && c.flushed >= c.start)
}

// ReplayEnd is how far a coordinator reads its log: at least all that this leader inherited.
func (c *Core) ReplayEnd() batch.Offset { return max(c.high, c.start) }
