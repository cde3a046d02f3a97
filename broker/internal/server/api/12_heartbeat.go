package api

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// heartbeat keeps the session of a classic-protocol member alive.
func heartbeat(r *request) (listen.Pending, error) {
	var req wire.HeartbeatRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if err := r.checkMembership(req.GroupID); err != nil {
		return r.respond(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}

	// TryGet does not wait for a coordinator that is loading. Get is the fallback, because __consumer_offsets may have
	// to be created.
	g, err := r.s.Groups.TryGet(req.GroupID)
	if errors.Is(err, coordinators.ErrNotCoordinator) {
		g, err = r.s.Groups.Get(r.ctx, req.GroupID)
	}

	// While the coordinator loads, a heartbeat succeeds, as in Kafka. Java clients do not expect the loading error
	// here, and sessions restart after loading.
	if errors.Is(err, coordinators.ErrLoading) {
		err = nil
	}
	if g == nil {
		return r.respond(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}

	who := group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)}
	reply := g.HeartbeatAsync(req.GroupID, who, group.Generation(req.GenerationID))
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		// The membership stays valid here unless another broker may have become the coordinator.
		if err == nil && a.Err == nil && r.mayHaveMoved(ctx, req.GroupID) {
			a.Err = coordinators.ErrNotCoordinator
		}
		return &wire.HeartbeatResponse{ErrorCode: r.s.codeOf(a.Err)}, err
	}), nil
}
