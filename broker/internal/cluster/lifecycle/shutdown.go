package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// resignTimeout is how long a broker waits for lagging replicas when it gives up leadership and no partition moves. Records
// that they still lack then are lost if they were acknowledged with acks=1 before the shutdown began.
const resignTimeout = 5 * time.Second

// errLastBroker cancels a controlled shutdown when no broker is left to take over.
var errLastBroker = errors.New("no other broker is running")

// Shutdown moves this broker's leadership to other brokers. It returns when that is done, no other broker runs, or ctx
// ends. It calls progress whenever it leads fewer partitions than ever before, so that the caller can extend its timeout.
func (l *Lifecycle) Shutdown(ctx context.Context, progress func()) error {
	if l.peers.Quorum() == nil {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for !l.othersExited(ctx) {
			if sleep.For(ctx, peers.RetryBackoff) != nil {
				return
			}
		}
		cancel(errLastBroker)
	})
	err := l.shutdown(ctx, progress)
	cancel(nil)
	wg.Wait()
	if context.Cause(ctx) == errLastBroker {
		return nil
	}
	return err
}

func (l *Lifecycle) shutdown(ctx context.Context, progress func()) error {
	if err := l.TransferLeadership(ctx, progress); err != nil {
		l.o.Logger.Info("controlled shutdown: leadership transfer incomplete; the remaining partitions move without draining", "err", err)
	}
	l.leaving.Store(true)
	// If no controller emerges by then, the other brokers are stopping too.
	report, cancel := context.WithTimeout(ctx, 2*l.o.Election)
	defer cancel()
	if _, err := l.Report(report); err != nil {
		return err
	}
	err := l.o.Store.Until(ctx, func(i *meta.Image) bool { b := l.self(i); return b == nil || b.ShuttingDown })
	return errors.Join(err, l.transferQuorum(ctx))
}

func (l *Lifecycle) othersExited(ctx context.Context) bool {
	for _, b := range l.peers.Others() {
		if _, err := l.peers.Greet(ctx, l.peers.Target(transport.MemberOf(b.Directory))); !errors.Is(err, transport.ErrRefused) {
			return false
		}
	}
	return true
}

// transferQuorum hands the leadership of the quorum to another voter, if this broker has it.
func (l *Lifecycle) transferQuorum(ctx context.Context) error {
	q := l.peers.Quorum()
	if !q.State().Leads {
		return nil
	}
	members, err := q.Members(ctx)
	if err != nil {
		return err
	}
	var best quorum.Progress // the first among equals, as Quorum.Drop chooses: two candidates could split the vote
	i := l.o.Store.Image()
	demoted := func(p quorum.Progress) bool { b := transport.BrokerOf(i, p.Member); return b != nil && i.Demoted(b.ID) }
	for _, p := range members {
		better := best.Member == 0 || demoted(best) && !demoted(p) || demoted(best) == demoted(p) && p.Match > best.Match
		if p.Member != l.peers.Member && !p.Learner && p.Active && better {
			best = p
		}
	}
	if best.Member == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.o.Election)
	defer cancel()
	return q.TransferLeader(ctx, best.Member)
}

// TransferLeadership drains the partitions that this broker leads, including those that it gains meanwhile, and moves
// them to in-sync replicas. It is the first step of a shutdown, and cannot be undone. It gives up after resignTimeout
// without progress, as Shutdown defines it.
func (l *Lifecycle) TransferLeadership(ctx context.Context, progress func()) error {
	ctx, extend, cancel := WithIdleTimeout(ctx, resignTimeout)
	defer cancel()
	fewest := math.MaxInt
	for ctx.Err() == nil {
		i := l.o.Store.Image()
		led, moved := l.transferable(i), false
		if l.self(i) == nil || len(led) == 0 {
			return nil
		}
		left := len(led)
		for chunk := range slices.Chunk(led, decisions.MaxTransfers) {
			drained := l.drain(ctx, chunk)
			if len(drained) == 0 {
				continue
			}
			if err := l.resign(ctx, rpc.CallResign, rpc.Resignation{All: rpc.FromLeaderships(drained)}); err != nil {
				l.o.Partitions.AbortTransfer(drained)
				return err
			}
			moved, left = true, left-len(drained)
			if left < fewest { // partitions that keep coming back are no progress
				fewest = left
				extend()
				progress()
			}
		}
		if !moved { // the partitions may not have taken their roles yet
			_ = sleep.For(ctx, peers.RetryBackoff)
		}
	}
	return fmt.Errorf("transfer leadership: %w", context.Cause(ctx))
}

// WithIdleTimeout is context.WithTimeout, but each call of extend restarts the timeout.
func WithIdleTimeout(parent context.Context, timeout time.Duration) (ctx context.Context, extend, cancel func()) {
	ctx, end := context.WithCancelCause(parent)
	timer := time.AfterFunc(timeout, func() { end(context.DeadlineExceeded) })
	return ctx, func() { timer.Reset(timeout) }, func() { timer.Stop(); end(nil) }
}

// drain pauses appends to the partitions, and returns those whose ISR has caught up.
func (l *Lifecycle) drain(ctx context.Context, partitions []decisions.Leadership) (drained []decisions.Leadership) {
	for n, ok := range l.o.Partitions.PrepareTransfer(ctx, partitions) {
		if ok {
			drained = append(drained, partitions[n])
		}
	}
	return drained
}

// transferable returns the writable partitions that this broker leads and another could. Their terms never expire, so
// the broker acknowledges nothing unreplicated from now on: at the end of the shutdown they move, drained or not.
func (l *Lifecycle) transferable(i *meta.Image) (terms []decisions.Leadership) {
	canLead := func(id int32) bool {
		return id != l.peers.Node && !i.Registered[id].Fenced && !i.Registered[id].ShuttingDown
	}
	for _, id := range slices.SortedFunc(i.ByID.Keys(), func(a, b meta.UUID) int { return slices.Compare(a[:], b[:]) }) {
		for index, r := range i.ByID.Get(id).Replicas.All() {
			p := decisions.Partition{Topic: id, Index: int32(index)}
			if r.Leader == l.peers.Node && slices.ContainsFunc(r.ISR, canLead) && l.o.Partitions.Writable(p) {
				terms = append(terms, decisions.Leadership{Partition: p, Epoch: r.Epoch, Until: math.MaxInt32})
			}
		}
	}
	return terms
}

func (l *Lifecycle) resign(ctx context.Context, call int8, request rpc.Resignation) error {
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	b := l.self(l.o.Store.Image())
	if b == nil {
		return nil
	}
	request.Node, request.Epoch = b.ID, b.Epoch
	if err := l.peers.Change(ctx, call, request); err != nil {
		return fmt.Errorf("give up partitions: %w", err)
	}
	return nil
}
