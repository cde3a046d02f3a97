package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/wire"
)

// Answered says whether a call has an answer.
func Answered(call int8) bool { return call != rpc.CallRaft }

// Answer answers another broker. Errors: peer.Refusal, which the other one is told.
func (c *Cluster) Answer(ctx context.Context, r *wire.PeerRequest) ([]byte, error) {
	mine := c.o.Store.Image().ClusterID
	if theirs := meta.UUID(r.ClusterID); theirs != (meta.UUID{}) && mine != (meta.UUID{}) && theirs != mine {
		return nil, refuse(wire.CodeInconsistentClusterID, fmt.Errorf("this broker belongs to cluster %v, the other one to %v: each may have founded its own; start the one without data again with an empty data directory, and controller.quorum.bootstrap.servers naming the other", mine, theirs))
	}
	switch r.Call {
	case rpc.CallRaft:
		c.hear(r.Body)
		return nil, nil
	case rpc.CallGreet:
		var g rpc.Greeting
		if err := rpc.Decode(r.Body, &g); err != nil {
			return nil, refuse(wire.CodeInvalidRequest, err)
		}
		c.hearOf(g)
		return rpc.Encode(c.greeting()), nil
	case rpc.CallServe:
		return c.desk.serve(ctx, r.Body)
	case rpc.CallYield:
		return answerTo(r.Body, func(all rpc.Terms) (rpc.Message, error) {
			return rpc.YieldResult{Ready: c.o.Yielder.Yield(ctx, all.Control())}, nil
		})
	case rpc.CallResume:
		return answerTo(r.Body, func(all rpc.Terms) (rpc.Message, error) {
			c.o.Yielder.Resume(all.Control())
			return rpc.Empty{}, nil
		})
	case rpc.CallAwaitIndex:
		return answerTo(r.Body, func(to rpc.MetadataIndex) (rpc.Message, error) { return rpc.Empty{}, c.follow(ctx, to.Index) })
	}
	if c.quorum.Load() == nil || !c.o.Store.Decides() { // a Store that has no quorum yet would decide by itself
		return nil, refuse(wire.CodeNotController, meta.ErrNotController)
	}
	return c.desk.answer(ctx, r.Call, r.Body)
}

// hear takes a message of the quorum. Whoever answers the controller is alive. One that speaks and hears nothing is as good as gone: it does not learn what
// was decided, and its followers cannot reach it either.
func (c *Cluster) hear(body []byte) {
	from, to, address, message, ok := rpc.DecodeRaft(body)
	q := c.quorum.Load()
	if !ok || to != c.wires.self || q == nil {
		return
	}
	c.wires.note(from, address)
	c.spoke.Store(time.Now().UnixNano())
	if b, s := BrokerOf(c.o.Store.Image(), from), q.State(); b != nil {
		c.reign.overheard(b.ID, s.Leader == from)
		if s.Leads && quorum.Answers(message) {
			c.reign.heard(b.ID)
		}
	}
	q.Step(append([]byte(nil), message...)) // body is the connection's
}

// answerTo decodes a question, and encodes the answer.
func answerTo[Q rpc.Message](body []byte, f func(Q) (rpc.Message, error)) ([]byte, error) {
	var q Q
	if err := rpc.Decode(body, any(&q).(rpc.Message)); err != nil {
		return nil, refuse(wire.CodeInvalidRequest, err)
	}
	a, err := f(q)
	if err != nil {
		return nil, refusal(err)
	}
	return rpc.Encode(a), nil
}

// refusal is an error of the controller's as the asking broker hears of it; nil for nil.
func refusal(err error) error {
	for _, x := range []struct {
		err  error
		code wire.ErrorCode
	}{
		{meta.ErrNotController, wire.CodeNotController},
		{control.ErrTwice, wire.CodeDuplicateBrokerRegistration},
		{control.ErrRegistration, wire.CodeInvalidRegistration},
		{control.ErrFeatures, wire.CodeUnsupportedVersion},
		{control.ErrNotRegistered, wire.CodeBrokerIDNotRegistered},
		{control.ErrFactor, wire.CodeInvalidReplicationFactor},
	} {
		if errors.Is(err, x.err) {
			return refuse(x.code, err)
		}
	}
	if err == nil {
		return nil
	}
	return refuse(wire.CodeUnknownServerError, err)
}
