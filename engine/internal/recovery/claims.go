package recovery

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
)

// A log whose directory is missing or has no valid log.meta goes offline, and the other logs are served. It keeps the
// end offset from the checkpoint and the commit log, so it is never mistaken for an empty log, and a restored backup is
// checked against that offset. Its error names the remedy: repair, a backup, or deletion.

// claims groups the directories in a data directory by the log ID in their log.meta.
type claims struct {
	ids          map[uint64][]string // the directories that claim each ID
	unidentified map[string]error    // directories without a readable ID, and the reason
}

// assign matches directories to the checkpoint's names and IDs. It logs and skips the directories that belong to no
// log.
func (r *recovery) assign(c *claims) error {
	for id, names := range c.ids {
		s, known := r.Logs[id]
		switch {
		case known && slices.Contains(names, s.Name), !known && len(names) == 1:
			r.dirs[id] = names[0]
			if known {
				r.dirs[id] = s.Name
			}
		case !known:
			return fmt.Errorf("%w: directories %s claim the same log ID %d; move all but the original out of %s",
				fault.ErrCorrupt, names, id, r.o.Dir)
		}
		for _, name := range names {
			if name != r.dirs[id] {
				r.skip(name, fmt.Errorf("it claims the ID of log %s", s.Name))
				r.renamed[id] = name
			}
		}
	}
	byName := map[string]uint64{}
	for id, s := range r.Logs {
		if _, found := r.dirs[id]; !found {
			byName[s.Name] = id
		}
	}
	for name, why := range c.unidentified {
		id, known := byName[name]
		if !known {
			r.skip(name, why)
			continue
		}
		r.dirs[id] = name
		if !errors.Is(why, fault.ErrCorrupt) {
			why = fmt.Errorf("%w: %w", fault.ErrCorrupt, why)
		}
		r.unidentified[id] = fmt.Errorf("%w; run `streambus log repair %s` to rebuild it, or delete the topic", why, r.o.Dir)
	}
	return nil
}

// skip ignores a directory that belongs to no log.
func (r *recovery) skip(name string, why error) {
	r.Orphans[name] = true
	r.o.Logger.Info("ignoring a directory that belongs to no log", "dir", path.Join(r.o.Dir, name), "reason", why)
}

// checkForeign returns fault.ErrCorrupt for a log that holds records but appears in neither the checkpoint nor the
// commit log. Its directory was copied in from elsewhere, and must not be truncated to nothing.
func (r *recovery) checkForeign(c *commit.Checkpoint, s commit.LogState) error {
	if s.End > 0 || slices.ContainsFunc(c.Logs, func(l commit.LogState) bool { return l.ID == s.ID }) {
		return nil
	}
	f := r.logDir(s.Name)
	bases, err := f.Segments()
	for _, base := range bases {
		var size int64
		if size, err = f.Size(base); err == nil && size > 0 {
			err = fmt.Errorf("%w: %s holds records that are in neither the checkpoint nor the commit log, so it was copied from elsewhere; move it out of the data directory",
				fault.ErrCorrupt, f.Path)
		}
		if err != nil {
			break
		}
	}
	return err
}

// lost returns the error for a log without a directory.
func (r *recovery) lost(s commit.LogState) error {
	switch name, renamed := r.renamed[s.ID]; {
	case s.Name == "":
		return nameless(s)
	case renamed:
		return fmt.Errorf("%w: directory %s was renamed to %s; run `streambus log repair %s` to restore its name",
			fault.ErrCorrupt, path.Join(r.o.Dir, s.Name), name, r.o.Dir)
	}
	return fmt.Errorf("%w: directory %s is missing, with the records below offset %d; restore it from a backup while the broker is stopped, delete the topic, or continue without those records: `streambus log repair --give-up %s %s`",
		fault.ErrCorrupt, path.Join(r.o.Dir, s.Name), s.End, s.Name, r.o.Dir)
}

// nameless returns the error for a log that was created after the last checkpoint and whose directory is missing. The
// commit log has its records but not its name.
func nameless(s commit.LogState) error {
	return fmt.Errorf("%w: the directory of log %d is missing, with the records below offset %d; restore it from a backup while the broker is stopped, or delete the topic",
		fault.ErrCorrupt, s.ID, s.End)
}
