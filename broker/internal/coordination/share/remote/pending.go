package remote

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

// PendingDeadLetters returns the share partitions of a group whose saved state has dead letters to write. It makes one
// attempt.
func (s *Store) PendingDeadLetters(ctx context.Context, id string) (all []state.Key, err error) {
	var keys rpc.ShareKeys
	if at := s.o.Locate(id); at.Local {
		keys = s.o.Local.pendingDeadLetters(id)
	} else {
		err = s.call(ctx, at.Leader, rpc.CallSharePending, rpc.ShareGroup{Group: []byte(id)}, &keys)
	}
	for _, k := range keys {
		all = append(all, keyOf(k))
	}
	return all, err
}

// pendingDeadLetters returns nothing unless this broker has loaded the group. The caller asks periodically.
func (s Server) pendingDeadLetters(id string) (keys rpc.ShareKeys) {
	c, err := s.Groups.TryGet(id)
	if err != nil {
		return nil
	}
	offsets, _ := c.Shares.Offsets(id)
	for _, o := range offsets {
		if o.Dead > 0 {
			keys = append(keys, fromKey(state.Key{Group: id, Topic: o.Topic, Partition: o.Partition}))
		}
	}
	return keys
}
