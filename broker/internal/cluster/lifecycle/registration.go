package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// registerTimeout bounds one attempt to register.
const registerTimeout = 5 * time.Second

// ErrReplaced means that a broker with another data directory has registered this broker's ID.
var ErrReplaced = errors.New("another broker has replaced this one")

// Register registers this incarnation with the controller, and waits until the local metadata has it. The broker stays
// fenced until Ready.
func (l *Lifecycle) Register(ctx context.Context) error {
	b := meta.Broker{
		ID: l.peers.Node, Directory: l.o.Store.Member().Directory(), Incarnation: l.peers.Incarnation,
		PeerListener: l.o.Listener, Rack: l.o.Rack, Endpoints: l.o.Endpoints, Features: meta.SupportedFeatures(),
	}
	if l.o.LossyStart {
		b.Features[meta.LossyStart] = meta.Range{Max: 1}
	}
	if l.o.Cordoned {
		b.Features[meta.CordonedByConfig] = meta.Range{Max: 1}
	}
	b.SetCapacity(l.o.Capacity)
	var duplicate duplicateID
	for {
		var r rpc.MetadataIndex
		attempt, cancel := context.WithTimeout(ctx, registerTimeout)
		err := l.peers.CallController(attempt, rpc.CallRegister, rpc.FromBroker(b), &r)
		timedOut := attempt.Err() != nil && ctx.Err() == nil
		cancel()
		persists := duplicate.persists(err, time.Now(), l.o.Session)
		if err != nil && timedOut { // that controller may have vanished
			continue
		}
		if transport.HasCode(err, wire.CodeDuplicateBrokerRegistration) && !persists && sleep.For(ctx, peers.RetryBackoff) == nil {
			continue
		}
		if err != nil {
			return fmt.Errorf("register with the cluster: %w", err)
		}
		if err := l.o.Store.Await(ctx, r.Index); err != nil {
			return err
		}
		if l.self(l.o.Store.Image()) != nil { // else a delayed registration of an older incarnation has replaced it
			l.registered.Store(true)
			return nil
		}
	}
}

// self returns the registration of this incarnation, or nil.
func (l *Lifecycle) self(i *meta.Image) *meta.Broker {
	if b := i.Registered[l.peers.Node]; b != nil && b.Incarnation == l.peers.Incarnation {
		return b
	}
	return nil
}

// Ready asks the controller to unfence this broker, and returns when it has.
func (l *Lifecycle) Ready(ctx context.Context) error {
	l.ready.Store(true)
	if _, err := l.Report(ctx); err != nil {
		return err
	}
	return l.o.Store.Until(ctx, func(i *meta.Image) bool { b := l.self(i); return b != nil && !b.Fenced })
}

// Report sends this broker's state to the controller, and returns whether it is fenced. The local metadata may learn
// that much later if the disk is stalled.
func (l *Lifecycle) Report(ctx context.Context) (fenced bool, err error) { return l.report(ctx, nil) }

func (l *Lifecycle) report(ctx context.Context, flushes *rpc.Flushes) (fenced bool, err error) {
	b := l.self(l.o.Store.Image())
	if b == nil {
		return false, fmt.Errorf("%w: broker %d", decisions.ErrNotRegistered, l.peers.Node)
	}
	state := rpc.BrokerState{Node: b.ID, Epoch: b.Epoch, Ready: l.ready.Load() && !l.diskStalled.Load(), Leave: l.leaving.Load()}
	state.Flushes = flushes
	l.o.Health().addTo(&state)
	if ids := l.unreachable.Load(); ids != nil {
		state.Unreachable = *ids
	}
	var status rpc.BrokerStatus
	err = l.peers.CallController(ctx, rpc.CallState, state, &status)
	return status.Fenced, err
}

// Evicted delivers why this broker is no longer a member and must stop: ErrReplaced, ErrOtherCluster,
// meta.ErrOldRelease, quorum.ErrLostEntries or quorum.ErrDiverged.
func (l *Lifecycle) Evicted() <-chan error { return l.evicted }

// Evict reports that this broker must stop. Only the first reason is delivered.
func (l *Lifecycle) Evict(reason error) {
	select {
	case l.evicted <- reason:
	default:
	}
}

// stayUnfenced asks the controller to unfence this broker whenever its session has expired. Meanwhile an operator may
// even have replaced it.
func (l *Lifecycle) stayUnfenced(ctx context.Context) {
	var duplicate duplicateID
	for {
		wait, cancel := context.WithTimeout(ctx, l.o.Session)
		fenced := l.o.Store.Until(wait, func(i *meta.Image) bool {
			b := l.self(i)
			return l.ready.Load() && !l.leaving.Load() && !l.diskStalled.Load() && (b == nil || b.Fenced)
		}) == nil
		cancel()
		if ctx.Err() != nil {
			return
		}
		if !l.registered.Load() || !fenced && !l.peers.CutOff() {
			continue
		}
		err := l.rejoin(ctx)
		if duplicate.persists(err, time.Now(), l.o.Session) {
			l.Evict(fmt.Errorf("%w: %w", ErrReplaced, err))
			return
		}
		if err != nil && fenced && ctx.Err() == nil {
			l.o.Logger.Warn("this broker is fenced and cannot reach the controller", "err", err)
		}
		_ = sleep.For(ctx, peers.RetryBackoff)
	}
}

// rejoin reports to the controller, and registers again if the controller no longer knows this incarnation.
func (l *Lifecycle) rejoin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	if l.self(l.o.Store.Image()) != nil {
		fenced, err := l.Report(ctx)
		if fenced && l.peers.CutOff() { // the local metadata will not learn it, and clients would wait in vain
			l.o.Partitions.Depose()
		}
		if !transport.HasCode(err, wire.CodeBrokerIDNotRegistered) {
			return err
		}
	}
	if err := l.Register(ctx); err != nil {
		return err
	}
	_, err := l.Report(ctx)
	return err
}

// duplicateID tracks the controller's claim that a live broker has this broker's ID. That may be this broker's previous
// incarnation, which lost its disk and whose session has not expired yet.
type duplicateID struct{ since time.Time } // zero while there is no such claim

// persists takes the result of a registration, and reports whether the claim has lasted so long that the other broker
// must be alive. A new controller first assumes that all brokers are, so any other result restarts the clock.
func (d *duplicateID) persists(err error, now time.Time, session time.Duration) bool {
	if !transport.HasCode(err, wire.CodeDuplicateBrokerRegistration) {
		d.since = time.Time{}
	} else if d.since.IsZero() {
		d.since = now
	}
	return !d.since.IsZero() && now.Sub(d.since) > 2*session+decisions.ReconnectGrace
}
