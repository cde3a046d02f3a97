package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

// HasResponse reports whether a call has a response.
func HasResponse(call int8) bool { return call != rpc.CallRaft }

// Handle handles another broker's call. Errors: transport.RemoteError, for that broker.
func (c *Cluster) Handle(ctx context.Context, r *wire.PeerRequest) ([]byte, error) {
	own, other := c.o.Store.Image().ClusterID, meta.UUID(r.ClusterID)
	if other != (meta.UUID{}) && own != (meta.UUID{}) && other != own {
		return nil, transport.Reject(wire.CodeInconsistentClusterID, fmt.Errorf("this broker belongs to cluster %v and the caller to %v: "+
			"each may have bootstrapped its own. Restart the one without data with an empty data directory, and with the "+
			"other in controller.quorum.bootstrap.servers", own, other))
	}
	switch r.Call {
	case rpc.CallRaft:
		if contact, ok := c.Peers.ReceiveRaft(r.Body); ok {
			c.Controller.Contact(contact)
		}
		return nil, nil
	case rpc.CallGreet:
		return controller.Decoded(r.Body, func(g rpc.Greeting) (rpc.Message, error) {
			c.Peers.Learn(g)
			c.Lifecycle.Heard(g)
			return c.Peers.Greeting(), nil
		})
	case rpc.CallServe:
		return c.Controller.Serve(ctx, r.Body)
	case rpc.CallShareOpen, rpc.CallShareSave, rpc.CallSharePending, rpc.CallShareProbe:
		return c.o.Shares(ctx, r.Call, r.Body)
	case rpc.CallObserve:
		if c.o.Observe != nil {
			return c.o.Observe(ctx, r.Body)
		}
	case rpc.CallSuspectObjects, rpc.CallLocalOffsets:
		if c.o.Tier != nil {
			return c.o.Tier(r.Call, r.Body)
		}
	case rpc.CallYield:
		return controller.Decoded(r.Body, func(terms rpc.Leaderships) (rpc.Message, error) {
			return rpc.YieldResult{Ready: c.o.Partitions.PrepareTransfer(ctx, terms.Decisions())}, nil
		})
	case rpc.CallSurvey:
		return controller.Decoded(r.Body, func(s rpc.Survey) (rpc.Message, error) { return c.logs(ctx, s), nil })
	case rpc.CallResume:
		return controller.Decoded(r.Body, func(terms rpc.Leaderships) (rpc.Message, error) {
			c.o.Partitions.AbortTransfer(terms.Decisions())
			return rpc.Empty{}, nil
		})
	case rpc.CallSchemaFetch, rpc.CallSchemaWrite:
		return c.o.Schemas(ctx, r.Call, r.Body)
	case rpc.CallFetchRange, rpc.CallInspectReplica:
		if c.o.Repair != nil {
			return c.o.Repair(ctx, r.Call, r.Body)
		}
	case rpc.CallDigest, rpc.CallDifference, rpc.CallConfirmReplacement, rpc.CallMembership:
		if c.o.Verify != nil {
			return c.o.Verify(ctx, r.Call, r.Body)
		}
	case rpc.CallDisk:
		if c.o.Disk != nil {
			return controller.Decoded(r.Body, func(q rpc.DiskQuery) (rpc.Message, error) { return c.o.Disk(q), nil })
		}
	case rpc.CallHandover:
		return controller.Decoded(r.Body, func(h rpc.Handover) (rpc.Message, error) { return c.Controller.Handover(h), nil })
	case rpc.CallAwaitIndex:
		return controller.Decoded(r.Body, func(to rpc.MetadataIndex) (rpc.Message, error) {
			return rpc.Empty{}, c.awaitIndex(ctx, to.Index)
		})
	}
	if c.Peers.Quorum() == nil || !c.o.Store.IsController() { // a Store without a quorum would decide alone
		return nil, transport.Reject(wire.CodeNotController, meta.ErrNotController)
	}
	return c.Controller.Handle(ctx, r.Call, r.Body)
}

// surveyTimeout is how long a broker waits for its replicas to take their roles, before it describes the others.
const surveyTimeout = 200 * time.Millisecond

// logs describes this broker's replicas for an election.
func (c *Cluster) logs(ctx context.Context, s rpc.Survey) rpc.Logs {
	if c.o.Logs == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	_ = c.awaitIndex(ctx, s.Index) // the controller asks again
	all := s.All.Decisions()
	return rpc.FromLogs(all, c.o.Logs(all))
}

// awaitIndex returns when this broker acts on a metadata entry. Errors: the context's.
func (c *Cluster) awaitIndex(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 2*controller.PropagateTimeout) // the controller has given up by then
	defer cancel()
	if err := c.o.Store.Await(ctx, index); err != nil || c.o.Await == nil {
		return err
	}
	return c.o.Await(ctx, index)
}
