package inspect

import (
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/recovery"
)

const (
	lockName          = ".lock"
	scrubName         = ".scrub"
	socketName        = "broker.sock" // created by a running broker
	memberName        = "member"      // a cluster member's identity
	identityName      = "identity"    // marks a standalone broker's directory as restored
	setAsideName      = "set-aside"   // logs that the broker has replaced
	bucketName        = "remote"      // tiered storage without a URL
	checkpointName    = "checkpoint"
	amendmentName     = checkpointName + commit.AmendmentSuffix
	copyName          = checkpointName + commit.CopySuffix
	copyAmendmentName = copyName + commit.AmendmentSuffix
	watermarkName     = "checkpoint.hwm"
	remoteName        = "checkpoint.remote"    // what the broker knows about tiered records
	keyringName       = "inter-broker.keyring" // the broker's key from a replaced CA
	commitName        = "commit"
	metaName          = "log.meta"
	deletedSuffix     = ".deleted"
	tmpSuffix         = ".tmp"
	cleanedSuffix     = ".cleaned"
	swapSuffix        = ".swap"
	asideSuffix       = ".damaged" // or .damaged2, .damaged3, …: engine/repair renames to it
)

// ErrUnknown means that neither the name nor the first bytes identify an engine file.
var ErrUnknown = errors.New("not a file of the engine")

// Path prints or verifies a data directory, a log directory, the commit log directory, or a file. name must be absolute
// or include its parent directories, because neighboring files are read too. Errors: ErrUnknown, errors from the sink,
// I/O errors.
func Path(d disk.FS, name string, o Options, sink Sink) error {
	name = path.Clean(name)
	r := &run{d: d, o: o, sink: sink}
	if f, err := d.Open(name); err == nil {
		_ = f.Close() // read-only
		return r.file(name)
	}
	entries, err := d.ReadDir(name)
	if err != nil {
		return r.file(name) // it gives the more useful error
	}
	has := func(n string) bool {
		return slices.ContainsFunc(entries, func(e disk.Entry) bool { return e.Name == n })
	}
	switch {
	case has(metaName):
		return dirs{r}.logDirAlone(name)
	case has(checkpointName), has(commitName):
		return dirs{r}.dataDir(name, entries)
	case slices.ContainsFunc(entries, func(e disk.Entry) bool { return isCommit(e.Name) }):
		return dirs{r}.commitDirAlone(name)
	case slices.ContainsFunc(entries, func(e disk.Entry) bool { _, ok := baseOf(e.Name, logSuffix); return ok }):
		return dirs{r}.logDirAlone(name)
	case slices.ContainsFunc(entries, func(e disk.Entry) bool { return e.Dir }):
		return dirs{r}.dataDir(name, entries)
	}
	return fmt.Errorf("%s: %w: a data directory holds a checkpoint, and a log directory holds %s and segments", name, ErrUnknown, metaName)
}

// File is Path for a single file. A segment is checked against its data directory's checkpoint, if there is one.
func File(d disk.FS, name string, o Options, sink Sink) error {
	r := &run{d: d, o: o, sink: sink}
	return r.file(path.Clean(name))
}

func isCommit(name string) bool {
	return strings.HasSuffix(name, commitSuffix) || strings.HasSuffix(name, spareSuffix)
}

// isLookalike reports whether a file has only the suffix of a segment's file, so that the engine ignores it.
func isLookalike(name string) bool {
	suffixes := []string{logSuffix, logSuffix + swapSuffix, sealSuffix, indexSuffix, timeSuffix}
	return !logdir.IsNumbered(name) && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) })
}

// quietly returns a run that reports nothing, for auxiliary reads.
func (r *run) quietly() *run {
	return &run{d: r.d, o: Options{Verify: true}, sink: r.sink, quiet: true}
}

// loadIfValid returns a checkpoint, or nil if it is missing or invalid.
func (r checkpoints) loadIfValid(name string) *checkpointState {
	k, err := checkpoints{r.quietly()}.checkpoint(name, true)
	if err != nil {
		return nil
	}
	return k
}

// file shows and checks one file.
func (r *run) file(name string) error {
	r.rows = 0
	err := r.fileOf(name, path.Base(name))
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// fileOf dispatches on the file's name or, failing that, on its first bytes.
func (r *run) fileOf(name, base string) error {
	switch {
	case strings.HasSuffix(base, logSuffix+swapSuffix):
		if err := r.note(at(name, 0, 0), "a compacted segment; the next start swaps it in"); err != nil {
			return err
		}
		_, err := r.segment(name, everything, nil, nil)
		return err
	case strings.HasSuffix(base, tmpSuffix), strings.HasSuffix(base, deletedSuffix), strings.HasSuffix(base, logSuffix+cleanedSuffix):
		if err := r.note(at(name, 0, 0), "a leftover of interrupted work; the next start removes it"); err != nil || r.o.Verify {
			return err
		}
		lenient := *r
		lenient.quiet = true
		return lenient.fileOf(name, leftoverOf(base))
	case isAside(base):
		if err := r.note(at(name, 0, 0), "a corrupt file that a repair moved aside; it is not used"); err != nil || r.o.Verify {
			return err
		}
		lenient := *r
		lenient.quiet = true
		return lenient.fileOf(name, leftoverOf(base))
	case base == lockName:
		return checkpoints{r}.line(name, "lock", "process")
	case base == scrubName:
		return checkpoints{r}.line(name, "scrub", "rounds")
	case base == logdir.ClockFile:
		return checkpoints{r}.line(name, "clock", "state")
	case base == checkpointName, base == amendmentName, base == copyName, base == copyAmendmentName:
		_, err := checkpoints{r}.checkpoint(name, false)
		return err
	case base == watermarkName:
		return r.watermarks(name)
	case base == logdir.ErasedFile:
		return r.erased(name)
	case base == logdir.DivergedFile:
		return r.note(at(name, 0, 0), "the log may have records of a history that the metadata quorum has lost")
	case base == logdir.KeepFile:
		return r.note(at(name, 0, 0), "the log was being set aside")
	case base == metaName:
		_, _, err := checkpoints{r}.meta(name)
		return err
	case base == logstate.SnapshotFile, base == logstate.StartSnapshotFile:
		return snapshots{r}.snapshot(name)
	case strings.HasSuffix(base, commitSuffix):
		return dirs{r}.commitLog(name, nil)
	case strings.HasSuffix(base, spareSuffix):
		spare := *r
		spare.quiet = true // a spare's content is irrelevant
		return dirs{&spare}.commitLog(name, nil)
	case strings.HasSuffix(base, sealSuffix):
		return seals{r}.seal(name)
	case strings.HasSuffix(base, timeSuffix), strings.HasSuffix(base, indexSuffix):
		return r.indexFile(name)
	case strings.HasSuffix(base, txnSuffix):
		return indexes{r}.txnIndex(name)
	case strings.HasSuffix(base, logSuffix):
		return r.segmentFile(name)
	}
	return r.fileByMagic(name)
}

// isAside reports whether name is that of a file that a repair has moved aside.
func isAside(name string) bool {
	return strings.HasSuffix(strings.TrimRight(name, "0123456789"), asideSuffix)
}

// leftoverOf returns a leftover's original or intended name.
func leftoverOf(name string) string {
	if isAside(name) {
		name = strings.TrimRight(name, "0123456789")
	}
	for _, suffix := range []string{tmpSuffix, deletedSuffix, cleanedSuffix, asideSuffix} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

// fileByMagic identifies a file with an unknown name by its first bytes.
func (r *run) fileByMagic(name string) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	b, err := w.bytes(0, int(min(w.size, batch.HeaderSize)))
	w.close()
	if err != nil {
		return err
	}

	magic := ""
	if len(b) >= 8 {
		magic = string(b[:8])
	}
	switch magic {
	case checkpointMagic:
		return r.fileOf(name, checkpointName)
	case metaMagic:
		return r.fileOf(name, metaName)
	case snapshotMagic:
		return r.fileOf(name, logstate.SnapshotFile)
	case commitMagic:
		return r.fileOf(name, commitSuffix)
	case sealMagic:
		return r.fileOf(name, sealSuffix)
	}
	if n, err := batch.SizeOf(b); err == nil && n <= w.size {
		return r.fileOf(name, logSuffix)
	}
	return fmt.Errorf("%s: %w: unknown name and unknown content", name, ErrUnknown)
}

// segmentFile inspects a single .log, using the data directory's checkpoint if it can be read.
func (r *run) segmentFile(name string) error {
	ext, comp := everything, &compaction{}
	if base, ok := baseOf(name, logSuffix); ok {
		dir := path.Dir(name)
		id, good, err := checkpoints{r.quietly()}.meta(path.Join(dir, metaName))
		if k := (checkpoints{r}).loadIfValid(path.Join(path.Dir(dir), checkpointName)); k != nil && good && err == nil {
			ext = k.extent(id, base)
			comp.seen = k.logs[id] != nil && k.logs[id].compacted
		}
	}
	if _, err := r.segment(name, ext, nil, comp); err != nil {
		return err
	}
	return comp.report(r)
}

// indexFile inspects a single index. Its .log, if present, is read only to check the entries.
func (r *run) indexFile(name string) error {
	suffix, entry := indexSuffix, int64(indexEntry)
	offsets, times := name, ""
	if strings.HasSuffix(name, timeSuffix) {
		suffix, entry, offsets, times = timeSuffix, timeEntry, "", name
	}
	if err := (indexes{r}).index(name, suffix, entry); err != nil {
		return err
	}
	base, ok := baseOf(name, suffix)
	log := strings.TrimSuffix(name, suffix) + logSuffix
	if f, err := r.d.Open(log); !ok || err != nil {
		return r.note(at(name, 0, 0), "its .log is missing, so only the order of the entries was checked")
	} else {
		_ = f.Close() // read-only
	}
	silent := *r
	silent.quiet, silent.o.Verify = true, true
	check, err := indexes{&silent}.openIndexCheck(offsets, times, base)
	if err != nil {
		return err
	}
	defer check.close()
	check.reportTo = r
	_, err = silent.segment(log, everything, check, nil)
	return err
}

// extent returns what the checkpoint guarantees about a segment.
func (k *checkpointState) extent(id uint64, base batch.Offset) extent {
	if k == nil {
		return everything
	}
	s := k.logs[id]
	if s == nil {
		if k.clean {
			return everything
		}
		s = &logState{id: id} // created after the checkpoint
	}
	if base < s.segment {
		ext := everything
		if sum := s.rolled[base]; sum != 0 && (k.clean || !s.compacted) { // otherwise compaction may have rewritten it since
			ext.prefixes, ext.sumSource = sum, "the checkpoint"
		}
		return ext
	}
	ext := extent{next: batch.NoOffset, limit: batch.NoOffset, cut: s.truncating}
	if base == s.segment {
		ext.durable, ext.next, ext.prefixes, ext.sumSource, ext.gap = s.position, s.end, s.prefixes, "the checkpoint", s.compacted
	}
	flags := commit.LogState{Truncating: s.truncating, Unlogged: s.unlogged, Placing: s.placing}
	if recovery.ModeOf(flags, k.clean) != recovery.Closed {
		ext.above = "it is above the checkpoint, where the next start decides what to keep"
	}
	return ext
}

// all reports whether the whole segment must be intact.
func (e extent) all() bool { return e.durable == math.MaxInt64 }
