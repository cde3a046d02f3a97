package api

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// leaveGroup removes members. Up to version 2 there is one, and its error is the response's.
func leaveGroup(r *request) (listen.Pending, error) {
	var req wire.LeaveGroupRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if err := r.checkMembership(req.GroupID); err != nil {
		return r.respond(&wire.LeaveGroupResponse{ErrorCode: r.s.codeOf(err)}), nil
	}

	if r.version <= 2 {
		req.Members = []wire.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	who := make([]group.Identity, len(req.Members))
	reasons := make([]string, len(req.Members))
	for i, m := range req.Members {
		who[i] = group.Identity{Member: m.MemberID, Instance: deref(m.GroupInstanceID)}
		reasons[i] = deref(m.Reason)
	}

	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return r.respond(&wire.LeaveGroupResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	reply := g.LeaveAsync(req.GroupID, who, reasons...)
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		if err != nil {
			return nil, err
		}
		// An administrator removes static members by their instance IDs alone.
		if len(a.Errs) == 1 && a.Errs[0] == nil && who[0].Member != "" {
			r.session.leftGroup(req.GroupID)
		}
		return leaveResponse(r, req.Members, a.Errs), nil
	}), nil
}

func leaveResponse(r *request, members []wire.LeaveGroupRequestMember, errs []error) *wire.LeaveGroupResponse {
	resp := &wire.LeaveGroupResponse{Members: make([]wire.LeaveGroupResponseMember, len(members))}
	for i, err := range errs {
		m := members[i]
		// An unavailable coordinator fails all members alike, so that error is also the response's.
		if r.version <= 2 || errors.Is(err, group.ErrNotAvailable) {
			resp.ErrorCode = r.s.codeOf(err)
		}
		resp.Members[i] = wire.LeaveGroupResponseMember{MemberID: m.MemberID, GroupInstanceID: m.GroupInstanceID,
			ErrorCode: r.s.codeOf(err)}
	}
	return resp
}
