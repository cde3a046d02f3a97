package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/wire"
)

// Server passes Opens and Saves to this broker's coordinators. It makes one attempt.
type Server struct {
	Groups coordinators.Lookup[*group.Coordinator]
	// Probe answers the coordinators for the partitions that this broker leads, with a Status for each Probe.
	Probe func(context.Context, []state.Probe) []state.Status
}

// Handle handles rpc.CallShareOpen, rpc.CallShareSave, rpc.CallSharePending and rpc.CallShareProbe. Errors:
// transport.RemoteError.
func (s Server) Handle(ctx context.Context, call int8, body []byte) ([]byte, error) {
	switch call {
	case rpc.CallShareProbe:
		return s.probe(ctx, body)
	case rpc.CallSharePending:
		var g rpc.ShareGroup
		if err := rpc.Decode(body, &g); err != nil {
			return nil, transport.Reject(wire.CodeInvalidRequest, err)
		}
		return rpc.Encode(s.pendingDeadLetters(string(g.Group))), nil
	case rpc.CallShareOpen:
		var o rpc.ShareOpen
		if err := rpc.Decode(body, &o); err != nil {
			return nil, transport.Reject(wire.CodeInvalidRequest, err)
		}
		opened, err := s.open(ctx, state.Open{Key: keyOf(o.Key), LeaderEpoch: o.LeaderEpoch, Start: o.Start})
		return rpc.Encode(rpc.ShareOpened{Result: resultOf(err), Token: uint64(opened.Token), State: rpc.ShareState(opened.State)}), nil
	}
	var request rpc.ShareSaves
	if err := rpc.Decode(body, &request); err != nil {
		return nil, transport.Reject(wire.CodeInvalidRequest, err)
	}
	all := make([]state.Save, len(request))
	for i, x := range request {
		all[i] = state.Save{Key: keyOf(x.Key), Token: state.Token(x.Token), Sequence: x.Sequence, State: state.State(x.State)}
	}
	results := make(rpc.ShareResults, len(all))
	for i, err := range s.save(ctx, all) {
		results[i] = resultOf(err)
	}
	return rpc.Encode(results), nil
}

func (s Server) open(ctx context.Context, o state.Open) (state.Opened, error) {
	c, err := s.Groups.Get(ctx, o.Group)
	if err != nil {
		return state.Opened{}, err
	}
	return await(ctx, c.Shares.Open(o))
}

// save writes each group's saves in one append, and starts all appends before it waits for any.
func (s Server) save(ctx context.Context, all []state.Save) []error {
	type batch struct {
		indexes []int
		saves   []state.Save
		reply   *group.Reply[group.Result[[]error]]
		err     error
	}
	byGroup := map[string]*batch{}
	for i, x := range all {
		b := byGroup[x.Group]
		if b == nil {
			b = new(batch)
			byGroup[x.Group] = b
		}
		b.indexes, b.saves = append(b.indexes, i), append(b.saves, x)
	}
	var unavailable error // all groups have the same coordinator, so one wait for it is enough
	for id, b := range byGroup {
		var c *group.Coordinator
		if unavailable == nil {
			c, unavailable = s.Groups.Get(ctx, id)
		}
		if b.err = unavailable; b.err == nil {
			b.reply = c.Shares.Save(id, b.saves)
		}
	}
	errs := make([]error, len(all))
	for _, b := range byGroup {
		var results []error
		if b.err == nil {
			results, b.err = await(ctx, b.reply)
		}
		if b.err != nil {
			results = slices.Repeat([]error{b.err}, len(b.saves))
		}
		for n, i := range b.indexes {
			errs[i] = results[n]
		}
	}
	return errs
}

// await waits for a coordinator's result. A missing group is missing state.
func await[T any](ctx context.Context, reply *group.Reply[group.Result[T]]) (T, error) {
	r, err := reply.Wait(ctx)
	switch {
	case err != nil:
		return r.Value, err
	case errors.Is(r.Err, group.ErrNotFound):
		return r.Value, fmt.Errorf("%w: %v", state.ErrNotFound, r.Err)
	}
	return r.Value, r.Err
}

func keyOf(k rpc.ShareKey) state.Key {
	return state.Key{Group: string(k.Group), Topic: k.Topic, Partition: k.Partition}
}

func fromKey(k state.Key) rpc.ShareKey {
	return rpc.ShareKey{Group: []byte(k.Group), Topic: k.Topic, Partition: k.Partition}
}

func resultOf(err error) string {
	switch {
	case err == nil:
		return rpc.ShareDone
	case errors.Is(err, state.ErrFenced):
		return rpc.ShareFenced
	case errors.Is(err, state.ErrNotFound):
		return rpc.ShareNotFound
	}
	return rpc.ShareUnavailable
}

func errorOf(result string) error {
	switch result {
	case rpc.ShareDone:
		return nil
	case rpc.ShareFenced:
		return state.ErrFenced
	case rpc.ShareNotFound:
		return state.ErrNotFound
	}
	return group.ErrNotAvailable
}
