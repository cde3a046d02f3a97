package topics

import (
	"context"
	"log/slog"
	"time"

	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Cluster connects a Manager to the controller and to replication.
type Cluster struct {
	Node          int32
	Lag           time.Duration                                    // see partition.Peers
	ProposeISR    func(p decisions.Proposal, failed func())        // sends an ISR proposal to the controller
	StartFetching func(p *partition.Partition, target FetchTarget) // starts replicating a partition, or switches its leader
	Create        func(ctx context.Context, s Spec) error          // forwards a topic creation to the controller
	Reported      func() decisions.Conditions                      // optional; the brokers' reports, while this broker is the controller
	// StopFetching stops replicating a partition, and returns when no more responses will be applied. It returns false
	// while the log is still being truncated, and calls free when that is done.
	StopFetching func(p *partition.Partition, free func()) (left bool)
	// Resign lets the other replicas continue without this broker where they can, for partitions that are not open here
	// yet.
	Resign     func(ctx context.Context, all []decisions.Leadership) error
	AskOffsets AskOffsets
}

// AskOffsets calls Catalog.LocalOffsets on another broker.
type AskOffsets func(ctx context.Context, broker int32, topic meta.UUID, n int32) (start, stable batch.Offset, err error)

// FetchTarget identifies a partition to replicate, and its leader.
type FetchTarget struct {
	decisions.Partition
	Leader int32
}

// OpenClustered is Open for a broker in a cluster. It opens the replicas that the metadata assigns to this broker, and
// follows the metadata until Close.
func OpenClustered(ctx context.Context, e *engine.Engine, s *meta.Store, live *config.Live, log *slog.Logger, m Cluster) (*Manager, error) {
	c := newCatalog(true)
	k := newManager(c, e, s, live, log)
	k.backend = &clusterBackend{catalog: c, store: s, live: live, notices: k.notices, reported: m.Reported}
	k.forward = m.Create
	k.Configs.askOffsets = m.AskOffsets
	k.reconciler = &reconciler{
		catalog: c, configs: k.Configs, replicas: &replicaManager{Cluster: m, catalog: c, engine: e, live: live,
			store: s, log: log, states: statelog.New(log), verdicts: reconcile.Verdicts{}},
		engine: e, store: s, live: live, log: log, wake: make(chan struct{}, 1),
	}

	k.reconciler.replicas.wakeReconciler = k.reconciler.trigger
	c.publish(view{})

	// Remove the replicas that were reassigned while this broker was down, before apply opens any log.
	hosted, err := s.Member().Hosted(ctx)
	if err != nil {
		return nil, err
	}
	if err := k.reconciler.replicas.removeReassigned(s.Image(), hosted); err != nil {
		return nil, err
	}
	if err := k.reconciler.apply(ctx, s.Image()); err != nil {
		return nil, err
	}

	reportOrphans(e, s.Image(), log)
	k.reconciler.start()
	return k, nil
}
