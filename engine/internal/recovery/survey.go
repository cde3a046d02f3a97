package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// survey gathers the facts for a Plan. It only reads (R1).
type survey struct {
	*Plan
	// defect is a defect of the whole directory, and why describes it.
	defect Defect
	why    error
	// placedTorn means that the last frame is intact, but a batch that it places is not.
	placedTorn bool
}

// run gathers the facts. It stops at the first defect of the whole directory, because that refuses the start.
func (s *survey) run(ctx context.Context) error {
	found, err := s.findDirs()
	if err == nil {
		err = s.readCheckpoint(len(found.ids))
	}
	if err != nil || s.defect != NoDefect {
		return err
	}
	s.assign(found)
	if s.defect != NoDefect || s.checkpoint == nil {
		return nil
	}

	// Evict before anything is read, so that the frames and segments come from the disk (R6).
	if err := s.evict(); err != nil {
		return err
	}
	if err := s.readFrames(ctx); err != nil || s.defect != NoDefect {
		return err
	}

	// Compare the end of each log with its files.
	s.Killed = !s.Clean && wasKilled(s.o.FS, s.o.Dir)
	s.Logs = slices.SortedFunc(maps.Values(s.byID), func(a, b *LogPlan) int { return cmp.Compare(a.State.ID, b.State.ID) })
	for _, l := range s.Logs {
		if l.Dir == "" {
			s.lacksDirectory(l)
		}
		l.Facts.Mode = ModeOf(l.State, s.Clean && s.Frames == 0)
		l.Facts.Killed = s.Killed || l.from.Held
		l.Facts.Accepted = s.givesUp(l) || (s.o.Salvage.CommitLog && !l.State.Unlogged)
		if err := cmp.Or(ctx.Err(), s.readEnd(l)); err != nil {
			return err
		}
	}
	return nil
}

// givesUp reports whether the operator lets a log end at its damage.
func (s *survey) givesUp(l *LogPlan) bool { return slices.Contains(s.o.Salvage.GiveUp, l.State.Name) }

// log returns the plan for a log. One that the checkpoint does not list was created after it.
func (s *survey) log(id uint64) *LogPlan {
	if s.byID[id] == nil {
		s.byID[id] = &LogPlan{State: commit.LogState{ID: id}}
		s.NextLog = max(s.NextLog, id+1)
	}
	return s.byID[id]
}

// addDefect records a defect, unless the log has one that the Table ranks higher.
func (l *LogPlan) addDefect(d Defect, format string, args ...any) {
	if l.Facts.Defect == NoDefect || d < l.Facts.Defect {
		l.Facts.Defect, l.defect = d, fmt.Errorf(format, args...)
	}
}

// claims groups the directories in a data directory by the log ID in their log.meta.
type claims struct {
	ids          map[uint64][]string // the directories that claim each ID
	unidentified map[string]error    // directories without a readable ID, and the reason
}

// findDirs classifies the entries of the data directory, and reads the ID that each log directory claims.
func (s *survey) findDirs() (*claims, error) {
	entries, err := s.o.FS.ReadDir(s.o.Dir)
	if err != nil {
		return nil, err
	}

	found := &claims{ids: map[uint64][]string{}, unidentified: map[string]error{}}
	for _, e := range entries {
		f := s.o.logDir(e.Name)
		kind, err := logdir.Classify(s.o.FS, s.o.Dir, e)
		if err != nil {
			return nil, err
		}

		switch kind {
		case logdir.NoLog:
		case logdir.Dropped:
			s.Remains = append(s.Remains, f)
		case logdir.Unfinished:
			s.unfinished = append(s.unfinished, f)
		default:
			id, err := f.ID()
			if errors.Is(err, fault.ErrCorrupt) || errors.Is(err, fs.ErrPermission) {
				found.unidentified[e.Name] = err
				continue
			} else if err != nil {
				return nil, err
			}
			found.ids[id] = append(found.ids[id], e.Name)
		}
	}
	return found, nil
}

// readCheckpoint loads the checkpoint. Only an unused directory has none.
func (s *survey) readCheckpoint(logs int) error {
	name := s.o.file(logdir.CheckpointFile + s.o.suffix)
	c, err := commit.ReadCheckpoint(s.o.FS, name)

	switch {
	case errors.Is(err, fs.ErrNotExist):
		files, err := s.o.FS.ReadDir(s.o.file(logdir.CommitDir))
		if logs > 0 || len(files) > 0 {
			s.defect, s.why = BadCheckpoint, fmt.Errorf("%s is missing, but the directory holds %d logs and %d commit log files; rebuild it: `streambus log repair %s`",
				name, logs, len(files), s.o.Dir)
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.Clean = true
	case errors.Is(err, commit.ErrCorrupt):
		s.defect, s.why = BadCheckpoint, fmt.Errorf("%w; rebuild it: `streambus log repair %s`", err, s.o.Dir)
	case err != nil:
		return err
	default:
		s.checkpoint = c
		s.Clean = c.Clean
		s.NextLog = c.NextLog
		for _, state := range c.Logs {
			l := s.log(state.ID)
			l.State, l.from = state, state
			l.listed = true
			l.replayTo = state.End
		}
	}
	return nil
}

// assign matches the directories to the checkpoint's names and IDs. A log whose directory is renamed, linked or has no
// valid log.meta is offline but gets its frames, so that it is complete after the repair.
func (s *survey) assign(c *claims) {
	// A log gets the directory that has both its ID and its name. The checkpoint has no name for a newer log, so
	// that takes the only directory with its ID.
	for id, names := range c.ids {
		l := s.log(id)
		switch {
		case slices.Contains(names, l.State.Name):
			l.Dir = l.State.Name
		case !l.listed && len(names) == 1:
			l.Dir, l.State.Name = names[0], names[0]
		case !l.listed:
			s.defect, s.why = AmbiguousID, fmt.Errorf("directories %s claim the same log ID %d; move all but the original out of %s", names, id, s.o.Dir)
		}
		for _, name := range names {
			if name != l.State.Name {
				s.Ignored[name] = fmt.Errorf("it claims the ID of log %s", l.State.Name)
			}
		}
	}
	maps.Copy(s.Ignored, c.unidentified)

	// For each log that is left, look for a directory that only its name or only its ID identifies.
	for id, l := range s.byID {
		switch why, names := c.unidentified[l.State.Name], c.ids[id]; {
		case l.Dir != "":
		case why != nil:
			l.Dir = l.State.Name
			delete(s.Ignored, l.Dir)
			l.addDefect(NoDirectory, "%w; run `streambus log repair %s` to rebuild it, or delete the topic", why, s.o.Dir)
			l.unidentified = true
		case len(names) == 1:
			l.Dir = names[0]
			l.addDefect(NoDirectory, "directory %s was renamed to %s; run `streambus log repair %s` to restore its name",
				s.o.file(l.State.Name), l.Dir, s.o.Dir)
		case s.isLinked(l):
			l.Dir = l.State.Name
			l.addDefect(NoDirectory, "%s is a symbolic link, but all logs must be on the file system of the data directory; replace the link with the directory",
				s.o.file(l.Dir))
		}
	}
}

// isLinked reports whether the name of a log that has no directory still leads to its files.
func (s *survey) isLinked(l *LogPlan) bool {
	id, err := s.o.logDir(l.State.Name).ID()
	return err == nil && id == l.State.ID
}

// lacksDirectory records the defect of a log without a directory. The log keeps its end offset, so it is never mistaken for an empty
// one, and a restored backup is checked against that offset.
func (s *survey) lacksDirectory(l *LogPlan) {
	replaces := func(x *LogPlan) bool { return x.State.ID > l.State.ID && x.Dir != "" && x.Dir == l.State.Name }
	switch {
	case s.o.Salvage.CommitLog && slices.ContainsFunc(s.Logs, replaces): // its drop was in a lost frame
		l.addDefect(Dropped, "a newer log has its name")
	case l.State.Name == "": // the commit log has its records, but not its name
		l.addDefect(NoDirectory, "the directory of log %d is missing, with the records below offset %d; restore it from a backup while the broker is stopped, or delete the topic",
			l.State.ID, l.State.End)
	default:
		l.addDefect(NoDirectory, "directory %s is missing, with the records below offset %d; restore it from a backup while the broker is stopped, delete the topic, or continue without those records: `streambus log repair --give-up %s %s`",
			s.o.file(l.State.Name), l.State.End, l.State.Name, s.o.Dir)
	}
}
