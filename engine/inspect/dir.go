package inspect

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// logDir prints all files of a log directory, or verifies them together. k may be nil.
func (r dirs) logDir(dir string, k *checkpointState) error {
	entries, err := r.d.ReadDir(dir)
	if err != nil {
		return err
	}
	if r.o.Verify {
		return r.verifyLog(dir, entries, k)
	}
	bases := basesOf(entries)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.Dir || r.below(e.Name, bases) {
			continue
		}
		if err := r.file(name); isMissing(err) {
			continue // deleted meanwhile
		} else if errors.Is(err, ErrUnknown) {
			err = r.note(at(name, 0, 0), "not a file of the engine")
			if err != nil {
				return err
			}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// below reports whether a file belongs to a segment that ends before Options.From.
func (r dirs) below(name string, bases []batch.Offset) bool {
	for _, suffix := range []string{logSuffix, sealSuffix, timeSuffix, indexSuffix, txnSuffix} {
		if base, ok := baseOf(name, suffix); ok {
			i := slices.IndexFunc(bases, func(b batch.Offset) bool { return b > base })
			return i >= 0 && bases[i] <= r.o.From
		}
	}
	return false
}

// basesOf lists the segments, in order.
func basesOf(entries []disk.Entry) (out []batch.Offset) {
	for _, e := range entries {
		if base, ok := baseOf(e.Name, logSuffix); ok && !e.Dir {
			out = append(out, base)
		}
	}
	slices.Sort(out)
	return out
}

// logDirAlone is logDir for a directory named by the caller. It uses the parent directory's checkpoint.
func (r dirs) logDirAlone(dir string) error {
	checkpoint := path.Join(path.Dir(dir), checkpointName)
	return r.rechecked(r.stampOf(checkpoint, dir),
		func(r *run) error { return dirs{r}.logDir(dir, checkpoints{r}.loadIfValid(checkpoint)) })
}

// commitDirAlone is commitDir for a directory named by the caller.
func (r dirs) commitDirAlone(dir string) error {
	return r.rechecked(nil, func(r *run) error { return dirs{r}.commitDir(dir, dirs{r}.replayOf(path.Dir(dir))) })
}

// commitDir shows or verifies the commit log.
func (r dirs) commitDir(dir string, p *replay) error {
	entries, err := r.d.ReadDir(dir)
	if err != nil {
		return err
	}
	var last *commitEnd
	p.prev = nil
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		switch {
		case e.Dir || !isCommit(e.Name):
			err = r.note(at(name, 0, 0), "not a file of the engine")
		case strings.HasSuffix(e.Name, spareSuffix):
			if r.show() {
				err = r.file(name)
			}
		default:
			r.rows = 0
			last, err = r.inOrder(name, last, p)
			if err == nil {
				err = r.commitLog(name, p)
			}
			if errors.Is(err, errEnough) || isMissing(err) {
				err = nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// commitEnd is where a file of the commit log ends.
type commitEnd struct {
	sequence, lsn uint64
}

// inOrder checks that a file follows the one before it, and that the first is not above the checkpoint.
func (r dirs) inOrder(name string, last *commitEnd, p *replay) (*commitEnd, error) {
	w, err := r.open(name)
	if err != nil {
		return last, err
	}
	defer w.close()
	c := &commitFile{run: r.quietly(), window: w}
	if ok, err := c.header(); err != nil || !ok {
		return nil, err
	}
	if p.clean || c.end() <= p.from {
		return nil, nil // the file is not needed, and may have been recycled in any order
	}
	now := &commitEnd{c.seq, c.end()}
	switch {
	case last != nil && (c.seq != last.sequence+1 || c.start != last.lsn):
		err = r.corrupt(at(name, 0, commitHeader),
			"file %d begins at LSN %d, but the previous file, %d, ends at LSN %d: a file is missing; restore it from a backup",
			c.seq, c.start, last.sequence, last.lsn)
	case last == nil && p.from > 0 && c.start > p.from && !p.unnamed: // otherwise a frame here reports a missing file
		err = r.corrupt(at(name, 0, commitHeader),
			"the first file begins at LSN %d, after the checkpoint's LSN %d: a file is missing; restore it from a backup", c.start, p.from)
	}
	return now, err
}

// dataDir shows all files of a data directory, or verifies them as a whole.
func (r dirs) dataDir(dir string, entries []disk.Entry) error {
	if r.o.Verify {
		return r.verifyDataDir(dir)
	}
	var subdirs []string
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.Dir {
			subdirs = append(subdirs, e.Name)
			continue
		}
		if e.Name == socketName || e.Name == memberName || e.Name == remoteName {
			continue
		}
		if err := r.file(name); errors.Is(err, ErrUnknown) {
			if err := r.note(at(name, 0, 0), "not a file of the engine"); err != nil {
				return err
			}
		} else if err != nil && !isMissing(err) {
			return err
		}
	}
	for _, d := range subdirs {
		name := path.Join(dir, d)
		var err error
		switch {
		case d == commitName:
			err = r.commitDir(name, r.replayOf(dir))
		case d == "lost+found", d == bucketName, d == setAsideName:
		default:
			err = r.logDir(name, nil)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}
