package verify

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// A broker asks the leader about each of its pending copies until it has the evidence to delete or keep it (V7). The engine lists
// those copies durably, so a restarted broker asks again.

// proofLifetime is how long the comparison that has completed a reassignment also confirms the removed replicas' copies. A
// broker that is running asks within a second or two, so a move reads the log only once.
const proofLifetime = 15 * time.Second

// inquiry is the progress of one copy in one leader epoch.
type inquiry struct {
	leadership decisions.Leadership
	absent     bool   // see rpc.Replacement
	ticket     string // see Core.resolveTicket
	backoff    time.Duration
	retry      time.Time
}

// Inquiry is a request that is due.
type Inquiry struct {
	reconcile.PendingCopy
	Leader  int32
	Request rpc.Replacement
}

// Inquiries returns the requests about the local pending copies, which are ordered as topics.Manager.PendingCopies does.
func (c *Core) Inquiries(now time.Time, copies []reconcile.PendingCopy) (due []Inquiry) {
	before, seen := c.inquiries, map[decisions.Partition]bool{}
	c.inquiries = map[string]*inquiry{}
	for _, pending := range copies {
		at, ok := c.replicas(pending.Partition)
		// Only the oldest copy that a new replica replaces waits for that replica to take part in the comparison. If
		// the others waited too, they might take the disk space that it needs.
		absent := seen[pending.Partition] || !pending.Replaced || !slices.Contains(at.Brokers, c.node)
		seen[pending.Partition] = seen[pending.Partition] || pending.Replaced
		if !ok || at.Leader == meta.NoBroker || !confirms(at, membersOf(c.image, at).ids(), c.node, absent) {
			continue
		}

		x, leadership := before[pending.Dir], decisions.Leadership{Partition: pending.Partition, Epoch: at.Epoch}
		if x == nil || x.leadership != leadership || x.absent != absent {
			x = &inquiry{leadership: leadership, absent: absent}
		}
		c.inquiries[pending.Dir] = x
		if !now.Before(x.retry) {
			due = append(due, Inquiry{pending, at.Leader, rpc.Replacement{Topic: leadership.Topic, Index: leadership.Index, Epoch: leadership.Epoch,
				Broker: c.node, Ticket: x.ticket, Committed: rpc.Prefix(pending.Committed), Absent: absent}})
		}
	}
	return due
}

// Answered takes the leader's answer to an Inquiry. If a comparison has ended without evidence, refusal says why, and
// retry is the time until the next inquiry.
func (c *Core) Answered(now time.Time, asked Inquiry, a rpc.Confirmation) (e reconcile.Evidence, refusal string, retry time.Duration) {
	x := c.inquiries[asked.Dir]
	switch {
	case x == nil || x.leadership.Epoch != asked.Request.Epoch:
		return reconcile.NoEvidence, "", 0
	case a.Confirmed && a.Lacks:
		return reconcile.Missing, "", 0
	case a.Confirmed && a.LacksUnconfirmed:
		return reconcile.InDoubt, "", 0
	case a.Confirmed && (a.Holds || asked.Committed == engine.Prefix{}):
		return reconcile.Elsewhere, "", 0
	case a.Confirmed:
		a.Refusal = "the leader runs an older release, which cannot tell whether it has the copy's records"
	}
	x.ticket = a.Ticket
	if a.Refusal != "" {
		x.backoff = backoff.Next(x.backoff, minBackoff, maxInquiryBackoff)
		x.ticket, x.retry = "", now.Add(x.backoff)
	}
	return reconcile.NoEvidence, a.Refusal, x.backoff
}

// Witness is the local replica that answers an Inquiry. It is zero if there is none.
type Witness struct {
	Role    *partition.Role
	Log     partition.History
	Corrupt bool // it has known corruption, which may be newer than the last comparison
}

// canConfirm reports whether the replica may confirm anything in a leader epoch.
func (w Witness) canConfirm(epoch batch.Epoch) bool {
	return w.Role != nil && w.Role.Leads() && w.Role.Epoch == epoch && !w.Corrupt
}

// Confirm answers an Inquiry about a partition that this broker leads. It starts a comparison, and does not wait.
func (c *Core) Confirm(now time.Time, r rpc.Replacement, local Witness) (a rpc.Confirmation) {
	var since time.Time
	a.Ticket, since = c.resolveTicket(r.Ticket, now)
	p := decisions.Partition{Topic: r.Topic, Index: r.Index}
	at, _ := c.replicas(p)
	if !local.canConfirm(r.Epoch) || at.Leader != c.node || at.Epoch != r.Epoch {
		return a
	}

	// A partition with a single replica has no task yet.
	t := c.tasks.get(p)
	if t == nil {
		t = &task{partition: p}
		t.update(now, at, membersOf(c.image, at), false)
		c.tasks.put(p, t)
	}

	switch {
	case r.Absent && t.proof != nil && now.Sub(t.proved) < proofLifetime && slices.Contains(t.proof.at.Removing, r.Broker):
		// The comparison that has just completed this broker's removal counts, so the log is not read again.
	case !t.answers(since):
		// No comparison has run for this ticket yet. The broker asks again.
		t.request(now, since)
		return a
	case !t.last.Confirms(t.at, r.Broker, r.Absent):
		result, detail := t.last.Describe(t.at)
		a.Refusal = result + ": " + detail
		return a
	}

	// The replicas agree, so the leader's log stands for all of them.
	a.Confirmed = true
	switch committed := engine.Prefix(r.Committed); {
	case partition.HoldsAll(local.Log, committed):
		a.Holds = true
	case partition.Holds(local.Log, committed):
		a.LacksUnconfirmed = true
	default:
		a.Lacks = true
	}
	return a
}
