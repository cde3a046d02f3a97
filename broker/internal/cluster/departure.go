package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// departure has others do what this broker does: when it goes down, when its disk hangs, and when its copies are damaged.
type departure struct{ *presence }

// Leave has others lead what this broker leads, and returns when they do, or nobody else can, or ctx ends.
func (d *departure) Leave(ctx context.Context) error {
	if d.quorum.Load() == nil {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() { // ends with ctx
		defer close(watched)
		for ctx.Err() == nil {
			if d.othersAreGone(ctx) {
				cancel(errLast)
			}
			select {
			case <-time.After(retry):
			case <-ctx.Done():
			}
		}
	}()
	err := d.handOver(ctx)
	cancel(nil)
	<-watched
	if context.Cause(ctx) == errLast {
		return nil
	}
	return err
}

// errLast ends what a broker that goes down asks of others: all have gone before it.
var errLast = errors.New("no other broker runs")

func (d *departure) handOver(ctx context.Context) error {
	if err := d.resign(ctx); err != nil { // what is left moves all the same
		d.o.Logger.Info("some partitions change hands while they are written", "err", err)
	}
	d.leaving.Store(true)
	if err := d.sayGoodbye(ctx); err != nil {
		return err
	}
	err := d.o.Store.Until(ctx, func(i *meta.Image) bool { b := d.of(i); return b == nil || b.Leaving })
	return errors.Join(err, d.abdicate(ctx))
}

// sayGoodbye tells the controller. Where there is none any more, the others are going down too, and nobody could take over.
func (d *departure) sayGoodbye(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*d.o.Election)
	defer cancel()
	_, err := d.tell(ctx)
	return err
}

// othersAreGone says that nobody listens where any other broker did.
func (d *departure) othersAreGone(ctx context.Context) bool {
	for _, b := range d.others() {
		if _, err := d.greet(ctx, d.wires.address(MemberOf(b.Directory))); !errors.Is(err, peer.ErrGone) {
			return false
		}
	}
	return true
}

// abdicate hands the quorum over, if this broker leads it.
func (d *departure) abdicate(ctx context.Context) error {
	q := d.quorum.Load()
	if !q.State().Leads {
		return nil
	}
	all, err := q.Members(ctx)
	if err != nil {
		return err
	}
	var best quorum.Progress // of equals the first, whom Drop would take: were two to stand, none might win
	for _, p := range all {
		if p.Member != d.wires.self && !p.Learner && p.Active && (best.Member == 0 || p.Match > best.Match) {
			best = p
		}
	}
	if best.Member == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.o.Election)
	defer cancel()
	return q.Hand(ctx, best.Member)
}

// resignTime is how long a broker that goes down waits for replicas that lag. What they lack then is lost if this broker alone had acknowledged it before
// it began to go down.
const resignTime = 5 * time.Second

// resign has others lead what this broker leads, as far as their replicas can have everything soon. More may come to it meanwhile.
func (d *departure) resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resignTime)
	defer cancel()
	for ctx.Err() == nil {
		i := d.o.Store.Image()
		b, led, moved := d.of(i), d.led(i), false
		if b == nil || len(led) == 0 {
			return nil
		}
		for some := range slices.Chunk(led, handedAtOnce) {
			var ready []control.Term
			for n, ok := range d.o.Yielder.Yield(ctx, some) {
				if ok {
					ready = append(ready, some[n])
				}
			}
			var r rpc.MetadataIndex
			if len(ready) == 0 {
				continue
			}
			if err := d.ask(ctx, rpc.CallResign, rpc.Resignation{Node: d.o.Node, Epoch: b.Epoch, All: rpc.FromTerms(ready)}, &r); err != nil {
				d.o.Yielder.Resume(ready)
				return fmt.Errorf("hand partitions over: %w", err)
			}
			if err := d.o.Store.Await(ctx, r.Index); err != nil {
				return err
			}
			moved = true
		}
		if !moved { // perhaps this broker has yet to hear that it leads
			select {
			case <-time.After(retry):
			case <-ctx.Done():
			}
		}
	}
	return fmt.Errorf("hand partitions over: %w", context.Cause(ctx))
}

// led are the partitions that this broker leads, and another one could. It gives them up for good, and acknowledges nothing there alone any more: when it
// leaves, others lead whatever is left, ready or not. Those to which nobody can write are not among them: there is nothing to wait for.
func (d *departure) led(i *meta.Image) (all []control.Term) {
	for _, id := range slices.SortedFunc(i.ByID.Keys(), func(a, b meta.UUID) int { return slices.Compare(a[:], b[:]) }) {
		for p, r := range i.ByID.Get(id).Replicas {
			at := control.Partition{Topic: id, Index: int32(p)}
			if r.Leader == d.o.Node && slices.ContainsFunc(r.ISR, func(b int32) bool { return b != d.o.Node && !i.Registered[b].Fenced && !i.Registered[b].Leaving }) && d.o.Yielder.Takes(at) {
				all = append(all, control.Term{Partition: at, Epoch: r.Epoch, Until: math.MaxInt32})
			}
		}
	}
	return all
}

// Surrender has this broker not lead partitions any more, nor be in sync with them, as far as it can be spared: its copies are damaged. When it
// returns the metadata here says so.
func (d *departure) Surrender(ctx context.Context, all []control.Term) error {
	ctx, cancel := context.WithTimeout(ctx, resignTime)
	defer cancel()
	i := d.o.Store.Image()
	var led, some []control.Term
	for _, p := range all {
		switch {
		case !d.o.Rules.Spares(i, d.o.Node, p):
		case i.ByID.Get(p.Topic).Replicas[p.Index].Leader == d.o.Node:
			led = append(led, termOf(i, p.Partition))
		default:
			some = append(some, p)
		}
	}
	for n, ready := range d.o.Yielder.Yield(ctx, led) {
		if ready {
			some = append(some, led[n])
		}
	}
	defer d.o.Yielder.Resume(led) // where it leads still
	if len(some) == 0 {
		return nil
	}
	return d.giveUp(ctx, rpc.CallLeaveISR, rpc.Resignation{All: rpc.FromTerms(some)})
}

// Shut has this broker not lead partitions any more of which it cannot open its copies, also if nobody else can: clients that ask another broker would be
// sent here.
func (d *departure) Shut(ctx context.Context, all []control.Term) error {
	return d.giveUp(ctx, rpc.CallLeaveISR, rpc.Resignation{All: rpc.FromTerms(all), Shut: true})
}

// Resign has others go on without this broker where it can be spared, and else at least lead what it is to lead, if they can. Nothing needs to be drained: it
// has not begun.
func (d *departure) Resign(ctx context.Context, all []control.Term) error {
	if err := d.giveUp(ctx, rpc.CallLeaveISR, rpc.Resignation{All: rpc.FromTerms(all)}); err != nil {
		return err
	}
	return d.giveUp(ctx, rpc.CallResign, rpc.Resignation{All: rpc.FromTerms(all)}) // of what it was spared for the term is over
}

func (d *departure) giveUp(ctx context.Context, call int8, all rpc.Resignation) error {
	ctx, cancel := context.WithTimeout(ctx, resignTime)
	defer cancel()
	b := d.of(d.o.Store.Image())
	if b == nil {
		return nil
	}
	all.Node, all.Epoch = d.o.Node, b.Epoch
	var r rpc.MetadataIndex
	if err := d.ask(ctx, call, all, &r); err != nil {
		return fmt.Errorf("give partitions up: %w", err)
	}
	return d.o.Store.Await(ctx, r.Index)
}
