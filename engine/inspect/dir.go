package inspect

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// logDir prints all files of a log directory.
func (r dirs) logDir(dir string) error {
	entries, err := r.d.ReadDir(dir)
	if err != nil {
		return err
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

// logDirAlone prints or verifies a log directory that the caller has named. It uses the parent directory's checkpoint
// and plan, if that is a data directory.
func (r dirs) logDirAlone(dir string) error {
	if !r.o.Verify {
		return r.logDir(dir)
	}
	parent := path.Dir(dir)
	checkpoint := path.Join(parent, checkpointName)
	return r.rechecked(nil, func(r *run) error { // no stamp, because the plan also depends on the commit log
		entries, err := r.d.ReadDir(dir)
		if err != nil {
			return err
		}
		k := checkpoints{r}.loadIfValid(checkpoint)
		var p *recovery.Plan
		if k != nil {
			if p, err = r.survey(parent); err != nil {
				return err
			}
		}
		if err := (dirs{r}).verifyLog(dir, entries, k, p); err != nil || p == nil {
			return err
		}
		if i := slices.IndexFunc(p.Logs, func(l *recovery.LogPlan) bool { return l.Dir == path.Base(dir) }); i >= 0 {
			return r.verdict(parent, p.Logs[i])
		}
		return nil
	})
}

// commitDirAlone is commitDir for a directory named by the caller.
func (r dirs) commitDirAlone(dir string) error {
	parent := path.Dir(dir)
	return r.rechecked(nil, func(r *run) (err error) {
		var p *recovery.Plan
		if r.o.Verify && (checkpoints{r}).loadIfValid(path.Join(parent, checkpointName)) != nil {
			if p, err = r.survey(parent); err != nil {
				return err
			}
		}
		return r.refusal(parent, p, func(r *run) error { return dirs{r}.commitDir(dir, dirs{r}.replayOf(parent)) })
	})
}

// commitDir shows or verifies the commit log.
func (r dirs) commitDir(dir string, p *replay) error {
	entries, err := r.d.ReadDir(dir)
	if err != nil {
		return err
	}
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
			if err = r.commitLog(name, p); errors.Is(err, errEnough) || isMissing(err) {
				err = nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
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
		if slices.Contains([]string{socketName, memberName, identityName, remoteName, logdir.RunningFile, logdir.BallastFile,
			copyName, copyAmendmentName}, e.Name) {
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
			err = r.logDir(name)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}
