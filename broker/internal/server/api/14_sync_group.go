package api

import (
	"bytes"
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// syncGroup returns a member's assignment. The request of the group's leader carries the assignments of all members.
func syncGroup(r *request) (listen.Pending, error) {
	var req wire.SyncGroupRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	// From version 5, a member must name its protocol (KIP-559).
	if r.version >= 5 && (deref(req.ProtocolType) == "" || deref(req.ProtocolName) == "") {
		return r.respond(syncResponse(r.s, group.SyncResult{Err: group.ErrInconsistentProtocol})), nil
	}
	if err := r.checkMembership(req.GroupID); err != nil {
		return r.respond(syncResponse(r.s, group.SyncResult{Err: err})), nil
	}

	s := group.Sync{
		Identity:   group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)},
		Generation: group.Generation(req.GenerationID), ProtocolType: deref(req.ProtocolType), Protocol: deref(req.ProtocolName),
		Assignments: make(map[string][]byte, len(req.Assignments)),
	}
	// The group keeps the assignments after the request's buffer is released, so it needs copies.
	for _, a := range req.Assignments {
		s.Assignments[a.MemberID] = bytes.Clone(a.Assignment)
	}

	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return r.respond(syncResponse(r.s, group.SyncResult{Err: err})), nil
	}
	reply := g.Sync(req.GroupID, s)
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := awaitRebalance(ctx, r, req.GroupID, reply)
		if errors.Is(err, coordinators.ErrNotCoordinator) {
			a, err = group.SyncResult{Err: err}, nil
		}
		return syncResponse(r.s, a), err
	}), nil
}

func syncResponse(s *Server, a group.SyncResult) *wire.SyncGroupResponse {
	return &wire.SyncGroupResponse{
		ErrorCode: s.codeOf(a.Err), ProtocolType: orNil(a.ProtocolType), ProtocolName: orNil(a.Protocol), Assignment: a.Assignment,
	}
}
