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

// Member is what a Keeper needs of the other brokers.
type Member struct {
	Node    int32
	Lag     time.Duration                            // partition.Peers
	Propose func(p control.Proposal, refused func()) // asks the controller for an ISR
	Follow  func(p *partition.Partition, of Copied)  // copies a partition from its leader from now on, or from another one
	Create  func(ctx context.Context, s Spec) error  // has the controller create a topic that a client or this broker needs
	// Leave copies a partition no more; it returns when nothing more comes. left is false if its log is still being cut: free is called when it is not.
	Leave func(p *partition.Partition, free func()) (left bool)
	// Surrender has this broker neither lead partitions nor be in sync with them, if enough others have all of them.
	Surrender func(ctx context.Context, all []control.Term) error
	// Shut has it not lead partitions whose copies it cannot open, also if nobody else can.
	Shut func(ctx context.Context, all []control.Term) error
	// Resign has others go on without this broker, as far as they can, with partitions that it has not begun to lead.
	Resign func(ctx context.Context, all []control.Term) error
}

// Copied says which partition is copied, and from whom.
type Copied struct {
	control.Partition
	Leader int32
	Anew   bool // what is here of it goes first
}

// OpenMember is Open for a broker that has others beside it. It opens what the metadata puts here, in the role that it says, and follows it until
// Close.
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
