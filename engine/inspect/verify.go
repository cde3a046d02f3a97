package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// verifier cross-checks all files of a data directory.
type verifier struct {
	*run
	dir  string
	logs []string         // log directories
	k    *checkpointState // nil if there is no valid checkpoint
	mark string           // markOf when k was read, or before
	plan *recovery.Plan   // may be nil
}

// verifyDataDir verifies a data directory: first the consistency of its parts, then each log.
func (r dirs) verifyDataDir(dir string) error {
	var v *verifier
	checkpoint := path.Join(dir, checkpointName)
	err := r.rechecked(nil, func(r *run) error {
		v = &verifier{run: r, dir: dir}
		return v.parts()
	})
	if err != nil {
		return err
	}
	for _, name := range v.logs {
		logPath := path.Join(dir, name)
		err := r.rechecked(r.stampOf(checkpoint, logPath), func(r *run) error {
			if m := r.markOf(checkpoint); m != v.mark { // replaced meanwhile
				v.k, v.mark = checkpoints{r}.loadIfValid(checkpoint), m
			}
			files, err := r.d.ReadDir(logPath)
			if err != nil {
				return err
			}
			return dirs{r}.verifyLog(logPath, files, v.k, v.plan)
		})
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return r.planRows(v.plan)
}

// parts checks everything but the logs themselves.
func (v *verifier) parts() (err error) {
	v.mark = v.markOf(path.Join(v.dir, checkpointName))
	if v.plan, err = v.survey(v.dir); err != nil {
		return err
	}
	if err := v.refusal(v.dir, v.plan, v.sharedFiles); err != nil {
		return err
	}
	if err := v.entries(); err != nil || v.plan == nil {
		return err
	}
	for _, l := range v.plan.Logs {
		if err := v.verdict(v.dir, l); err != nil {
			return err
		}
	}
	return nil
}

// sharedFiles checks the checkpoint, every frame, and the batches that frames above the checkpoint place.
func (v *verifier) sharedFiles(r *run) (err error) {
	name := path.Join(v.dir, checkpointName)
	v.k, err = checkpoints{r}.checkpoint(name, true)
	if isMissing(err) && v.plan != nil && v.plan.Refusal != nil {
		err = r.corrupt(at(name, 0, 0), "%v", v.plan.Refusal)
	}
	if err != nil && !isMissing(err) {
		return err
	}
	p := &replay{}
	if v.k != nil {
		p.from, p.clean, p.each = v.k.lsn, v.k.clean, v.placed
	}
	if err := (dirs{r}).commitDir(path.Join(v.dir, commitName), p); !isMissing(err) {
		return err
	}
	return nil
}

// entries checks the other entries of the data directory, and collects the log directories.
func (v *verifier) entries() error {
	entries, err := v.d.ReadDir(v.dir)
	if err != nil {
		return err
	}

	dropped := map[string]bool{}
	if v.plan != nil {
		for _, l := range v.plan.Logs {
			dropped[l.Dir] = l.Verdict == recovery.Remove
		}
	}

	for _, e := range entries {
		name := path.Join(v.dir, e.Name)
		kind, err := logdir.Classify(v.d, v.dir, e)
		switch {
		case err != nil:
		case slices.Contains([]string{lockName, socketName, memberName, identityName, remoteName, checkpointName, logdir.RunningFile,
			logdir.BallastFile, amendmentName, copyAmendmentName}, e.Name):
		case e.Name == keyringName, e.Name == keyringName+tmpSuffix:
			err = v.note(at(name, 0, 0), "holds the broker's private key from a replaced CA; delete it from a copy")
		case !e.Dir && isLookalike(e.Name):
			err = v.note(at(name, 0, 0), "not a file of the engine")
		case !e.Dir:
			if err = v.file(name); errors.Is(err, ErrUnknown) {
				err = v.note(at(name, 0, 0), "not a file of the engine")
			}
		case kind == logdir.NoLog, e.Name == bucketName:
		case kind != logdir.MaybeLog:
			err = v.note(at(name, 0, 0), "a partly created or partly removed log; the next start removes it")
		case dropped[e.Name]:
			err = v.note(at(name, 0, 0), "a dropped log; the next start removes it")
		default:
			err = v.directory(e.Name)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// directory queues a directory for verifyLog, unless the broker ignores it and it does not look like a log.
func (v *verifier) directory(name string) error {
	dir := path.Join(v.dir, name)
	var ignored error
	if v.plan != nil {
		ignored = v.plan.Ignored[name]
	}
	if ignored != nil || v.plan == nil || v.plan.Refusal != nil {
		entries, err := v.d.ReadDir(dir)
		hasMeta := slices.ContainsFunc(entries, func(e disk.Entry) bool { return e.Name == metaName })
		if errors.Is(err, fs.ErrPermission) || (err == nil && len(basesOf(entries)) == 0 && !hasMeta) {
			return v.note(at(dir, 0, 0), "a directory that belongs to no log; the broker ignores it")
		}
		if ignored != nil && hasMeta {
			return v.corrupt(at(path.Join(dir, metaName), 0, metaSize),
				"the broker ignores the directory: %v; if it is a copy, move it out of the data directory", ignored)
		}
	}
	v.logs = append(v.logs, name)
	return nil
}

// logVerifier checks one log directory.
type logVerifier struct {
	*run
	dir   string
	k     *checkpointState
	s     *logState         // the log's entry in the checkpoint; nil if unknown
	plan  *recovery.LogPlan // nil: unknown
	id    uint64
	meta  bool // id is valid
	has   map[string]bool
	bases []batch.Offset
	comp  compaction
}

// verifyLog checks a log directory against the checkpoint and the recovery plan, either of which may be nil.
func (r dirs) verifyLog(dir string, entries []disk.Entry, k *checkpointState, p *recovery.Plan) error {
	l := &logVerifier{run: r.run, dir: dir, k: k, has: map[string]bool{}, bases: basesOf(entries)}
	for _, e := range entries {
		l.has[e.Name] = true
	}

	id, ok, err := checkpoints(r).meta(path.Join(dir, metaName))
	if isMissing(err) {
		if err := r.corrupt(at(path.Join(dir, metaName), 0, 0),
			"the directory has no %s; restore the file, or move the directory out of the data directory", metaName); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}

	// Without a valid ID, the log cannot be found in the checkpoint.
	l.id, l.meta = id, ok
	if !ok {
		l.k = nil
	}
	if l.k != nil {
		l.s, l.plan = l.k.logs[id], logIn(p, id, path.Base(dir))
	}
	l.comp.seen = l.s != nil && l.s.compacted

	// A swap file counts as a segment, because the segments that it replaces may be gone already.
	for _, e := range entries {
		base, ok := baseOf(strings.TrimSuffix(e.Name, swapSuffix), logSuffix)
		if ok && strings.HasSuffix(e.Name, swapSuffix) {
			l.comp.seen = true
			if !slices.Contains(l.bases, base) {
				l.bases = append(l.bases, base)
			}
		}
	}
	slices.Sort(l.bases)

	if err := l.others(entries); err != nil {
		return err
	}
	if len(l.bases) == 0 && l.plan == nil {
		return l.corrupt(at(l.dir, 0, 0), "the log has no segments; restore them from a backup")
	}
	return l.segments()
}

// others checks the files that are not segments.
func (l *logVerifier) others(entries []disk.Entry) error {
	for _, e := range entries {
		name := path.Join(l.dir, e.Name)
		var err error
		switch {
		case e.Dir, isLookalike(e.Name):
			err = l.note(at(name, 0, 0), "not a file of the engine")
		case e.Name == metaName:
		case strings.HasSuffix(e.Name, sealSuffix), strings.HasSuffix(e.Name, indexSuffix),
			strings.HasSuffix(e.Name, timeSuffix), strings.HasSuffix(e.Name, logSuffix):
			err = l.sideFile(e.Name)
		default:
			if err = l.file(name); errors.Is(err, ErrUnknown) {
				err = l.note(at(name, 0, 0), "not a file of the engine")
			}
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// sideFile reports invalid names, and side files without a segment or a seal.
func (l *logVerifier) sideFile(name string) error {
	for _, suffix := range []string{sealSuffix, timeSuffix, indexSuffix, logSuffix} {
		if !strings.HasSuffix(name, suffix) {
			continue
		}
		base, ok := baseOf(name, suffix)
		if !ok {
			return l.corrupt(at(path.Join(l.dir, name), 0, 0),
				"invalid segment file name: want 20 digits and %s; move the file out of the directory", suffix)
		}
		if !slices.Contains(l.bases, base) {
			return l.note(at(path.Join(l.dir, name), 0, 0), "its .log is missing")
		}
		if suffix != logSuffix && !l.sealed(base) {
			return l.note(at(path.Join(l.dir, name), 0, 0), "its .seal is missing, so the broker does not use it")
		}
		return nil
	}
	return nil
}

// segments checks all segments, in order, each with its side files.
func (l *logVerifier) segments() error {
	next, known := batch.NoOffset, false
	for i, base := range l.bases {
		name := segmentPath(l.dir, base)
		if l.s != nil && i+1 < len(l.bases) && l.bases[i+1] <= l.s.start {
			if err := l.note(at(name, 0, 0),
				"the whole segment is below the log start offset %d; it is removed after the next checkpoint", l.s.start); err != nil {
				return err
			}
			continue
		}

		ext := l.k.extent(l.id, base)
		ext.limit = ext.next
		if i+1 < len(l.bases) && ext.all() {
			ext.limit = l.bases[i+1]
		}
		// Segments above the checkpoint need not follow one another, because recovery decides about them.
		if known && (ext.above == "" || ext.durable > 0) && (l.s == nil || base <= l.s.segment) {
			if err := l.follows(name, next, base); err != nil {
				return err
			}
		}
		if l.plan != nil && !l.o.Online { // a running engine may have compacted it since
			ext.final, _ = l.plan.RolledAt(base)
		}

		end, err := l.checkSegment(name, base, ext)
		if isMissing(err) {
			continue // deleted meanwhile
		} else if err != nil {
			return err
		}
		next, known = end, ext.above == ""
		if i+1 < len(l.bases) && !ext.cut {
			if err := l.chain(base, l.bases[i+1]); err != nil {
				return err
			}
		}
	}
	return l.comp.report(l.run)
}

// sealed reports whether a segment has a seal. The engine uses the other side files only through their seal, so without
// one they may be stale.
func (l *logVerifier) sealed(base batch.Offset) bool {
	return l.has[fmt.Sprintf("%020d%s", base, sealSuffix)]
}

// rewritten reports whether the next start writes to a segment, which replaces its side files and its bytes above the
// checkpoint.
func (l *logVerifier) rewritten(base batch.Offset) bool {
	if l.plan == nil || l.plan.Verdict == recovery.Offline {
		return false
	}
	_, writes := l.plan.Overwrites(base)
	return writes
}

func segmentPath(dir string, base batch.Offset) string {
	return path.Join(dir, fmt.Sprintf("%020d%s", base, logSuffix))
}

// chain checks that the next segment is the one that this segment's seal names.
func (l *logVerifier) chain(base, next batch.Offset) error {
	h, ok, err := l.head(base)
	// A seal of another log is skipped, because checkSegment has reported it.
	if err != nil || !ok || h.end == next || l.rewritten(base) || l.rewritten(h.end) || (l.meta && h.log != l.id) {
		return err
	}
	if l.has[fmt.Sprintf("%020d%s%s", base, logSuffix, swapSuffix)] {
		return nil // the swap file replaces the following segments too
	}
	name := segmentPath(l.dir, h.end)
	return l.corrupt(at(name, 0, 0).offsets(min(h.end, next), max(h.end, next)),
		"the seal of segment %d says that the next segment begins at offset %d, but it begins at %d: a file is missing or was added; restore the log from a backup",
		base, h.end, next)
}

// head reads a seal's header, if it exists and is valid.
func (l *logVerifier) head(base batch.Offset) (h sealHead, ok bool, err error) {
	if !l.sealed(base) {
		return h, false, nil
	}
	q := l.quietly()
	w, err := q.open(path.Join(l.dir, fmt.Sprintf("%020d%s", base, sealSuffix)))
	if isMissing(err) {
		return h, false, nil
	} else if err != nil {
		return h, false, err
	}
	defer w.close()
	return seals{q}.sealHeader(w)
}

// follows checks that a segment begins where the one before it ends.
func (l *logVerifier) follows(name string, next, base batch.Offset) error {
	if base < next {
		return l.corrupt(at(name, 0, 0).offsets(base, next),
			"the segment overlaps the previous one, which ends at offset %d; restore one of them from a backup", next)
	}
	if base > next && !l.o.Compacted {
		l.comp.gap(at(name, 0, 0).offsets(next, base))
	}
	return nil
}

// watched is a Sink that notes whether a file, or any if that is "", is reported as corrupt.
type watched struct {
	Sink
	file    string
	corrupt bool
}

func (w *watched) Finding(f Finding) error {
	w.corrupt = w.corrupt || (f.Damage && (w.file == "" || f.File == w.file))
	return w.Sink.Finding(f)
}

// checkSegment checks a segment and its side files.
func (l *logVerifier) checkSegment(name string, base batch.Offset, ext extent) (next batch.Offset, err error) {
	beside := func(suffix string) string {
		if n := fmt.Sprintf("%020d%s", base, suffix); l.has[n] && l.sealed(base) && !l.rewritten(base) {
			return path.Join(l.dir, n)
		}
		return ""
	}

	for _, x := range []struct {
		suffix string
		entry  int64
	}{{indexSuffix, indexEntry}, {timeSuffix, timeEntry}} {
		if n := beside(x.suffix); n != "" {
			if err := (indexes{l.run}).index(n, x.suffix, x.entry); err != nil && !isMissing(err) {
				return base, err
			}
		}
	}

	log := &watched{Sink: l.sink, file: name}
	if n := beside(sealSuffix); n != "" {
		sealRun := *l.run
		sealRun.sink = log
		if err := (seals{&sealRun}).seal(n); err != nil && !isMissing(err) {
			return base, err
		}
		h, ok, err := l.head(base)
		if err != nil {
			return base, err
		}
		if ok && l.meta && h.log != l.id {
			if err := l.corrupt(at(n, 112, 120),
				"it seals a segment of log %d, but this is log %d: files were mixed up; restore them from a backup",
				h.log, l.id); err != nil {
				return base, err
			}
		}
		if ok && ext.all() {
			ext.prefixes, ext.sumSource = h.prefixes, "its seal"
		}
	}

	// If the .log is corrupt, a comparison would blame the indexes, and advise removing the seal that proves the
	// corruption.
	index, timeIndex := beside(indexSuffix), beside(timeSuffix)
	if log.corrupt {
		index, timeIndex = "", ""
	}
	check, err := indexes{l.run}.openIndexCheck(index, timeIndex, base)
	if err != nil {
		return base, err
	}
	defer check.close()
	return l.segment(name, ext, check, &l.comp)
}
