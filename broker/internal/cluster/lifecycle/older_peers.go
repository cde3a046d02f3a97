package lifecycle

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// This file has the package's branches for brokers of older releases.

// resignIfRefused takes the result of a transfer. A controller that does not know that call chooses the successor itself.
func (l *Lifecycle) resignIfRefused(ctx context.Context, from rpc.Resignation, err error) error {
	if _, refused := errors.AsType[*transport.RemoteError](err); refused {
		return l.resign(ctx, rpc.CallResign, from)
	}
	return err
}
