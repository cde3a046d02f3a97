package engine

import (
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/internal/steady"
)

// Clock dates what the engine's user writes, and tells its age.
type Clock struct{ e *Engine }

// Clock returns the engine's clock.
func (e *Engine) Clock() Clock { return Clock{e} }

// Wall returns Options.Now.
func (c Clock) Wall() time.Time { return c.e.o.Now() }

// Stamp returns the wall clock, or the time of the cluster's majority if that differs by more than Options.MaxClockJump.
func (c Clock) Stamp() time.Time { return c.e.vol.Stamp() }

// Age returns the age of a timestamp by SteadyTime. What was stamped while the clock was behind does not age when that is
// corrected.
func (c Clock) Age(stamp time.Time) time.Duration {
	return c.e.vol.SteadyTime().Sub(c.e.vol.Redate(stamp))
}

// Jump returns Stats.ClockJump.
func (c Clock) Jump() time.Duration {
	_, jump := c.e.vol.Clock()
	return jump
}

// SteadyTime returns the time by which data expires. It is Clock.Stamp, unless that has jumped by more than
// Options.MaxClockJump, in this run or since the last one. Then it is the earlier of the times with and without the jump,
// so data that is recent by either is kept. A jump is accepted a minute later for each of its seconds, or after a day.
func (e *Engine) SteadyTime() time.Time { return e.vol.SteadyTime() }

// ObserveClocks implements enginectl.Engine.
func (e engineControl) ObserveClocks(others []steady.Peer, brokers int) steady.Observation {
	return e.vol.ObserveClocks(others, brokers)
}

// MajorityTime implements enginectl.Engine.
func (e engineControl) MajorityTime() time.Time { return e.vol.MajorityTime() }

// LimitTime says that it is no later than limit now, whatever the wall clock says. The limit advances with the monotonic
// clock, and bounds SteadyTime and the age of producers. The zero time lifts it.
func (e *Engine) LimitTime(limit time.Time) { e.vol.LimitTime(limit) }

// ConfirmTime says that it is no earlier than reached, by the word of other machines or an operator. A forward jump
// is accepted at once up to that time.
func (e *Engine) ConfirmTime(reached time.Time) { e.vol.ConfirmTime(reached) }

// clockKeeper carries the state of SteadyTime from one run to the next, and logs its changes. It belongs to Open, then
// to the housekeeper, and then to Close.
type clockKeeper struct {
	e     *Engine
	saved time.Time     // the time that the next run would resume from
	jump  time.Duration // at the last call of watch
	wait  time.Duration // likewise
}

func (k *clockKeeper) file() string { return path.Join(k.e.o.Dir, logdir.ClockFile) }

// load resumes the clock of the last run. It must precede recovery's checkpoint, because the time of the last checkpoint
// stands in for a missing file.
func (k *clockKeeper) load() error {
	e := k.e
	b, err := disk.ReadFile(e.o.FS, k.file(), steady.MaxStateBytes)
	last, found := steady.ParseState(b)
	if !found {
		if !errors.Is(err, fs.ErrNotExist) {
			e.o.Logger.Warn("cannot read the time of the last run; using the time of the last checkpoint", "file", k.file(), "err", err)
		}
		last = steady.State{Time: k.lastCheckpoint()}
	}
	e.vol.ResumeClock(last)
	state, jump := e.vol.Clock()
	k.saved, k.jump, k.wait = last.Time, jump, state.Wait
	switch attrs := append(jumpAttrs(jump, state), "last_run", last.Time); {
	case jump == 0:
		return nil
	case jump < 0:
		e.o.Logger.Warn("the wall clock is behind the time of the last run; check it", attrs...)
	case jump > 24*time.Hour:
		e.o.Logger.Warn("the wall clock is far ahead of the last run; if it is wrong, correct it before the wait ends, "+
			"or retention deletes records early; if it is right, `streambus cluster confirm-time` ends the wait", attrs...)
	default:
		e.o.Logger.Info("retention counts the downtime after a wait, in case the wall clock is wrong; "+
			"`streambus cluster confirm-time` ends the wait", attrs...)
	}
	if found && jump > 0 { // a jump back is stored before anything is dated by it
		return nil
	}
	return k.write(state)
}

// lastCheckpoint returns when the checkpoint was written, or the current time if that is unknown.
func (k *clockKeeper) lastCheckpoint() time.Time {
	if f, err := k.e.o.FS.Open(path.Join(k.e.o.Dir, logdir.CheckpointFile)); err == nil {
		defer func() { _ = f.Close() }() // read-only
		if _, modified, err := disk.Times(f); err == nil {
			return modified.Round(0)
		}
	}
	return k.e.vol.SteadyTime()
}

// save writes the state, unless the next run would trust the time since the last write anyway.
func (k *clockKeeper) save() error {
	if state, _ := k.e.vol.Clock(); state.Time.Sub(k.saved).Abs() > k.e.o.MaxClockJump/2 {
		return k.write(state)
	}
	return nil
}

// write ignores a shortage: an older state only delays retention. Error: ErrFailed.
func (k *clockKeeper) write(state steady.State) error {
	e := k.e
	err := e.Err()
	if err == nil {
		err = e.vol.Classify(commit.ReplaceFile(e.o.FS, k.file(), state.Encode()))
	}
	if err == nil {
		k.saved = state.Time
	} else if !fault.Transient(err) {
		return err
	}
	return nil
}

// watch logs when retention begins or ceases to distrust the wall clock, and when the wait for another jump begins.
func (k *clockKeeper) watch() {
	state, jump := k.e.vol.Clock()
	switch margin := k.e.o.MaxClockJump; {
	case jump == 0 && k.jump != 0:
		k.e.o.Logger.Info("retention follows the wall clock again")
	case jump > max(k.jump, 0)+margin, jump < min(k.jump, 0)-margin:
		k.e.o.Logger.Warn("the wall clock has jumped; until the wait ends, only what has expired by both the old and the new time is deleted",
			jumpAttrs(jump, state)...)
	case jump > 0 && state.Wait > k.wait:
		k.e.o.Logger.Info("retention has accepted a jump or downtime, and waits for those that came after it", jumpAttrs(jump, state)...)
	}
	k.jump, k.wait = jump, state.Wait
}

func jumpAttrs(jump time.Duration, s steady.State) []any {
	return []any{"by", jump.Round(time.Second), "wait", s.Wait.Round(time.Second), "then_accepts", s.Jump.Round(time.Second)}
}
