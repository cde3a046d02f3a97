// Package repair makes the safe repairs to a stopped broker's data directory. Based on the findings of engine/inspect,
// it moves corrupt derived files aside, so that the next start rebuilds them.
//
// It never touches segments (.log) or the commit log. The engine itself rebuilds a lost checkpoint or log.meta, salvages
// a corrupt commit log (engine.Salvage), and truncates torn writes at its next start.
//
//	findings ── PlanOf (pure) ──▶ steps and unrepairable findings ── Run ──▶ renames, each directory synced
//
// # What is safe to move
//
//	.seal .index .timeindex   if the segment's .log is intact; all three together, because they refer to each other
//	recap                     always: this state snapshot only speeds up the start
//	recap.first               always: it matters only to producers that retry records that are already deleted
//	erased                    always: without it the engine assumes that every committed tombstone may be gone
//	checkpoint.copy           always: every start writes it again
//
// # Invariants
//
//	R1  Nothing is removed: a file is renamed in place to NAME.damaged, NAME.damaged2, and so on.
//	R2  A segment with a corrupt .log keeps its side files, as evidence of what it held.
//	R3  The caller holds the data directory's lock.
package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
)

// Step is one file to move aside.
type Step struct {
	File string `json:"file"`
	To   string `json:"to"` // the new base name; "" before Run
	Why  string `json:"why"`
}

// MaxFindings is the most findings that Findings keeps.
const MaxFindings = 100_000

// Findings is an inspect.Sink that collects corruption and counts notes.
type Findings struct {
	Damage []inspect.Finding
	Notes  int
	More   bool // there were more than MaxFindings
}

// Row implements inspect.Sink.
func (f *Findings) Row(inspect.Row) error { return nil }

// Finding implements inspect.Sink.
func (f *Findings) Finding(x inspect.Finding) error {
	switch {
	case !x.Damage:
		f.Notes++
	case len(f.Damage) >= MaxFindings:
		f.More = true
	default:
		f.Damage = append(f.Damage, x)
	}
	return nil
}

const (
	logSuffix  = ".log"
	asideMark  = logdir.DamagedSuffix
	nameDigits = 20
)

var sideSuffixes = []string{".seal", ".index", ".timeindex"}

// PlanOf returns the repair steps for the findings, sorted by file name, and the findings that cannot be repaired.
func PlanOf(found []inspect.Finding) (steps []Step, left []inspect.Finding) {
	// Find the segments whose .log is corrupt, by path without suffix. Their side files must stay (R2).
	corrupt := map[string]bool{}
	for _, f := range found {
		if seg, ok := strings.CutSuffix(f.File, logSuffix); ok {
			corrupt[seg] = true
		}
	}

	planned := map[string]bool{}
	add := func(file, why string) {
		if !planned[file] {
			planned[file] = true
			steps = append(steps, Step{File: file, Why: why})
		}
	}

	for _, f := range found {
		seg, side := segmentOf(f.File)
		switch {
		case path.Base(f.File) == logstate.SnapshotFile, path.Base(f.File) == logstate.StartSnapshotFile, path.Base(f.File) == logdir.ErasedFile:
			add(f.File, f.What)
		case strings.TrimSuffix(path.Base(f.File), commit.AmendmentSuffix) == logdir.CheckpointFile+commit.CopySuffix:
			add(strings.TrimSuffix(f.File, commit.AmendmentSuffix), f.What)
		case side && !corrupt[seg] && f.First == batch.NoOffset:
			for _, suffix := range sideSuffixes {
				why := "belongs to the same segment as " + path.Base(f.File)
				if seg+suffix == f.File {
					why = f.What
				}
				add(seg+suffix, why)
			}
		default:
			left = append(left, f)
		}
	}
	slices.SortFunc(steps, func(a, b Step) int { return strings.Compare(a.File, b.File) })
	return steps, left
}

// segmentOf returns the path, without suffix, of a side file's segment.
func segmentOf(file string) (seg string, side bool) {
	for _, suffix := range sideSuffixes {
		if seg, ok := strings.CutSuffix(file, suffix); ok && len(path.Base(seg)) == nameDigits {
			return seg, true
		}
	}
	return "", false
}

// Run performs the steps in order, and calls done after each. It skips missing files. Errors: I/O errors and errors
// from done; every step reported until then is complete and durable.
func Run(d disk.FS, steps []Step, done func(Step) error) error {
	for _, s := range steps {
		dir := path.Dir(s.File)
		to, err := freeName(d, s.File)
		if err == nil {
			err = d.Rename(s.File, to)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = d.SyncDir(dir)
		}
		if err != nil {
			return fmt.Errorf("move %s aside: %w", s.File, err)
		}
		s.To = path.Base(to)
		if err := done(s); err != nil {
			return err
		}
	}
	return nil
}

// freeName returns an unused name to move a file to (R1).
func freeName(d disk.FS, file string) (string, error) {
	entries, err := d.ReadDir(path.Dir(file))
	if err != nil {
		return "", err
	}
	taken := map[string]bool{}
	for _, e := range entries {
		taken[e.Name] = true
	}
	to := path.Base(file) + asideMark
	for n := 2; taken[to]; n++ {
		to = fmt.Sprint(path.Base(file), asideMark, n)
	}
	return path.Join(path.Dir(file), to), nil
}
