package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/wire"
)

// presence is this broker as the controller knows it.
type presence struct {
	*peers
	life     meta.UUID
	joined   atomic.Bool // it has registered
	ready    atomic.Bool // it wants to be unfenced
	leaving  atomic.Bool
	hangs    atomic.Bool // the disk does (hang.go)
	replaced chan error  // gets why this broker is none of the cluster any more
}

// registerTimeout is how long one attempt to register may take.
const registerTimeout = 5 * time.Second

// register tells the controller of this broker, and waits until its own metadata knows.
func (me *presence) register(ctx context.Context) error {
	b := meta.Broker{
		ID: me.o.Node, Directory: me.o.Store.Member().Directory(), Life: me.life, Peers: me.o.Peers, Rack: me.o.Rack, Endpoints: me.o.Endpoints, Features: map[string]meta.Range{},
	}
	for _, f := range meta.Features {
		b.Features[f.Name] = meta.Range{Min: f.Min, Max: f.Max}
	}
	var other rival
	for {
		var r rpc.MetadataIndex
		try, cancel := context.WithTimeout(ctx, registerTimeout)
		err := me.ask(try, rpc.CallRegister, rpc.FromBroker(b), &r)
		late := try.Err() != nil && ctx.Err() == nil
		cancel()
		stays := other.stays(err, time.Now(), me.o.Session)
		if err != nil && late { // whoever was asked may be gone without a word
			continue
		}
		if refusedWith(err, wire.CodeDuplicateBrokerRegistration) && !stays {
			select {
			case <-time.After(retry):
				continue
			case <-ctx.Done():
			}
		}
		if err != nil {
			return fmt.Errorf("register with the cluster: %w", err)
		}
		if err := me.o.Store.Await(ctx, r.Index); err != nil {
			return err
		}
		if me.of(me.o.Store.Image()) != nil { // else that of an older life was still on its way, and has taken its place
			return nil
		}
	}
}

// of is this life of the broker, as the metadata has it; nil: it does not.
func (me *presence) of(i *meta.Image) *meta.Broker {
	if b := i.Registered[me.o.Node]; b != nil && b.Life == me.life {
		return b
	}
	return nil
}

// Ready says that this broker can lead from now on, and returns when it may.
func (me *presence) Ready(ctx context.Context) error {
	me.ready.Store(true)
	if _, err := me.tell(ctx); err != nil {
		return err
	}
	return me.o.Store.Until(ctx, func(i *meta.Image) bool { b := me.of(i); return b != nil && !b.Fenced })
}

// tell tells the controller how this broker is, and says whether it is fenced now, which its own metadata may not know for long if the disk hangs.
func (me *presence) tell(ctx context.Context) (fenced bool, err error) {
	b := me.of(me.o.Store.Image())
	if b == nil {
		return false, fmt.Errorf("%w: broker %d", control.ErrNotRegistered, me.o.Node)
	}
	var s rpc.BrokerStatus
	now := rpc.BrokerState{Node: me.o.Node, Epoch: b.Epoch, Ready: me.ready.Load() && !me.hangs.Load(), Leave: me.leaving.Load()}
	now.Exhausted = me.o.Exhausted()
	err = me.ask(ctx, rpc.CallState, now, &s)
	return s.Fenced, err
}

// ErrReplaced: another broker, with another data directory, has this one's id by now.
var ErrReplaced = errors.New("another broker has taken this one's place")

// Replaced gets ErrReplaced when this broker is none of the cluster any more, or quorum.ErrForgotten when it cannot be.
func (me *presence) Replaced() <-chan error { return me.replaced }

// end has the broker end. The first reason is told.
func (me *presence) end(why error) {
	select {
	case me.replaced <- why:
	default:
	}
}

// stay sees to it that this broker is not fenced for long: a controller that has not heard of it for a while takes it for dead. Somebody may even have
// started another one in its place.
func (me *presence) stay() {
	var other rival
	for {
		ctx, cancel := context.WithTimeout(me.ctx, me.o.Session)
		missed := me.o.Store.Until(ctx, func(i *meta.Image) bool {
			b := me.of(i)
			return me.ready.Load() && !me.leaving.Load() && !me.hangs.Load() && (b == nil || b.Fenced)
		}) == nil
		cancel()
		if me.ctx.Err() != nil {
			return
		}
		if !missed && !me.CutOff() {
			continue
		}
		err := me.comeBack()
		if other.stays(err, time.Now(), me.o.Session) {
			me.end(fmt.Errorf("%w: %w", ErrReplaced, err))
			return
		}
		if err != nil && missed && me.ctx.Err() == nil {
			me.o.Logger.Warn("this broker is fenced, and cannot tell the controller that it is there", "err", err)
		}
		select {
		case <-time.After(retry):
		case <-me.ctx.Done():
			return
		}
	}
}

// comeBack tells the controller that this broker is there, and registers it anew if it is not known any more.
func (me *presence) comeBack() error {
	ctx, cancel := context.WithTimeout(me.ctx, registerTimeout)
	defer cancel()
	if me.of(me.o.Store.Image()) != nil {
		fenced, err := me.tell(ctx)
		if fenced && me.CutOff() { // the metadata here does not say so, and clients would wait for answers that cannot come
			me.o.Yielder.Depose()
		}
		if !refusedWith(err, wire.CodeBrokerIDNotRegistered) {
			return err
		}
	}
	if err := me.register(ctx); err != nil {
		return err
	}
	_, err := me.tell(ctx)
	return err
}

// rival is another broker that has this one's id, as the controller says. It may be an older life of this one, which has ended with its disk and is
// not missed yet.
type rival struct{ since time.Time } // when the controller first said so; zero: it does not

// stays takes in what the controller says, and tells whether it has said for so long that there is another one that it must be alive. A new controller
// takes all for alive at first, so time without one does not count.
func (r *rival) stays(err error, now time.Time, session time.Duration) bool {
	if !refusedWith(err, wire.CodeDuplicateBrokerRegistration) {
		r.since = time.Time{}
	} else if r.since.IsZero() {
		r.since = now
	}
	return !r.since.IsZero() && now.Sub(r.since) > 2*session
}

func refusedWith(err error, code wire.ErrorCode) bool {
	refusal := new(peer.Refusal)
	return errors.As(err, &refusal) && refusal.Code == code
}
