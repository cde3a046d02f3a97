package broker

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/wire"
)

// newConsole returns what the broker records for the console, or nil if no console can show it. A member of a cluster
// records also without a web listener, since every broker's console shows the whole cluster.
func (b *Broker) newConsole() *api.Console {
	if _, on, _ := b.o.Config.Web(); !b.o.Config.Bool("console.enable") || !on && b.membership == nil {
		return nil
	}
	console := api.NewConsole()
	console.Decoder = func(ctx context.Context, who audit.Actor, id *api.Identity, acls *acl.Set) api.Decoder {
		return b.schemas.As(registry.User{Actor: who, Groups: id.Groups, Host: id.Host, ACLs: acls, Request: "search"}).Decoder(ctx)
	}
	b.audit.OnDenied(console.Denied)
	return console
}

// sampleHistory starts filling the console's history.
func (b *Broker) sampleHistory(handlers *api.Server) {
	if handlers.Console == nil {
		return
	}
	b.tasks.EveryWithContext(observe.Interval, handlers.SampleHistory)
}

// serveObserve handles another broker's query for its console, which shows the text of an error.
func (o *membership) serveObserve(ctx context.Context, body []byte) ([]byte, error) {
	local := o.local.Load()
	if local == nil {
		return nil, errStarting
	}
	report, err := local.handlers.Observed(ctx, body)
	if err != nil {
		return nil, transport.Reject(wire.CodeUnknownServerError, err)
	}
	return report, nil
}
