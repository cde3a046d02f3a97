// Package metalog replaces, rebuilds and forces the metadata log of a data directory, and keeps what a broker needs for that.
package metalog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
)

// SetAside sets the closed metadata log aside, with the logs that cannot be identified without it.
func SetAside(e *engine.Engine, r *MemberRecord, log *slog.Logger) error {
	// A log's name does not identify its topic, so the logs of a topic that is newer than the record cannot be used.
	known := map[string]bool{}
	for name := range maps.Values(r.Topics) {
		known[name] = true
	}
	stale := slices.DeleteFunc(e.Names(), func(name string) bool {
		return name == Name || known[name[:max(strings.LastIndexByte(name, '-'), 0)]]
	})
	return setAside(e, log, append(stale, Name), "to replicate it again")
}

// MarkDiverged durably marks the partitions' logs, so that each starts over when it follows (reconcile.Diverged).
func MarkDiverged(e *engine.Engine) error {
	for _, name := range e.Names() {
		if name == Name {
			continue
		}
		if err := e.MarkDiverged(name); err != nil {
			return fmt.Errorf("replace the diverged metadata log: %w", err)
		}
	}
	return nil
}

// SetAsideUnassigned keeps the logs that the quorum's metadata does not assign to this broker. The reconciler would delete
// those of a missing topic, but the quorum may have lost their topic or assignment instead of removing it.
func SetAsideUnassigned(ctx context.Context, e *engine.Engine, store *meta.Store, node int32, log *slog.Logger) error {
	hosted, err := store.Member().Hosted(ctx)
	if err != nil {
		return err
	}
	i := store.Image()
	assigned := map[string]bool{Name: true}
	for id := range hosted.Keys() {
		if t := i.ByID.Get(id); t != nil {
			for n, at := range t.Replicas.All() {
				assigned[fmt.Sprintf("%s-%d", t.Name, n)] = slices.Contains(at.Brokers, node)
			}
		}
	}
	return setAside(e, log, slices.DeleteFunc(e.Names(), func(name string) bool { return assigned[name] }),
		"because the quorum's metadata does not assign it to this broker")
}

func setAside(e *engine.Engine, log *slog.Logger, logs []string, why string) error {
	if err := topics.SetAsideUnknown(e, logs, log, why); err != nil {
		return fmt.Errorf("replace the damaged metadata log: %w", err)
	}
	return nil
}

// LostMemberError returns the error for a corrupt metadata log that the broker cannot replace by itself.
func LostMemberError(dir string, err error) error {
	return fmt.Errorf("%w. If other brokers have the cluster's metadata, restart this one with an empty data directory: without "+
		"the file %q, it cannot tell which topics its logs belong to", LostError(dir, err), MemberFileName)
}
