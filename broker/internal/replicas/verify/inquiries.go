package verify

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
)

// runInquiries asks the leaders about the pending copies, until ctx ends.
func (v *Verifier) runInquiries(ctx context.Context) {
	for signal(nil).wait(ctx, tickInterval) {
		var due []Inquiry
		copies, unreachable := v.o.Topics.PendingCopies(), map[int32]bool{}
		v.with(func(c *Core, now time.Time) { due = c.Inquiries(now, copies) })
		for _, x := range due {
			if !unreachable[x.Leader] {
				unreachable[x.Leader] = v.inquire(ctx, x) != nil
			}
		}
	}
}

// inquire asks the leader, and acts on its answer.
func (v *Verifier) inquire(ctx context.Context, x Inquiry) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var answer rpc.Confirmation
	if x.Leader == v.o.Node {
		answer = v.confirm(x.Request)
	} else if err := v.call(ctx, x.Leader, rpc.CallConfirmReplacement, x.Request, &answer); err != nil {
		return err
	}
	var evidence reconcile.Evidence
	var refusal string
	var retry time.Duration
	v.with(func(c *Core, now time.Time) { evidence, refusal, retry = c.Answered(now, x, answer) })
	if refusal != "" {
		v.o.Logger.Warn("keeping the old copy of a replica until the other replicas are verified", "partition", x.Log,
			"detail", refusal, "retry_in", retry)
	}
	v.o.Topics.ResolveCopy(x.Copy, evidence)
	return nil
}

// confirm is the shell around Core.Confirm.
func (v *Verifier) confirm(r rpc.Replacement) (answer rpc.Confirmation) {
	var local Witness
	if _, p := v.local(decisions.Partition{Topic: r.Topic, Index: r.Index}); p != nil {
		local = Witness{p.Role(), p.History(), len(p.Log().Corruptions()) > 0}
	}
	v.with(func(c *Core, now time.Time) { answer = c.Confirm(now, r, local) })
	if !answer.Confirmed {
		v.awaited.wake.send()
	}
	return answer
}
