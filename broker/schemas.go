package broker

import (
	"context"
	"net/http"

	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// openSchemas opens the schema registry, which loads in the background.
func (b *Broker) openSchemas(ctx context.Context) (err error) {
	b.schemas, err = registry.Open(ctx, registry.Options{Topics: b.topics, Cluster: b.control.registryCluster(),
		Memory: b.memory.Heap, Audit: b.audit, Clock: b.engine.Clock(), Logger: b.o.Logger})
	return err
}

// registryPeers implements registry.Cluster.
type registryPeers struct {
	*peers.Peers
	*peers.Detector
}

// schemasFor returns the schema registry with the permissions of a client of the web listener.
func (b *Broker) schemasFor(r *http.Request) *registry.Session {
	id := identityOf(r.Context())
	u := registry.User{Groups: id.Groups, Host: id.Host, Request: r.Method + " " + r.URL.Path[:min(len(r.URL.Path), 256)],
		Actor: audit.Actor{Principal: id.Principal, Mechanism: id.Mechanism, Address: id.Host.String(), Listener: id.Listener,
			Client: r.UserAgent()}}
	if b.authorizer.Load() != nil {
		u.ACLs = b.authorizer.Load().Set()
	}
	return b.schemas.As(u)
}

func (b *Broker) schemaMetrics() metrics.Schemas { return metrics.Schemas(b.schemas.Stats()) }
