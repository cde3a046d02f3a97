package engine

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// Salvage is the loss that an operator accepts in order to open a damaged data directory (Options.Salvage).
type Salvage = recovery.Salvage

// RecoveryStep says what Open does with one log, or with the whole directory. FORMAT.md lists the cases.
type RecoveryStep = recovery.Step

// RecoveryPlan is what Open would do with a data directory.
type RecoveryPlan struct {
	Refusal      error            // why Open would fail
	Offline      map[string]error // why OpenLog would fail, by name
	Steps        []RecoveryStep   // logs that stay as they are have none
	NeedsSalvage bool             // Salvage.CommitLog would let the engine start, or bring a log back
}

// PlanRecovery returns what Open would do with an unused data directory, and changes nothing. Errors: those of ctx, I/O
// errors.
func PlanRecovery(ctx context.Context, fsys disk.FS, dir string, s Salvage) (RecoveryPlan, error) {
	p, err := recovery.Survey(ctx, recovery.Options{FS: fsys, Dir: dir, Salvage: s})
	if err != nil {
		return RecoveryPlan{}, err
	}
	plan := RecoveryPlan{Refusal: p.Refusal, Offline: map[string]error{}, Steps: p.Steps(), NeedsSalvage: p.NeedsSalvage()}
	for _, l := range p.Logs {
		if l.Err != nil {
			plan.Offline[l.State.Name] = l.Err
		}
	}
	return plan, nil
}

// recover plans the recovery of the data directory, builds the catalog from the plan, and applies it.
func (e *Engine) recover(ctx context.Context) (*recovery.Plan, error) {
	p, err := recovery.Survey(ctx, recovery.Options{
		FS: e.o.FS, Dir: e.o.Dir, Salvage: e.o.Salvage, Replayed: e.o.Replayed, Logger: e.o.Logger,
	})
	if err != nil {
		return nil, err
	}
	if p.Refusal != nil {
		return nil, p.Refusal
	}
	e.catalog = newCatalog(p)
	e.unflushed.names = map[uint64]string{}
	for _, l := range p.Logs {
		if l.State.Unflushed {
			e.unflushed.names[l.State.ID] = l.State.Name
		}
	}
	e.watermarks.load()
	if err := e.watermarks.findSuspects(p); err != nil { // first, because Apply removes the evidence
		return nil, err
	}
	if err := e.clock.load(); err != nil { // likewise
		return nil, err
	}
	if err := p.Apply(ctx); err != nil {
		return nil, err
	}
	if err := recovery.MarkRunning(e.o.FS, e.o.Dir); err != nil {
		e.o.Logger.Warn("cannot record that the engine is running; the next start takes a crash for a power cut", "err", err)
	}
	e.summary = Summary{Logs: len(e.catalog.known), Frames: p.Frames, Clean: p.Clean, Torn: p.Torn}
	return p, nil
}

// unflushedLogs are the logs that were unlogged at a crash. Checkpoints carry that from one run to the next.
type unflushedLogs struct {
	names    map[uint64]string // by log ID; read-only after recovery
	recorded atomic.Bool       // see ForgetUnflushed
}

// staysUnflushed returns a log's commit.LogState.Unflushed for the next checkpoint.
func (e *Engine) staysUnflushed(id uint64) bool {
	_, found := e.unflushed.names[id]
	return found && (!e.unflushed.recorded.Load() || e.watermarks.suspects.has(id))
}

// UnflushedAtCrash implements enginectl.Engine.
func (e engineControl) UnflushedAtCrash() []string {
	return slices.Sorted(maps.Values(e.unflushed.names))
}

// ForgetUnflushed implements enginectl.Engine.
func (e engineControl) ForgetUnflushed() {
	e.unflushed.recorded.Store(true)
	if len(e.unflushed.names) > 0 {
		_ = e.checkpoints.await() // The volume reports the error, and the engine retries after a shortage.
	}
}

// unmarkRunning makes the next start assume that unsynced writes may be lost.
func (e *Engine) unmarkRunning() {
	_ = recovery.UnmarkRunning(e.o.FS, e.o.Dir) // a file system that refuses this has to be mounted again, which has the same effect
}
