// Package recovery brings a data directory into a state in which its logs can be opened (engine.E6). It decides before
// it acts:
//
//	Survey      reads the checkpoint, the directories, the frames and the end of each log   survey.go, frames.go, tail.go, unsealed.go
//	Table       maps the Facts about a log to a verdict; pure                               table.go
//	Plan        is the verdict on every log, with the bytes that it concerns                plan.go
//	Plan.Apply  carries the verdicts out, and writes a new checkpoint                       apply.go
//
// A start runs all four. `streambus log verify` and `log repair --dry-run` stop at the plan, and print it.
// engine/FORMAT.md shows the table. The package also rebuilds a lost checkpoint or log.meta (rebuild.go, repair.go).
//
// # Invariants
//
//	R1  Survey changes no stored data, and Apply decides nothing.
//	R2  A refused start changes no stored data; at most it removes the running marker (evict.go). An offline log keeps
//	    every byte, and its end offset.
//	R3  Apply removes no records except the bytes in LogPlan.Discard and the directories of dropped logs, and logs each
//	    such removal. It also deletes unfinished logs, and the seals of segments that it changes.
//	R4  A crash during Apply loses nothing: the checkpoint comes last, so the next start repeats the work.
//	R5  Everything below a log's recovered end is durable before that checkpoint.
//	R6  Nothing that an earlier process may have left only in the page cache is read or rewritten there (evict.go).
package recovery

import (
	"cmp"
	"context"
	"log/slog"
	"path"
	"sync/atomic"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/parallel"
)

// Options configures a recovery.
type Options struct {
	FS       disk.FS
	Dir      string
	Salvage  Salvage
	Live     bool             // an engine is running, so Survey does not look beyond the ends that the commit log records
	Replayed func(frames int) // called periodically by Apply with the number of frames replayed; may be nil
	Logger   *slog.Logger     // Apply needs it; Survey logs only its progress

	// suffix selects another file than the checkpoint itself, for a survey that tests the copy.
	suffix string
}

// Salvage is the loss that an operator accepts in order to use a damaged directory again. Recovery then keeps the intact
// records, and sets the damaged bytes aside.
type Salvage struct {
	CommitLog bool     // continue although frames of the commit log are corrupt or lost
	Gaps      bool     // a log continues after records that were lost with those frames; a replica must end before them
	GiveUp    []string // names of logs that may end at their first damaged batch
}

func (o *Options) logDir(name string) logdir.Dir { return logdir.In(o.FS, o.Dir, name) }
func (o *Options) file(name string) string       { return path.Join(o.Dir, name) }

// firstLSN is where a new commit log begins. It is above 0 so that LogState.LSN can also name a position before all
// frames.
const firstLSN = disk.PageSize

// concurrentLogs is how many logs wait for the disk at once, so that their syncs share its flushes.
const concurrentLogs = 16

// eachLog calls f for several logs at once, and starts no further call after an error.
func eachLog(logs []*LogPlan, f func(*LogPlan) error) error {
	var failed atomic.Bool
	return cmp.Or(parallel.Each(logs, concurrentLogs, func(l *LogPlan) error {
		if failed.Load() {
			return nil
		}
		err := f(l)
		if err != nil {
			failed.Store(true)
		}
		return err
	})...)
}

// Survey reads a data directory, and returns the plan for its recovery. Corruption is part of the plan, not an error.
// Errors: those of ctx, I/O errors, and an unsupported format.
func Survey(ctx context.Context, o Options) (*Plan, error) {
	s := survey{Plan: &Plan{o: o, Ignored: map[string]error{}, byID: map[uint64]*LogPlan{}}}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	s.decide()
	return s.Plan, nil
}
