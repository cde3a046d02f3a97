package api

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

func heartbeat(r *request) (listen.Pending, error) {
	var req wire.HeartbeatRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if err := r.mayJoin(req.GroupID); err != nil {
		return r.answer(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	g, err := r.s.Groups.TryGet(req.GroupID)
	if errors.Is(err, coordinators.ErrLoading) {
		err = nil // as in Kafka: Java's clients do not know that error here, and the sessions begin anew when it is loaded
	}
	if g == nil {
		return r.answer(&wire.HeartbeatResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	who := group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)}
	reply := g.HeartbeatAsync(req.GroupID, who, group.Generation(req.GenerationID))
	return r.later(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		if err == nil && a.Err == nil && r.strayed(ctx, req.GroupID) { // it is a member here all the same, if nobody has taken over
			a.Err = coordinators.ErrNotCoordinator
		}
		return &wire.HeartbeatResponse{ErrorCode: r.s.codeOf(a.Err)}, err
	}), nil
}
