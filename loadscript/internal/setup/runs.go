package setup

import (
	"context"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/registry"
)

// otherRuns is this run's view of the registry. It tolerates a cluster that does not authorize the registry's use.
type otherRuns struct {
	registry  *registry.Registry
	dedicated bool // the cluster was started for this run, so there are no others
	denied    bool // the cluster refused a registry update
}

// update changes this run's registry entries. It stops trying after an authorization error.
func (n *otherRuns) update(ctx context.Context, change func(mine map[string]registry.Entry)) {
	if n.dedicated || n.denied {
		return
	}
	if err := n.registry.Update(ctx, change); err != nil && ctx.Err() == nil {
		n.denied = strings.Contains(err.Error(), "AUTHORIZATION")
	}
}

func (n *otherRuns) list(ctx context.Context) ([]registry.Peer, error) {
	if n.dedicated {
		return nil, nil
	}
	return n.registry.Others(ctx)
}
