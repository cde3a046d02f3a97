package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// verifier cross-checks all files of a data directory. It is a dry run of recovery.
type verifier struct {
	*run
	dir          string
	logs         []string         // log directories
	k            *checkpointState // nil if there is no valid checkpoint
	mark         string           // markOf when k was read, or before
	found        map[uint64]string
	dropped      map[uint64]bool         // dropped by a frame above the checkpoint
	stray        map[uint64]string       // by log ID, the finding for a log without a directory
	state        map[uint64]*logState    // as replay would leave it
	bad          map[uint64]func() error // reports why the replay of a log fails, unless a later frame drops the log
	unidentified map[string]bool         // directories without a readable log ID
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
			return dirs{r}.verifyLog(logPath, files, v.k)
		})
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// parts checks everything but the logs themselves.
func (v *verifier) parts() error {
	v.found, v.dropped, v.stray = map[uint64]string{}, map[uint64]bool{}, map[uint64]string{}
	v.state, v.bad, v.unidentified = map[uint64]*logState{}, map[uint64]func() error{}, map[string]bool{}
	entries, err := v.d.ReadDir(v.dir)
	if err != nil {
		return err
	}
	hasCommit := false
	for _, e := range entries {
		name := path.Join(v.dir, e.Name)
		var err error
		switch {
		case e.Dir && e.Name == commitName:
			hasCommit = true
		case e.Dir && (e.Name == "lost+found" || e.Name == bucketName || e.Name == setAsideName):
		case e.Name == lockName, e.Name == socketName, e.Name == memberName, e.Name == remoteName, e.Name == checkpointName:
		case e.Dir && (strings.HasSuffix(e.Name, newSuffix) || strings.HasSuffix(e.Name, deletedSuffix)):
			err = v.note(at(name, 0, 0), "a partly created or partly removed log; the next start removes it")
		case e.Dir:
			v.logs = append(v.logs, e.Name)
		default:
			if err = v.file(name); errors.Is(err, ErrUnknown) {
				err = v.note(at(name, 0, 0), "not a file of the engine")
			}
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	if err := v.readIDs(v.logs); err != nil {
		return err
	}
	v.mark = v.markOf(path.Join(v.dir, checkpointName))
	if err := v.loadCheckpoint(len(v.logs) > 0 || hasCommit); err != nil {
		return err
	}
	if err := v.skipOrphans(); err != nil {
		return err
	}
	if hasCommit {
		if err := v.commitLog(); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(v.bad)) {
		if err := v.bad[id](); err != nil {
			return err
		}
	}
	if err := v.skipDropped(); err != nil {
		return err
	}
	return v.missing()
}

// skipDropped notes the directories of logs that the commit log drops. The checkpoint may already omit them.
func (v *verifier) skipDropped() error {
	for _, id := range slices.Sorted(maps.Keys(v.dropped)) {
		if i := slices.Index(v.logs, v.found[id]); i >= 0 {
			v.logs = slices.Delete(v.logs, i, i+1)
			if err := v.note(at(path.Join(v.dir, v.found[id]), 0, 0), "a dropped log; the next start removes it"); err != nil {
				return err
			}
		}
	}
	return nil
}

// skipOrphans notes directories that have no log.meta, no segment and no checkpoint entry.
func (v *verifier) skipOrphans() error {
	known := map[string]bool{}
	if v.k != nil {
		for _, s := range v.k.logs {
			known[s.name] = true
		}
	}
	var logs []string
	for _, name := range v.logs {
		entries, err := v.d.ReadDir(path.Join(v.dir, name))
		if v.unidentified[name] && !known[name] && (errors.Is(err, fs.ErrPermission) || err == nil && len(basesOf(entries)) == 0 &&
			!slices.ContainsFunc(entries, func(e disk.Entry) bool { return e.Name == metaName })) {
			if err := v.note(at(path.Join(v.dir, name), 0, 0), "a directory that belongs to no log; the broker ignores it"); err != nil {
				return err
			}
			delete(v.unidentified, name)
			continue
		}
		logs = append(logs, name)
	}
	v.logs = logs
	return nil
}

// readIDs reads the log ID of each directory.
func (v *verifier) readIDs(names []string) error {
	for _, name := range names {
		dir := path.Join(v.dir, name)
		id, ok, err := checkpoints{v.quietly()}.meta(path.Join(dir, metaName)) // verifyLog reports any problem
		if isMissing(err) || err == nil && !ok {
			v.unidentified[name] = true
			continue
		} else if err != nil {
			return err
		}
		if other, twice := v.found[id]; twice {
			err := v.corrupt(at(path.Join(dir, metaName), 0, metaSize),
				"%s and %s claim the same log ID %d; move the copy out of the data directory", dir, path.Join(v.dir, other), id)
			if err != nil {
				return err
			}
		}
		v.found[id] = name
	}
	return nil
}

func (v *verifier) loadCheckpoint(used bool) error {
	name := path.Join(v.dir, checkpointName)
	k, err := checkpoints{v.run}.checkpoint(name, true)
	if isMissing(err) {
		if !used {
			return nil
		}
		return v.corrupt(at(name, 0, 0), "the checkpoint is missing, but the directory holds logs; restore it from a backup")
	}
	if err != nil {
		return err
	}
	v.k = k
	if k == nil {
		return nil
	}
	for id, s := range k.logs {
		copied := *s
		v.state[id] = &copied
	}
	return nil
}

// commitLog checks every frame, and simulates the replay of those above the checkpoint.
func (v *verifier) commitLog() error {
	p := &replay{}
	if v.k != nil {
		p.unnamed = v.k.file == 0
		p.from, p.clean, p.each = v.k.lsn, v.k.clean, func(file string, f frame, e entry) error {
			if p.gap {
				return nil // the gap is already reported
			}
			return v.redo(file, f, e)
		}
	}
	dir := path.Join(v.dir, commitName)
	if v.k != nil && !v.k.clean && v.k.file > 0 {
		name := path.Join(dir, fmt.Sprintf("%020d%s", v.k.file-1, commitSuffix))
		if f, err := v.d.Open(name); err == nil {
			_ = f.Close() // read-only
		} else if !isMissing(err) {
			return err
		} else if err := v.corrupt(at(name, 0, 0),
			"the newest commit log file, which the checkpoint names, is missing; restore it from a backup"); err != nil {
			return err
		}
	}
	err := dirs{v.run}.commitDir(dir, p)
	if isMissing(err) {
		return nil
	}
	if err == nil && p.next != "" {
		err = v.corrupt(at(p.next, 0, 0),
			"the file is missing, but the previous one says that the commit log continues here; restore it from a backup")
	}
	return err
}

// redo simulates the recovery of one entry.
func (v *verifier) redo(file string, f frame, e entry) error {
	_, exists := v.found[e.log]
	switch {
	case e.kind == kindDrop:
		v.dropped[e.log] = true
		delete(v.stray, e.log)
		delete(v.bad, e.log) // the checkpoint may already omit the log
		return nil
	case !exists:
		if !v.dropped[e.log] {
			v.stray[e.log] = fmt.Sprintf("%s holds records of log %d at LSN %d, but the log has no directory and was not dropped; restore the directory from a backup",
				file, e.log, f.lsn)
		}
		return nil
	case e.kind == kindTrim || v.bad[e.log] != nil:
		return nil
	}
	s := v.state[e.log]
	if s == nil {
		s = &logState{id: e.log}
		v.state[e.log] = s
	}
	if f.lsn < s.lsn || e.next <= s.end {
		return nil
	}
	// These are the conditions of recovery. Only a compacted log may have offset gaps.
	follows := e.base == s.end || s.compacted && e.base > s.end
	sameSegment := e.segment == s.segment && e.position == s.position
	newSegment := e.position == 0 && (e.segment == s.end || s.emptied(e.segment))
	if !follows || !sameSegment && !newSegment {
		where := at(file, f.pos, f.pos+f.size()).offsets(s.end, e.base)
		why := fmt.Sprintf("log %d (%s) ends at offset %d (byte %d of segment %d), but the commit log continues at LSN %d with offset %d at byte %d of segment %d",
			e.log, v.found[e.log], s.end, s.position, s.segment, f.lsn, e.base, e.position, e.segment)
		v.bad[e.log] = func() error { return v.corrupt(where, "%s", why) }
		return nil
	}
	s.end, s.segment, s.position = e.next, e.segment, e.position+e.size
	if e.kind == kindPlaced {
		return v.placed(f, e)
	}
	return nil
}

// emptied reports whether the segment at base may be empty although the log ends above base. That happens when a
// compacted log is truncated in a gap at the start of that segment.
func (s *logState) emptied(base batch.Offset) bool {
	return s.compacted && base > s.segment && base < s.end
}

// missing reports logs that are in the checkpoint or the commit log but have no directory.
func (v *verifier) missing() error {
	var all []string
	if v.k != nil {
		for id, s := range v.k.logs {
			if _, ok := v.found[id]; !ok && !v.dropped[id] && !v.unidentified[s.name] {
				delete(v.stray, id)
				all = append(all, fmt.Sprintf("the directory of log %d, %q, is missing; restore it from a backup", id, s.name))
			}
		}
	}
	for id, why := range v.stray {
		if s := v.state[id]; s == nil && len(v.unidentified) > 0 || s != nil && v.unidentified[s.name] {
			continue // its corrupt log.meta is reported
		}
		all = append(all, why)
	}
	slices.Sort(all)
	for _, why := range all {
		if err := v.corrupt(at(path.Join(v.dir, checkpointName), 0, 0), "%s", why); err != nil {
			return err
		}
	}
	return nil
}

// logVerifier checks one log directory.
type logVerifier struct {
	*run
	dir   string
	k     *checkpointState
	s     *logState // of the checkpoint; nil: unknown
	id    uint64
	meta  bool // id is valid
	has   map[string]bool
	bases []batch.Offset
	comp  compaction
}

func (r dirs) verifyLog(dir string, entries []disk.Entry, k *checkpointState) error {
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
	if l.id, l.meta = id, ok; !ok {
		l.k = nil
	}
	if l.k != nil {
		if l.s = l.k.logs[id]; l.s == nil && l.k.clean {
			if err := r.corrupt(at(dir, 0, 0),
				"the checkpoint of a clean shutdown does not list log %d; restore it from a backup, or move the directory out of the data directory", id); err != nil {
				return err
			}
		}
	}
	l.comp.seen = l.s != nil && l.s.compacted
	for _, e := range entries { // a swap file counts as a segment, and those that it replaces may be gone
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
	if err := l.ends(); err != nil {
		return err
	}
	return l.segments()
}

// others checks the files that are not segments.
func (l *logVerifier) others(entries []disk.Entry) error {
	for _, e := range entries {
		name := path.Join(l.dir, e.Name)
		var err error
		switch {
		case e.Dir:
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

// ends checks that the first and last segments that the checkpoint implies exist.
func (l *logVerifier) ends() error {
	if len(l.bases) == 0 {
		return l.corrupt(at(l.dir, 0, 0), "the log has no segments; restore them from a backup")
	}
	if l.s == nil {
		return nil
	}
	if !slices.Contains(l.bases, l.s.segment) {
		name := path.Join(l.dir, fmt.Sprintf("%020d%s", l.s.segment, logSuffix))
		if err := l.corrupt(at(name, 0, l.s.position),
			"the segment in which the checkpoint says that the log ends is missing; restore it from a backup"); err != nil {
			return err
		}
	}
	if first := l.bases[0]; first > l.s.start && l.s.start < l.s.end {
		return l.corrupt(at(l.dir, 0, 0).offsets(l.s.start, first),
			"the log starts at offset %d, but its first segment at %d: segments are missing; restore them from a backup", l.s.start, first)
	}
	return nil
}

// segments checks all segments, in order, each with its side files.
func (l *logVerifier) segments() error {
	next, known := batch.NoOffset, false
	for i, base := range l.bases {
		name := path.Join(l.dir, fmt.Sprintf("%020d%s", base, logSuffix))
		if l.s != nil && i+1 < len(l.bases) && l.bases[i+1] <= l.s.start {
			if err := l.note(at(name, 0, 0),
				"the whole segment is below the log start offset %d; it is removed after the next checkpoint", l.s.start); err != nil {
				return err
			}
			continue
		}
		ext := l.k.extent(l.id, base)
		if ext.limit = ext.next; i+1 < len(l.bases) && ext.all() {
			ext.limit = l.bases[i+1]
		}
		if known && (ext.above == "" || ext.durable > 0) && (l.s == nil || !l.s.emptied(base)) {
			if err := l.follows(name, next, base); err != nil {
				return err
			}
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

// chain checks that the next segment is the one that this segment's seal names.
func (l *logVerifier) chain(base, next batch.Offset) error {
	h, ok, err := l.head(base)
	if err != nil || !ok || h.end == next || l.meta && h.log != l.id { // another log's seal is already reported
		return err
	}
	if l.has[fmt.Sprintf("%020d%s%s", base, logSuffix, swapSuffix)] {
		return nil // the swap file replaces the following segments too
	}
	name := path.Join(l.dir, fmt.Sprintf("%020d%s", h.end, logSuffix))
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

// watched is a Sink that notes whether a file is reported as corrupt.
type watched struct {
	Sink
	file    string
	corrupt bool
}

func (w *watched) Finding(f Finding) error {
	w.corrupt = w.corrupt || f.Damage && f.File == w.file
	return w.Sink.Finding(f)
}

// checkSegment checks a segment and its side files.
func (l *logVerifier) checkSegment(name string, base batch.Offset, ext extent) (next batch.Offset, err error) {
	beside := func(suffix string) string {
		if n := fmt.Sprintf("%020d%s", base, suffix); l.has[n] && l.sealed(base) {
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
	index, timeIndex := beside(indexSuffix), beside(timeSuffix)
	if log.corrupt { // the indexes would be blamed, with the advice to remove the seal
		index, timeIndex = "", ""
	}
	check, err := indexes{l.run}.openIndexCheck(index, timeIndex, base)
	if err != nil {
		return base, err
	}
	defer check.close()
	return l.segment(name, ext, check, &l.comp)
}
