package setaside

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
	"github.com/streambus/streambus/engine/internal/work"
)

// Copies is the list of the copies in set-aside/. It is safe for concurrent use, once Load has returned.
type Copies struct {
	fs     disk.FS
	path   string
	vol    *volume.Volume
	logger *slog.Logger

	// updates serializes the changes of state, so that the files change in the same order as the list.
	updates *work.Coalescer

	mu  lock.Mutex
	all []Entry
	// recovered maps a log's name to the copy that this start's recovery has made of its end, until NoteRecoveredEpoch.
	recovered map[string]string
}

// Entry is what the engine knows of one copy.
type Entry struct {
	Copy
	// Required is the end offset that the log's replacement must reach (erased.Record.Required). It is 0 once the
	// replacement is complete.
	Required batch.Offset
	// InUse lists the segments that still had readers when the log was set aside. A deletion must not shrink their files
	// under those readers.
	InUse []*segment.Segment

	// contents caches the result of Copies.Contents.
	contents *Contents
}

// Keep returns the part of the entry that is stored in the copy's directory.
func (c *Entry) Keep() logdir.Keep {
	return logdir.Keep{
		Log: c.Log, State: uint8(c.State), Replaced: c.Replaced, Required: c.Required,
		Committed: c.Committed.End, Epoch: c.Committed.Epoch,
		Unconfirmed: c.Committed.Unconfirmed, LastEpoch: c.Committed.LastEpoch,
	}
}

// NewCopies returns an empty list for the set-aside/ of a data directory. It does no I/O.
func NewCopies(vol *volume.Volume, dataDir string, logger *slog.Logger) *Copies {
	return &Copies{
		fs: vol.FS(), path: path.Join(dataDir, logdir.SetAsideDir), vol: vol, logger: logger, updates: work.NewCoalescer(),
	}
}

// Path returns the path of set-aside/, which may not exist yet.
func (x *Copies) Path() string { return x.path }

// Dir returns the directory of a copy.
func (x *Copies) Dir(c Entry) logdir.Dir { return logdir.Dir{FS: x.fs, Path: c.Dir} }

// Prepare creates set-aside/ for a copy of a log, and checks that it is writable. The engine calls it before it changes
// anything, because a permission error in a later step would fail the whole disk.
func (x *Copies) Prepare(log string) error {
	// The ballast is needed because moving a replica to another broker is how an operator relieves a full disk.
	err := x.vol.WithBallast(x.probe)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot keep a copy of log %s in %s: make the broker's user the owner of that directory: %w", log, x.path, err)
	}
	return x.vol.Classify(err)
}

const probeFile = "probe" + disk.TmpSuffix

// probe creates set-aside/, and creates and removes an empty file in it. Concurrent calls share that file, so each
// tolerates that another has created or removed it.
func (x *Copies) probe() error {
	if err := x.fs.MkdirAll(x.path); err != nil {
		return err
	}

	probe := path.Join(x.path, probeFile)
	if f, err := x.fs.Create(probe); err == nil {
		_ = f.Close() // The file is empty.
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := x.fs.Remove(probe); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// WriteState durably writes a copy's state to a directory, even if the disk is full. A permission error does not fail
// the disk, because the directory may belong to another user.
func (x *Copies) WriteState(dir logdir.Dir, k logdir.Keep) error {
	err := x.vol.WithBallast(func() error { return dir.Keep(k) })
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return x.vol.Classify(err)
}

// Add lists a copy whose state the caller has stored.
func (x *Copies) Add(c Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(x.all, c)
}

// All returns all copies. Here and in Of and Pending, the copies of a log are ordered from the oldest to the newest.
func (x *Copies) All() []Entry { return x.find(func(*Entry) bool { return true }) }

// Of returns the copies of a log.
func (x *Copies) Of(log string) []Entry { return x.find(func(c *Entry) bool { return c.Log == log }) }

// Pending returns the copies of a log whose state is PendingCopy.
func (x *Copies) Pending(log string) []Entry {
	return x.find(func(c *Entry) bool { return c.Log == log && c.State == PendingCopy })
}

// Resolve changes the state of an unresolved copy, and leaves any other alone (SA2). If the new state is NoCopy, it returns
// the copy, whose files the caller must delete.
func (x *Copies) Resolve(dir string, to CopyState) (obsolete []Entry) {
	return x.update(func(c *Entry) bool { return c.Dir == dir && c.State.Unresolved() }, func(c *Entry) { c.State = to })
}

// ReplacementComplete records that the log which replaces some copies is complete, so that they require nothing more
// of it.
//
// short means that the log is known to lack committed records, and that an unclean election has declared it complete
// anyway. Its pending copies then become the operator's. That includes a copy that ends below the log, because it has
// values that compaction had removed in favor of the lost records.
func (x *Copies) ReplacementComplete(log string, short bool) {
	x.update(func(c *Entry) bool {
		return c.Log == log && (c.Required > 0 || (short && c.State == PendingCopy))
	}, func(c *Entry) {
		c.Required = 0
		if short && c.State == PendingCopy {
			c.State = KeptCopy
		}
	})
}

// Delete durably marks a copy in any state as NoCopy, and returns it for the caller to delete its files. It refuses a
// directory with a file that the engine has not written. Errors: that refusal, fs.ErrNotExist, I/O errors.
func (x *Copies) Delete(dir string) (obsolete Entry, err error) {
	err = x.updates.Exclusive(func() error {
		c, ok := x.lookUp(dir)
		if !ok {
			return fs.ErrNotExist
		}
		entries, err := x.fs.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if !logdir.IsLogFile(entry) {
				return fmt.Errorf("the broker has not written %s; move or delete that first", path.Join(dir, entry.Name))
			}
		}

		if err := x.WriteState(x.Dir(c), logdir.Keep{State: uint8(NoCopy)}); err != nil {
			return err
		}
		x.Forget(map[string]bool{dir: true})
		obsolete = c
		return nil
	})
	return obsolete, err
}

// Missing returns the set of the listed directories that are not in set-aside/. It is empty if set-aside/ cannot be read.
func (x *Copies) Missing() map[string]bool {
	// The list is read first, so that a copy which is added during the call cannot appear to be missing.
	known := x.All()
	if len(known) == 0 {
		return nil
	}
	entries, err := x.fs.ReadDir(x.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	missing := map[string]bool{}
	for _, c := range known {
		missing[c.Dir] = true
	}
	for _, e := range entries {
		delete(missing, path.Join(x.path, e.Name))
	}
	return missing
}

// Forget removes a set of directories from the list. It does no I/O.
func (x *Copies) Forget(dirs map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = slices.DeleteFunc(x.all, func(c Entry) bool { return dirs[c.Dir] })
}

// update changes the copies that match, first in the list and then on disk. It returns those that it has made NoCopy.
func (x *Copies) update(match func(*Entry) bool, change func(*Entry)) (obsolete []Entry) {
	// A call that changes nothing must not wait for another call's writes.
	if len(x.find(match)) == 0 {
		return nil
	}
	_ = x.updates.Exclusive(func() error {
		var changed []Entry
		x.mu.Lock()
		for i := range x.all {
			if c := &x.all[i]; match(c) {
				change(c)
				changed = append(changed, *c)
			}
		}
		x.all = slices.DeleteFunc(x.all, func(c Entry) bool { return c.State == NoCopy })
		x.mu.Unlock()

		for _, c := range changed {
			_ = x.WriteState(x.Dir(c), c.Keep()) // The volume reports a failed disk (SA4).
			if c.State == NoCopy {
				x.logger.Info("deleting the old copy of a log, which is no longer needed", "log", c.Log, "dir", c.Dir)
				obsolete = append(obsolete, c)
			}
		}
		return nil
	})
	return obsolete
}

// annotate changes a copy in memory only.
func (x *Copies) annotate(dir string, change func(*Entry)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := slices.IndexFunc(x.all, func(c Entry) bool { return c.Dir == dir }); i >= 0 {
		change(&x.all[i])
	}
}

func (x *Copies) lookUp(dir string) (c Entry, ok bool) {
	found := x.find(func(c *Entry) bool { return c.Dir == dir })
	if len(found) == 0 {
		return c, false
	}
	return found[0], true
}

func (x *Copies) find(match func(*Entry) bool) (some []Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.all {
		if match(&x.all[i]) {
			some = append(some, x.all[i])
		}
	}
	return some
}
