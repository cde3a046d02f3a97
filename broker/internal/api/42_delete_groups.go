package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/wire"
)

// deleteGroups deletes groups without members, each by itself, and answers when the last is gone from the disk, too. A group that is named
// twice is answered once.
func deleteGroups(r *request) (listen.Pending, error) {
	var req wire.DeleteGroupsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.DeleteGroupsResponse)
	gone := map[string]*partition.Future{}
	for _, id := range once(req.GroupIDs) {
		f := partition.NewFuture()
		err := r.may(acl.Delete, acl.Group, id)
		var g *group.Coordinator
		if err == nil {
			g, err = oneOfMany(r, r.s.Groups, id)
		}
		if err == nil {
			err = g.Admin.Delete(r.ctx, id, f)
		}
		if err == nil {
			gone[id] = f
			r.changed("group deleted", "group", auditGroup(id))
		}
		resp.Results = append(resp.Results, wire.DeleteGroupsResponseResult{GroupID: id, ErrorCode: r.s.groupCode(err), ErrorMessage: message(err)})
	}
	ready := func() bool {
		for _, f := range gone {
			if !f.Ready() {
				return false
			}
		}
		return true
	}
	told := map[string]bool{}
	return r.written(ready, func(ctx context.Context) (wire.Message, error) {
		for i := range resp.Results {
			f := gone[resp.Results[i].GroupID]
			if f == nil {
				continue
			}
			err := f.Wait(ctx)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = r.s.groupCode(err), message(err)
			told[resp.Results[i].GroupID] = true
		}
		return resp, nil
	}, func(err error) wire.Message {
		for i := range resp.Results {
			if id := resp.Results[i].GroupID; gone[id] != nil && !told[id] {
				resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = r.s.groupCode(err), message(err)
			}
		}
		return resp
	}), nil
}

// once gives names without repetitions, in their order.
func once(names []string) []string {
	return distinct(names, func(name string) string { return name })
}
