package setaside

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// Load lists the copies that exist after recovery. recovered has the directories to which that recovery has copied the
// ends of logs, by the logs' names. Load returns the copies whose deletion was interrupted, and the caller must delete
// their files. Errors: I/O errors.
func (x *Copies) Load(recovered map[string]string) (obsolete []Entry, err error) {
	x.recovered = recovered
	entries, err := x.fs.ReadDir(x.path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}

	// A name ends in the time of its creation, so this orders the copies of a log from the oldest to the newest.
	slices.SortFunc(entries, func(a, b disk.Entry) int { return cmp.Compare(a.Name, b.Name) })
	for _, entry := range entries {
		if entry.Name == probeFile {
			_ = x.fs.Remove(path.Join(x.path, probeFile)) // The next probe tolerates a file that stays.
		}
		if !entry.Dir {
			continue
		}
		c, err := readEntry(logdir.In(x.fs, x.path, entry.Name))
		if err != nil {
			return nil, err
		}
		if c.State == NoCopy {
			obsolete = append(obsolete, c)
		} else {
			x.Add(c)
		}
	}
	return obsolete, err
}

// readEntry describes a directory of set-aside/. In doubt, it is the operator's (SA3). Errors: I/O errors.
func readEntry(dir logdir.Dir) (Entry, error) {
	c := Entry{Copy: Copy{Dir: dir.Path, State: KeptCopy, Bytes: Size(dir), Since: logdir.SetAsideTime(dir.Path)}}

	k, ok, err := dir.ReadKeep()
	if !ok && err == nil {
		k, ok, err = readFormat5(dir)
	}
	// Recovery and older releases write no state for the end of a log, and a crash may interrupt a truncation before it
	// has written one.
	if log, isFragment := dir.FragmentOf(); isFragment {
		k, ok = logdir.Keep{Log: log, State: uint8(UnconfirmedCopy), Epoch: UnknownEpoch}, true
	}

	// A higher state is one of a later release.
	if ok && CopyState(k.State) <= UnconfirmedCopy {
		c.Log = k.Log
		c.State = CopyState(k.State)
		c.Replaced = k.Replaced
		c.Committed = Prefix{End: k.Committed, Epoch: k.Epoch, Unconfirmed: k.Unconfirmed, LastEpoch: k.LastEpoch}
		c.Required = k.Required
	}

	// A state that is missing, inaccessible or corrupt must not keep the engine from starting.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) ||
		errors.Is(err, fault.ErrCorrupt) || errors.Is(err, erased.ErrCorrupt) {
		err = nil
	}
	return c, err
}

// readFormat5 derives the state of a copy of format 5 from its erased file. In that format only a stale log is pending,
// and the file loses the log's name when the deletion begins. ok is false for a log that is not stale.
func readFormat5(dir logdir.Dir) (k logdir.Keep, ok bool, err error) {
	file, err := dir.ReadErased()
	k = logdir.Keep{Log: file.Name, Required: file.Required, State: uint8(PendingCopy), Replaced: true}
	if file.Name == "" {
		k.State = uint8(NoCopy)
	}
	return k, file.Stale, err
}

// NoteRecoveredEpoch takes the leader epoch of the last record of a log that is being opened. If this start's recovery
// has set the end of that log aside, those bytes may be unreadable, but they followed that record, so their epoch is
// at least as high. The bound is not stored.
func (x *Copies) NoteRecoveredEpoch(log string, last batch.Epoch) {
	x.mu.Lock()
	dir, ok := x.recovered[log]
	delete(x.recovered, log)
	x.mu.Unlock()
	if ok {
		x.annotate(dir, func(c *Entry) { c.Committed.Epoch = last })
	}
}
