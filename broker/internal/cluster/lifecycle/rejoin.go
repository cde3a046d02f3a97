package lifecycle

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// AwaitController returns when a broker says that it is the controller of a cluster. It asks at the addresses, and
// wherever those brokers believe the controller to be. It serves a member that cannot open its metadata, and therefore has
// no Lifecycle. Errors: the context's.
func AwaitController(ctx context.Context, d *transport.Dialer, cluster meta.UUID, addresses []string) error {
	pool := transport.Pool{Dialer: d}
	defer pool.Close()
	greet := func(address string) (g rpc.Greeting) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		body, err := pool.Call(ctx, transport.Target{Address: address}, &wire.PeerRequest{Call: rpc.CallGreet, Body: rpc.Encode(g)})
		if err != nil || rpc.Decode(body, &g) != nil || g.Cluster != cluster {
			return rpc.Greeting{}
		}
		return g
	}
	for {
		for _, address := range addresses {
			g := greet(address)
			if g.Leader != "" && g.Leader != g.Address {
				g = greet(g.Leader)
			}
			if g.Leader != "" && g.Leader == g.Address {
				return nil
			}
		}
		if sleep.For(ctx, bootstrapBackoff) != nil {
			return fmt.Errorf("wait for a controller to replace the damaged metadata log: %w", context.Cause(ctx))
		}
	}
}
