package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

// Handle handles a call that only the controller can. Errors: transport.RemoteError.
func (c *Controller) Handle(ctx context.Context, call int8, body []byte) ([]byte, error) {
	switch call {
	case rpc.CallRegister:
		return Decoded(body, func(b rpc.Broker) (rpc.Message, error) { return c.indexAfter(c.register(ctx, b.Meta())) })
	case rpc.CallState:
		return Decoded(body, func(s rpc.BrokerState) (rpc.Message, error) { return c.updateState(ctx, s) })
	case rpc.CallResign:
		return Decoded(body, func(r rpc.Resignation) (rpc.Message, error) {
			return c.resign(ctx, r, "broker %d gave up leadership", decisions.Policy.Resign)
		})
	case rpc.CallTransfer:
		return Decoded(body, func(t rpc.Transfer) (rpc.Message, error) {
			return c.resign(ctx, t.From, "replica on broker %d is corrupt or outvoted",
				func(r decisions.Policy, i *meta.Image, id int32, epoch int64, all []decisions.Leadership) ([]meta.Change, error) {
					return r.ResignTo(i, id, epoch, all, t.To)
				})
		})
	case rpc.CallLeaveISR:
		return Decoded(body, func(r rpc.Resignation) (rpc.Message, error) {
			if r.Shut {
				return c.resign(ctx, r, "replica on broker %d is offline", decisions.Policy.ReportOffline)
			}
			return c.resign(ctx, r, "broker %d left the ISR", decisions.Policy.LeaveISR)
		})
	case rpc.CallVerified:
		return Decoded(body, func(all rpc.Verifications) (rpc.Message, error) {
			c.addVerifications(all)
			return rpc.Empty{}, nil
		})
	case rpc.CallObject:
		return Decoded(body, func(all rpc.Objections) (rpc.Message, error) { return c.depose(ctx, all) })
	case rpc.CallAlterISR:
		return Decoded(body, func(a rpc.AlterISR) (rpc.Message, error) { return c.alterISR(ctx, a) })
	case rpc.CallCommitPointers:
		return Decoded(body, func(all rpc.PointerCommits) (rpc.Message, error) { return CommitPointers(ctx, c.o.Store, all) })
	case rpc.CallProducerIDs:
		first, end, err := c.o.Store.ProducerIDs(ctx)
		if errors.Is(err, quorum.ErrUnknown) || errors.Is(err, quorum.ErrClosed) { // losing a block is harmless, so retry
			err = meta.ErrNotController
		}
		if err == nil {
			// A leader protects a new producer's first batch only if its own metadata has the block.
			ctx, cancel := context.WithTimeout(ctx, producerIDsTimeout)
			defer cancel()
			c.Propagate(ctx)
		}
		return rpc.Encode(rpc.ProducerIDBlock{First: first, End: end}), remoteError(err)
	case rpc.CallLoginSecret:
		_, err := c.o.Store.Users().LoginSecret(ctx)
		return rpc.Encode(rpc.MetadataIndex{Index: c.o.Store.Image().Index()}), remoteError(err)
	case rpc.CallFirstUsers:
		return Decoded(body, func(users rpc.Credentials) (rpc.Message, error) {
			created, err := c.o.Store.Users().FirstUsers(ctx, users.Meta())
			return rpc.FirstUsersResult{Made: created, Index: c.o.Store.Image().Index()}, err
		})
	case rpc.CallForward:
		response, err := c.Serve(ctx, body)
		if err != nil {
			return nil, err
		}
		return rpc.EncodeForwardResult(c.o.Store.Image().Index(), response), nil
	case rpc.CallCreateTopic:
		return Decoded(body, func(spec rpc.TopicSpec) (rpc.Message, error) { return c.indexAfter(c.o.CreateTopic(ctx, spec)) })
	}
	return nil, transport.Reject(wire.CodeUnsupportedVersion, fmt.Errorf("unknown call %d: the calling broker is newer", call))
}

// Serve handles a client's request that another broker has forwarded. Any broker may call it. Errors: transport.RemoteError.
func (c *Controller) Serve(ctx context.Context, body []byte) ([]byte, error) {
	caller, request, err := rpc.DecodeForward(body)
	if err != nil {
		return nil, transport.Reject(wire.CodeInvalidRequest, err)
	}
	response, err := c.o.Serve(ctx, caller, request)
	return response, remoteError(err)
}

// Decoded calls a handler with the decoded request, and encodes its response. Errors: transport.RemoteError.
func Decoded[R rpc.Message](body []byte, handle func(R) (rpc.Message, error)) ([]byte, error) {
	var request R
	if err := rpc.Decode(body, any(&request).(rpc.Message)); err != nil {
		return nil, transport.Reject(wire.CodeInvalidRequest, err)
	}
	response, err := handle(request)
	if err != nil {
		return nil, remoteError(err)
	}
	return rpc.Encode(response), nil
}

var errorCodes = []struct {
	err  error
	code wire.ErrorCode
}{
	{meta.ErrNotController, wire.CodeNotController},
	{decisions.ErrDuplicateBroker, wire.CodeDuplicateBrokerRegistration},
	{decisions.ErrRegistration, wire.CodeInvalidRegistration},
	{decisions.ErrFeatures, wire.CodeUnsupportedVersion},
	{meta.ErrOldRelease, wire.CodeUnsupportedVersion},
	{decisions.ErrNotRegistered, wire.CodeBrokerIDNotRegistered},
	{meta.ErrCapacity, wire.CodePolicyViolation},
	{decisions.ErrFactor, wire.CodeInvalidReplicationFactor},
}

// remoteError converts an error for the calling broker. nil stays nil.
func remoteError(err error) error {
	if err == nil {
		return nil
	}
	for _, e := range errorCodes {
		if errors.Is(err, e.err) {
			return transport.Reject(e.code, err)
		}
	}
	return transport.Reject(wire.CodeUnknownServerError, err)
}

// indexAfter returns the response to a call whose change has been committed, or has failed with err.
func (c *Controller) indexAfter(err error) (rpc.Message, error) {
	return rpc.MetadataIndex{Index: c.o.Store.Image().Index()}, err
}

func (c *Controller) register(ctx context.Context, b meta.Broker) error {
	address := transport.TargetOf(&b).Address
	if old := transport.TargetOf(c.o.Store.Image().Registered[b.ID]).Address; old != "" && old != address {
		if g, err := c.peers.Greet(ctx, transport.Target{Address: old}); err == nil {
			if err := peers.CheckNotCopied(g, b.Directory, address); err != nil {
				return fmt.Errorf("%w: %w", decisions.ErrRegistration, err)
			}
		}
	}
	if err := c.fenceOutage(ctx); err != nil {
		return err
	}
	changed, err := c.decide(ctx, fmt.Sprintf("broker %d restarted", b.ID), func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
		return r.Register(i, b, c.sessions.isAlive(b.ID))
	})
	if err != nil {
		return err
	}
	c.Contact(peers.Contact{Broker: b.ID, IsAck: true})
	c.Wake() // to add it to the quorum
	if now := c.o.Store.Image().Registered[b.ID]; changed && now != nil {
		c.o.Logger.Info("registered broker", "broker", b.ID, "broker_epoch", now.Epoch, "address", address, "rack", b.Rack)
	}
	return nil
}

// updateState fences or unfences a broker at its own request. One that does not answer heartbeats, or is flapping, stays
// fenced and asks again.
func (c *Controller) updateState(ctx context.Context, s rpc.BrokerState) (rpc.BrokerStatus, error) {
	c.addReport(s)
	event, reason := "unfenced broker", "broker %d was unfenced"
	switch {
	case s.Leave:
		event, reason = "broker began a controlled shutdown", "controlled shutdown of broker %d"
	case !s.Ready:
		event, reason = "fenced broker: its disk is stalled", "disk of broker %d is stalled"
	}
	var survey decisions.Survey
	if b := c.o.Store.Image().Registered[s.Node]; b != nil && b.Fenced && s.Ready && !s.Leave {
		survey = c.surveyLeaderless(ctx, s.Node) // so that the broker has its partitions when it is ready
	}
	changed, err := c.decide(ctx, fmt.Sprintf(reason, s.Node), func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
		r.Survey = survey
		switch {
		case s.Leave:
			changes, _, err := r.Leave(i, s.Node, s.Epoch)
			return changes, err
		case !s.Ready:
			return r.Stall(i, s.Node, s.Epoch)
		case c.sessions.holds(r, i, s.Node, s.Epoch):
			return nil, nil
		}
		return r.Ready(i, s.Node, s.Epoch)
	})
	if changed {
		c.o.Logger.Info(event, "broker", s.Node, "broker_epoch", s.Epoch)
	}
	if err == nil {
		c.bypassCutLinks(ctx, s.Node, s.Unreachable)
	}
	b := c.o.Store.Image().Registered[s.Node]
	return rpc.BrokerStatus{Fenced: b != nil && b.Epoch == s.Epoch && b.Fenced}, err
}

func (c *Controller) alterISR(ctx context.Context, a rpc.AlterISR) (result rpc.AlterISRResult, err error) {
	_, err = c.decide(ctx, "the leader changed the ISR", func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
		changes, errs, err := r.Alter(i, a.Node, a.Epoch, a.Proposals())
		result.Refused = make([]bool, len(errs))
		for n, e := range errs {
			result.Refused[n] = e != nil
		}
		return changes, err
	})
	return result, err
}

// resignRule is one of the ways in which a broker gives up partitions.
type resignRule func(r decisions.Policy, i *meta.Image, broker int32, epoch int64, partitions []decisions.Leadership) ([]meta.Change, error)

func (c *Controller) resign(ctx context.Context, request rpc.Resignation, reason string, rule resignRule) (rpc.Message, error) {
	_, err := c.decide(ctx, fmt.Sprintf(reason, request.Node), func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
		return rule(r, i, request.Node, request.Epoch, request.All.Decisions())
	})
	return c.indexAfter(err)
}

// CommitPointers commits the pointers of tiered partitions. A standalone broker calls it directly. Errors: those of
// meta.Store.Decide.
func CommitPointers(ctx context.Context, s *meta.Store, all rpc.PointerCommits) (result rpc.PointerResults, err error) {
	result.Rejected = make([]string, len(all))
	err = s.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		changes, errs := decisions.CommitPointers(i, all.Decisions())
		for n, e := range errs {
			if e != nil {
				result.Rejected[n] = e.Error()
			}
		}
		return changes, nil
	})
	result.Index = s.Image().Index()
	return result, err
}
