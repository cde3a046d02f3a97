package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// deleteGroups deletes empty groups independently, and responds when all deletions are durable. A repeated group gets
// one result.
func deleteGroups(r *request) (listen.Pending, error) {
	var req wire.DeleteGroupsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.DeleteGroupsResponse)
	deleted := map[string]*partition.Future{}
	for _, id := range uniqueNames(req.GroupIDs) {
		f := partition.NewFuture()
		err := r.authorize(acl.Delete, acl.Group, id)
		var g *group.Coordinator
		if err == nil {
			g, err = awaitCoordinator(r, r.s.Groups, id)
		}
		if err == nil {
			err = g.Admin.Delete(id, f)
		}
		if err == nil {
			deleted[id] = f
			r.auditChange("group deleted", "group", auditGroup(id))
		}
		resp.Results = append(resp.Results, wire.DeleteGroupsResponseResult{GroupID: id, ErrorCode: r.s.groupCode(err),
			ErrorMessage: message(err)})
	}

	ready := func() bool {
		for _, f := range deleted {
			if !f.Ready() {
				return false
			}
		}
		return true
	}

	// If replication times out, only the deletions without a reported outcome get the timeout error.
	reported := map[string]bool{}
	return r.respondAfterReplication(ready, func(ctx context.Context) (wire.Message, error) {
		for i := range resp.Results {
			f := deleted[resp.Results[i].GroupID]
			if f == nil {
				continue
			}
			err := f.Wait(ctx)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = r.s.groupCode(err), message(err)
			reported[resp.Results[i].GroupID] = true
		}
		return resp, nil
	}, func(err error) wire.Message {
		for i := range resp.Results {
			if id := resp.Results[i].GroupID; deleted[id] != nil && !reported[id] {
				resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = r.s.groupCode(err), message(err)
			}
		}
		return resp
	}), nil
}

// uniqueNames removes duplicates, keeping the order.
func uniqueNames(names []string) []string {
	return distinct(names, func(name string) string { return name })
}
