package api

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// joinGroup adds a member to a classic-protocol group, or lets it rejoin. The response may wait for a whole rebalance.
func joinGroup(r *request) (listen.Pending, error) {
	var req wire.JoinGroupRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorize(acl.Read, acl.Group, req.GroupID); denied != nil {
		return r.respond(joinResponse(r.s, group.JoinResult{Err: denied, Generation: group.NoGeneration})), nil
	}
	if err := checkGroupID(req.GroupID); err != nil {
		return r.respond(joinResponse(r.s, group.JoinResult{Err: err, Generation: group.NoGeneration, Member: req.MemberID})), nil
	}

	// Version 0 has no rebalance timeout, so the session timeout serves as both.
	rebalance := req.RebalanceTimeoutMs
	if r.version < 1 || rebalance < 0 {
		rebalance = req.SessionTimeoutMs
	}
	j := group.Join{
		Identity:     group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)},
		ProtocolType: req.ProtocolType, Protocols: make([]group.Protocol, len(req.Protocols)),
		SessionTimeout: ms(req.SessionTimeoutMs), RebalanceTimeout: ms(rebalance),
		ClientHost: r.clientHost(), Holder: r.holder, RequireKnownID: r.version >= 4, CanSkip: r.version >= 9, Reason: deref(req.Reason),
	}

	// The group keeps the metadata after the request's buffer is released, so it needs a copy.
	for i, p := range req.Protocols {
		j.Protocols[i] = group.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)}
	}

	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return r.respond(joinResponse(r.s, group.JoinResult{Err: err, Generation: group.NoGeneration, Member: req.MemberID})), nil
	}
	reply := g.Join(req.GroupID, r.client, j)
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := awaitRebalance(ctx, r, req.GroupID, reply)
		if errors.Is(err, coordinators.ErrNotCoordinator) {
			a, err = group.JoinResult{Err: err, Generation: group.NoGeneration, Member: req.MemberID}, nil
		}
		return joinResponse(r.s, a), err
	}), nil
}

// checkMembership authorizes group membership and validates the group ID.
func (r *request) checkMembership(id string) error {
	if denied := r.authorize(acl.Read, acl.Group, id); denied != nil {
		return denied
	}
	return checkGroupID(id)
}

// checkGroupID rejects the empty ID for groups with members, as Kafka does.
func checkGroupID(id string) error {
	if id == "" {
		return group.ErrInvalidGroup
	}
	return nil
}

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

func joinResponse(s *Server, a group.JoinResult) *wire.JoinGroupResponse {
	resp := &wire.JoinGroupResponse{
		ErrorCode: s.codeOf(a.Err), GenerationID: int32(a.Generation), Leader: a.Leader, MemberID: a.Member, SkipAssignment: a.Skip,
		ProtocolType: orNil(a.ProtocolType), ProtocolName: orNil(a.Protocol), Members: []wire.JoinGroupResponseMember{},
	}
	for _, m := range a.Members {
		resp.Members = append(resp.Members,
			wire.JoinGroupResponseMember{MemberID: m.Member, GroupInstanceID: orNil(m.Instance), Metadata: m.Metadata})
	}
	return resp
}

// orNil maps the empty string to null.
func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
