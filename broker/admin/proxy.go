package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/streambus/streambus/wire"
)

// localBroker is a placeholder address for the broker that Options.Dial connects to.
const localBroker = "at-hand.invalid:1"

// dialProxied connects to a broker through the one that Dial reaches. A broker too old to proxy handles the requests
// itself, and rejects most as misdirected.
func (o *Options) dialProxied(ctx context.Context, _, address string) (net.Conn, error) {
	c, err := o.Dial(ctx)
	if err != nil || address == localBroker {
		return c, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) }) // an error surfaces at the next read
	defer stop()
	ask := wire.AppendRequestFrame(nil, wire.RequestHeader{Key: wire.KeyAPIVersions, ClientID: wire.Through + address,
		HasClientID: true}, &wire.APIVersionsRequest{})
	if _, err = c.Write(ask); err == nil {
		_, err = wire.ReadFrame(c, 1<<20, nil)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("reach the broker at %s through %s: %w", address, o.Via, err), c.Close())
	}
	return c, nil
}
