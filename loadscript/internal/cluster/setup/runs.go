package setup

import (
	"context"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
)

// otherRuns is this run's view of the run list. It tolerates a cluster that does not authorize the run list's use.
type otherRuns struct {
	runs      *rundiscovery.RunList
	dedicated bool // the cluster was started for this run, so there are no others
	denied    bool // the cluster refused a run list update
}

// update changes this run's run list entries. It stops trying after an authorization error.
func (n *otherRuns) update(ctx context.Context, change func(mine map[string]rundiscovery.Entry)) {
	if n.dedicated || n.denied {
		return
	}
	if err := n.runs.Update(ctx, change); err != nil && ctx.Err() == nil {
		n.denied = strings.Contains(err.Error(), "AUTHORIZATION")
	}
}

func (n *otherRuns) list(ctx context.Context) ([]rundiscovery.Peer, error) {
	if n.dedicated {
		return nil, nil
	}
	return n.runs.Others(ctx)
}
