package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var (
	errShareGroupsDisabled = fmt.Errorf("%w: share groups are disabled; once all brokers are upgraded, "+
		"run `streambus cluster features set share.version=2`", group.ErrUnsupportedVersion)
	errEmptyShareGroupID = fmt.Errorf("%w: GroupId must not be empty", group.ErrInvalidRequest)
)

// checkShareVersion fails unless the cluster has enabled share groups. Describing and deleting them needs no feature.
func (s *Server) checkShareVersion() error {
	if s.Store.Image().Level(meta.ShareVersion) < 1 {
		return errShareGroupsDisabled
	}
	return nil
}

// shareGroupHeartbeat is the only membership request of share groups (KIP-932).
func shareGroupHeartbeat(r *request) (listen.Pending, error) {
	var req wire.ShareGroupHeartbeatRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	response := func(a group.HeartbeatResult) wire.Message {
		return (*wire.ShareGroupHeartbeatResponse)(consumerHeartbeatResponse(r.s, a))
	}

	err := r.authorize(acl.Read, acl.Group, req.GroupID)
	for _, t := range req.SubscribedTopicNames {
		if err == nil {
			err = r.authorize(acl.Describe, acl.Topic, t)
		}
	}
	err = cmp.Or(err, r.s.checkShareVersion())
	if err == nil && req.GroupID == "" {
		err = errEmptyShareGroupID
	}

	var g *group.Coordinator
	if err == nil {
		g, err = r.s.Groups.Get(r.ctx, req.GroupID)
	}
	if err != nil {
		return r.respond(response(group.HeartbeatResult{Err: err})), nil
	}

	reply := g.Shares.Heartbeat(req.GroupID, share.Heartbeat{Member: req.MemberID, Epoch: req.MemberEpoch, Rack: req.RackID,
		Topics: req.SubscribedTopicNames, ClientID: r.client, ClientHost: r.clientHost(), Holder: r.holder})
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		a.Value.Err = a.Err
		if err == nil && a.Err == nil && r.mayHaveMoved(ctx, req.GroupID) {
			a.Value.Err = coordinators.ErrNotCoordinator
		}
		return response(a.Value), err
	}), nil
}

// shareCoordinator authorizes an operation on a share group and returns its coordinator.
func (r *request) shareCoordinator(o acl.Op, id string) (*group.Coordinator, error) {
	if err := cmp.Or(r.authorize(o, acl.Group, id), checkGroupID(id)); err != nil {
		return nil, err
	}
	return awaitCoordinator(r, r.s.Groups, id)
}
