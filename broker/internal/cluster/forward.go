package cluster

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/wire"
)

// Ask has another broker answer a client's request, which only that one can. It asks once: the client knows what may be done twice. Errors:
// control.ErrNotRegistered, those of the connection.
func (c *Cluster) Ask(ctx context.Context, id int32, who rpc.Caller, request []byte) ([]byte, error) {
	i := c.o.Store.Image()
	b := i.Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", control.ErrNotRegistered, id)
	}
	return c.calls.CallOnce(ctx, addressOf(b), &wire.PeerRequest{ClusterID: wire.UUID(i.ClusterID), Call: rpc.CallServe, Body: rpc.EncodeForward(who, request)})
}

// Forward has the controller answer a client's request. The answer comes when this broker's own metadata is as new as what was changed; if ctx ends before,
// with the context's error beside it. again says that another controller was lost before it answered, and may have done already what this one was asked
// for. Errors without an answer: meta.ErrNotController when there was no controller before ctx ended.
func (c *Cluster) Forward(ctx context.Context, who rpc.Caller, request []byte) (answer []byte, again bool, err error) {
	got, again, err := c.controller(ctx, rpc.CallForward, rpc.EncodeForward(who, request))
	if err != nil {
		return nil, again, err
	}
	index, answer, ok := rpc.DecodeForwardResult(got)
	if !ok {
		return nil, again, fmt.Errorf("%w: its answer has %d bytes", meta.ErrNotController, len(got))
	}
	return answer, again, c.o.Store.Await(ctx, index)
}
