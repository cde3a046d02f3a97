package api

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

func heartbeat(r *request) (listen.Pending, error) {
	var req wire.HeartbeatRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if err := r.checkMembership(req.GroupID); err != nil {
		return r.respond(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	g, err := r.s.Groups.TryGet(req.GroupID)
	if errors.Is(err, coordinators.ErrNotCoordinator) { // __consumer_offsets may have to be created
		g, err = r.s.Groups.Get(r.ctx, req.GroupID)
	}
	if errors.Is(err, coordinators.ErrLoading) {
		err = nil // as in Kafka: Java clients do not expect this error here, and sessions restart after loading
	}
	if g == nil {
		return r.respond(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	who := group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)}
	reply := g.HeartbeatAsync(req.GroupID, who, group.Generation(req.GenerationID))
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		// the membership stays valid here unless another broker took over
		if err == nil && a.Err == nil && r.mayHaveMoved(ctx, req.GroupID) {
			a.Err = coordinators.ErrNotCoordinator
		}
		return &wire.HeartbeatResponse{ErrorCode: r.s.codeOf(a.Err)}, err
	}), nil
}
