package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/wire"
)

// desk answers as the controller.
type desk struct {
	*ground
	reign     *reign
	exhausted *exhaustion
}

// answer answers one call.
func (d *desk) answer(ctx context.Context, call int8, body []byte) ([]byte, error) {
	switch call {
	case rpc.CallRegister:
		return answerTo(body, func(b rpc.Broker) (rpc.Message, error) { return d.takeIn(ctx, b.Meta()) })
	case rpc.CallState:
		return answerTo(body, func(s rpc.BrokerState) (rpc.Message, error) { return d.takeState(ctx, s) })
	case rpc.CallResign:
		return answerTo(body, func(r rpc.Resignation) (rpc.Message, error) { return d.takeOver(ctx, r) })
	case rpc.CallLeaveISR:
		return answerTo(body, func(r rpc.Resignation) (rpc.Message, error) { return d.spare(ctx, r) })
	case rpc.CallAlterISR:
		return answerTo(body, func(a rpc.AlterISR) (rpc.Message, error) { return d.alter(ctx, a) })
	case rpc.CallProducerIDs:
		lo, hi, err := d.o.Store.ProducerIDs(ctx)
		if errors.Is(err, quorum.ErrUnknown) || errors.Is(err, quorum.ErrClosed) { // a block may be lost: the next one is as good
			err = meta.ErrNotController
		}
		return rpc.Encode(rpc.ProducerIDBlock{First: lo, End: hi}), refusal(err)
	case rpc.CallLoginSecret:
		_, err := d.o.Store.Users().LoginSecret(ctx)
		return rpc.Encode(rpc.MetadataIndex{Index: d.o.Store.Image().Index()}), refusal(err)
	case rpc.CallFirstUsers:
		return answerTo(body, func(all rpc.Credentials) (rpc.Message, error) {
			made, err := d.o.Store.Users().FirstUsers(ctx, all.Meta())
			return rpc.FirstUsersResult{Made: made, Index: d.o.Store.Image().Index()}, err
		})
	case rpc.CallForward:
		return d.serveFor(ctx, body)
	case rpc.CallCreateTopic:
		return answerTo(body, func(spec rpc.TopicSpec) (rpc.Message, error) {
			err := d.o.Create(ctx, spec)
			return rpc.MetadataIndex{Index: d.o.Store.Image().Index()}, err
		})
	}
	return nil, refuse(wire.CodeUnsupportedVersion, fmt.Errorf("call %d is not known: the other broker is newer", call))
}

// takeIn registers a broker.
func (d *desk) takeIn(ctx context.Context, b meta.Broker) (rpc.MetadataIndex, error) {
	if old := d.o.Store.Image().Registered[b.ID]; old != nil && addressOf(old) != addressOf(&b) {
		if g, err := d.reign.greet(ctx, addressOf(old)); err == nil {
			if err := copied(g, b.Directory, addressOf(&b)); err != nil {
				return rpc.MetadataIndex{}, fmt.Errorf("%w: %w", control.ErrRegistration, err)
			}
		}
	}
	err := d.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) { return d.o.Rules.Register(i, b, d.reign.isAlive(b.ID)) })
	if err != nil {
		return rpc.MetadataIndex{}, err
	}
	d.reign.heard(b.ID)
	d.reign.hurry() // it has to be told of the metadata
	d.o.Logger.Info("a broker has registered", "broker", b.ID, "address", addressOf(&b), "rack", b.Rack)
	return rpc.MetadataIndex{Index: d.o.Store.Image().Index()}, nil
}

// takeState lets a broker lead, or go. One that does not answer the controller stays as it is, and asks again: see hear.
func (d *desk) takeState(ctx context.Context, s rpc.BrokerState) (rpc.BrokerStatus, error) {
	if s.Exhausted {
		d.exhausted.report(s.Node)
	}
	answers := d.reign.isAlive(s.Node)
	err := d.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		if s.Leave {
			changes, _, err := d.o.Rules.Leave(i, s.Node, s.Epoch)
			return changes, err
		}
		if !s.Ready {
			return d.o.Rules.Stall(i, s.Node, s.Epoch)
		}
		changes, err := d.o.Rules.Ready(i, s.Node, s.Epoch)
		if !answers {
			changes = nil
		}
		return changes, err
	})
	b := d.o.Store.Image().Registered[s.Node]
	return rpc.BrokerStatus{Fenced: b != nil && b.Epoch == s.Epoch && b.Fenced}, err
}

// alter takes proposals of who is in sync.
func (d *desk) alter(ctx context.Context, a rpc.AlterISR) (out rpc.AlterISRResult, err error) {
	err = d.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		changes, errs, err := d.o.Rules.Alter(i, a.Node, a.Epoch, a.Proposals())
		out.Refused = make([]bool, len(errs))
		for n, e := range errs {
			out.Refused[n] = e != nil
		}
		return changes, err
	})
	return out, err
}

// takeOver has others lead what a broker hands over.
func (d *desk) takeOver(ctx context.Context, r rpc.Resignation) (rpc.MetadataIndex, error) {
	err := d.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		return d.o.Rules.Resign(i, r.Node, r.Epoch, r.All.Control())
	})
	return rpc.MetadataIndex{Index: d.o.Store.Image().Index()}, err
}

// spare takes a broker out that gives up its copies.
func (d *desk) spare(ctx context.Context, r rpc.Resignation) (rpc.MetadataIndex, error) {
	rule := d.o.Rules.Surrender
	if r.Shut {
		rule = d.o.Rules.Shut
	}
	err := d.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) { return rule(i, r.Node, r.Epoch, r.All.Control()) })
	return rpc.MetadataIndex{Index: d.o.Store.Image().Index()}, err
}

// serve answers a client's request that came to another broker.
func (d *desk) serve(ctx context.Context, body []byte) ([]byte, error) {
	who, request, err := rpc.DecodeForward(body)
	if err != nil {
		return nil, refuse(wire.CodeInvalidRequest, err)
	}
	answer, err := d.o.Serve(ctx, who, request)
	return answer, refusal(err)
}

// serveFor is serve as the controller: the answer says how new the metadata is that shows what was changed.
func (d *desk) serveFor(ctx context.Context, body []byte) ([]byte, error) {
	answer, err := d.serve(ctx, body)
	if err != nil {
		return nil, err
	}
	return rpc.EncodeForwardResult(d.o.Store.Image().Index(), answer), nil
}
