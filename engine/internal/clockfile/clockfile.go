// Package clockfile carries the steady clock from one run of the engine to the next, and logs its jumps. Downtime looks
// like a jump of the wall clock, so without this file a broker that starts with a wrong clock would expire its records.
//
// Package steady decides what a jump means, and the volume holds the running clock. This package only stores that state.
package clockfile

import (
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/volume"
	"github.com/streambus/streambus/internal/steady"
)

// File is the stored state of a volume's clock. It is not safe for concurrent use: it belongs to the engine's Open, then
// to its housekeeper, and then to Close.
type File struct {
	FS      disk.FS
	Dir     string // the data directory
	Volume  *volume.Volume
	MaxJump time.Duration // a smaller change of the wall clock is not a jump
	Logger  *slog.Logger

	saved time.Time     // the time that the next run would resume from
	jump  time.Duration // the jump that was last logged
	wait  time.Duration // the wait that was last logged
}

func (f *File) name() string { return path.Join(f.Dir, logdir.ClockFile) }

// Load resumes the clock of the last run. It must precede recovery's checkpoint, because the time of the last checkpoint
// stands in for a missing file.
func (f *File) Load() error {
	b, err := disk.ReadFile(f.FS, f.name(), steady.MaxStateBytes)
	last, found := steady.ParseState(b)
	if !found {
		if !errors.Is(err, fs.ErrNotExist) {
			f.Logger.Warn("cannot read the time of the last run; using the time of the last checkpoint", "file", f.name(), "err", err)
		}
		last = steady.State{Time: f.lastCheckpoint()}
	}

	f.Volume.ResumeClock(last)
	state, jump := f.Volume.Clock()
	f.saved = last.Time
	f.jump, f.wait = jump, state.Wait

	switch attrs := append(jumpAttrs(jump, state), "last_run", last.Time); {
	case jump == 0:
		return nil
	case jump < 0:
		f.Logger.Warn("the wall clock is behind the time of the last run; check it", attrs...)
	case jump > 24*time.Hour:
		f.Logger.Warn("the wall clock is far ahead of the last run; if it is wrong, correct it before the wait ends, "+
			"or retention deletes records early; if it is right, `streambus cluster confirm-time` ends the wait", attrs...)
	default:
		f.Logger.Info("retention counts the downtime after a wait, in case the wall clock is wrong; "+
			"`streambus cluster confirm-time` ends the wait", attrs...)
	}

	// The next run would find a forward jump again from the same file. A jump back must be stored before anything is
	// dated by it, and so must a time that came from the checkpoint, which recovery is about to replace.
	if found && jump > 0 {
		return nil
	}
	return f.write(state)
}

// lastCheckpoint returns when the checkpoint was written, or the current time if that is unknown.
func (f *File) lastCheckpoint() time.Time {
	if checkpoint, err := f.FS.Open(path.Join(f.Dir, logdir.CheckpointFile)); err == nil {
		defer func() { _ = checkpoint.Close() }() // read-only
		if _, modified, err := disk.Times(checkpoint); err == nil {
			return modified.Round(0)
		}
	}
	return f.Volume.SteadyTime()
}

// Save writes the clock's state. Like SaveIfStale, it fails only if the disk has failed.
func (f *File) Save() error {
	state, _ := f.Volume.Clock()
	return f.write(state)
}

// SaveIfStale writes the clock's state, unless the next run would trust the time since the last write anyway.
func (f *File) SaveIfStale() error {
	if state, _ := f.Volume.Clock(); state.Time.Sub(f.saved).Abs() > f.MaxJump/2 {
		return f.write(state)
	}
	return nil
}

// write replaces the file. It ignores a shortage, because an older state only delays retention.
func (f *File) write(state steady.State) error {
	err := f.Volume.Err()
	if err == nil {
		err = f.Volume.Classify(commit.ReplaceFile(f.FS, f.name(), state.Encode()))
	}
	if err == nil {
		f.saved = state.Time
	} else if !fault.Transient(err) {
		return err
	}
	return nil
}

// LogChanges logs when retention begins or ceases to distrust the wall clock, and when the wait for another jump begins.
func (f *File) LogChanges() {
	state, jump := f.Volume.Clock()
	switch {
	case jump == 0 && f.jump != 0:
		f.Logger.Info("retention follows the wall clock again")
	case jump > max(f.jump, 0)+f.MaxJump, jump < min(f.jump, 0)-f.MaxJump:
		f.Logger.Warn("the wall clock has jumped; until the wait ends, only what has expired by both the old and the new time is deleted",
			jumpAttrs(jump, state)...)
	case jump > 0 && state.Wait > f.wait:
		f.Logger.Info("retention has accepted a jump or downtime, and waits for those that came after it", jumpAttrs(jump, state)...)
	}
	f.jump, f.wait = jump, state.Wait
}

func jumpAttrs(jump time.Duration, s steady.State) []any {
	return []any{"by", jump.Round(time.Second), "wait", s.Wait.Round(time.Second), "then_accepts", s.Jump.Round(time.Second)}
}
