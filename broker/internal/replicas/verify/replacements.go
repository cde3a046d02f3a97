package verify

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
)

// replacement is a local replica in the ISR whose stale copy is kept until the leader confirms it (V7). The engine lists
// those copies durably, so a restarted broker asks again.
type replacement struct {
	replica *partition.Partition
	term    decisions.Leadership
	ticket  string // see Verifier.redeem
	backoff time.Duration
	retry   time.Time
}

// runReplacements has the replacements verified, and deletes their stale copies, until ctx ends.
func (v *Verifier) runReplacements(ctx context.Context) {
	var pending map[decisions.Partition]*replacement
	for signal(nil).wait(ctx, tickInterval) {
		before, unreachable := pending, map[int32]bool{}
		pending = map[decisions.Partition]*replacement{}
		for _, id := range v.o.Topics.Replacements() {
			p, at := v.confirmable(id)
			if p == nil {
				continue
			}
			r, term := before[id], decisions.Leadership{Partition: id, Epoch: at.Epoch}
			if r == nil || r.replica != p || r.term != term {
				r = &replacement{replica: p, term: term}
			}
			if pending[id] = r; !unreachable[at.Leader] && !time.Now().Before(r.retry) {
				unreachable[at.Leader] = v.pollLeader(ctx, at.Leader, r) != nil
			}
		}
	}
}

// confirmable returns a local replica if enough others are in sync with it to confirm it, or nil.
func (v *Verifier) confirmable(id decisions.Partition) (*partition.Partition, meta.Replicas) {
	t, p := v.local(id)
	if p == nil {
		return nil, meta.Replicas{}
	}
	at := t.Replicas[id.Index]
	if at.Leader == meta.NoBroker || !confirms(at, membersOf(v.o.Topics.Store().Image(), at).ids(), v.o.Node) {
		return nil, at
	}
	return p, at
}

// pollLeader asks for the comparison of a replacement, and acts on its result if it has one.
func (v *Verifier) pollLeader(ctx context.Context, leader int32, r *replacement) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request := rpc.Replacement{Topic: r.term.Topic, Index: r.term.Index, Epoch: r.term.Epoch, Broker: v.o.Node, Ticket: r.ticket}
	var answer rpc.Confirmation
	if leader == v.o.Node {
		answer = v.confirm(request)
	} else if err := v.call(ctx, leader, rpc.CallConfirmReplacement, request, &answer); err != nil {
		return err
	}
	r.ticket = answer.Ticket
	t, p := v.local(r.term.Partition)
	switch {
	case p != r.replica || !slices.Contains(p.Role().ISR, v.o.Node):
	case answer.Confirmed:
		engine.ReplicaOf(p.Log()).ConfirmVerified()
	case answer.Refusal != "":
		r.backoff = min(max(2*r.backoff, minBackoff), maxReplacementBackoff)
		r.ticket, r.retry = "", time.Now().Add(r.backoff)
		v.o.Logger.Warn("keeping the old copy of a replica until the new one is verified", "partition", nameOf(t.Topic, r.term.Index),
			"detail", answer.Refusal, "retry_in", r.backoff)
	}
	return nil
}

// confirm answers a replica of a partition that this broker leads. Like Verify, it starts a comparison and does not wait.
func (v *Verifier) confirm(r rpc.Replacement) (c rpc.Confirmation) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	var since time.Time
	c.Ticket, since = v.core.redeem(r.Ticket, now)
	switch t := v.core.tasks.get(decisions.Partition{Topic: r.Topic, Index: r.Index}); {
	case t == nil || t.at.Epoch != r.Epoch:
	case !t.answers(since):
		t.request(now, since)
		v.awaited.wake.send()
	case t.last.Confirms(t.at, r.Broker):
		c.Confirmed = true
	default:
		result, detail := t.last.Describe(t.at)
		c.Refusal = result + ": " + detail
	}
	return c
}
