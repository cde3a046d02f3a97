package topics

import (
	"context"
	"log/slog"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/statelog"
	"github.com/streambus/streambus/engine"
)

// Cluster connects a Registry to the controller and to replication.
type Member struct {
	Node    int32
	Lag     time.Duration                            // see partition.Peers
	Propose func(p control.Proposal, refused func()) // sends an ISR proposal to the controller
	Follow  func(p *partition.Partition, of Copied)  // starts replicating a partition, or switches its leader
	Create  func(ctx context.Context, s Spec) error  // forwards a topic creation to the controller
	// StopFetching stops replicating a partition, and returns when no more responses will be applied. It returns false
	// while the log is still being truncated, and calls free when that is done.
	Leave func(p *partition.Partition, free func()) (left bool)
	// LeaveISR gives up the leadership and ISR membership of partitions, provided that enough other replicas are in
	// sync.
	Surrender func(ctx context.Context, all []control.Term) error
	// ReportOffline gives up the leadership of replicas that cannot be opened, even if no other replica can lead.
	Shut func(ctx context.Context, all []control.Term) error
	// Resign lets the other replicas continue without this broker where they can, for partitions that are not open here
	// yet.
	Resign func(ctx context.Context, all []control.Term) error
}

// FetchTarget identifies a partition to replicate, and its leader.
type Copied struct {
	control.Partition
	Leader int32
	Anew   bool // discard the local log first
}

// OpenClustered is Open for a broker in a cluster. It opens the replicas that the metadata assigns to this broker, and
// follows the metadata until Close.
func OpenMember(ctx context.Context, e *engine.Engine, s *meta.Store, live *config.Live, log *slog.Logger, m Member) (*Keeper, error) {
	c := newCatalog(&progress{newer: make(chan struct{})})
	k := newKeeper(c, s, live, log)
	k.maker, k.elsewhere = &placement{catalog: c, store: s, live: live, notes: k.notes}, m.Create
	k.upkeep = &upkeep{
		catalog: c, configs: k.Configs, replicas: &replicas{Member: m, catalog: c, engine: e, live: live, store: s, log: log, states: statelog.New(log)},
		engine: e, store: s, live: live, log: log, wake: make(chan struct{}, 1),
	}
	k.upkeep.replicas.free = k.upkeep.hurry
	c.publish(view{})
	held, err := s.Member().Held(ctx)
	if err != nil {
		return nil, err
	}
	if err := k.upkeep.replicas.clear(s.Image(), held); err != nil {
		return nil, err
	}
	if err := k.upkeep.make(ctx, s.Image()); err != nil {
		return nil, err
	}
	reportStrangers(e, s.Image(), log)
	k.upkeep.start()
	return k, nil
}
