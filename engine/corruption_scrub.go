package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// This file looks for corruption before a reader meets it. The verifier checks one log, and the scrubber runs it on all
// logs in the background.

// Verify checks every byte of every segment of the open logs, quarantines corrupt ranges, and returns all known ones.
// If limit is not nil, Verify calls it before each read; it may block, and its error ends the verification and is
// returned.
func (e *Engine) Verify(limit func(n int) error) ([]Corruption, error) {
	var all []Corruption
	for _, l := range e.catalog.open() {
		found, err := l.Verify(limit)
		all = append(all, found...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// Verify is Engine.Verify for one log.
func (l *Log) Verify(limit func(n int) error) ([]Corruption, error) {
	if err := (verifier{l, limit}).segments(0, func(batch.Offset) {}); err != nil {
		return nil, err
	}
	return l.Corruptions(), nil
}

// verifier checks the segments of one log.
type verifier struct {
	l     *Log
	limit func(n int) error // may be nil
}

// segments checks the segments that start at or above from. After each, it calls done with the offset at which to
// resume.
func (v verifier) segments(from batch.Offset, done func(next batch.Offset)) error {
	if err := v.l.writePending(); err != nil {
		return err
	}

	all := v.l.segments.acquireAll()
	for i, p := range all {
		var err error
		if p.seg.Base >= from {
			err = v.segment(p)
		}
		for errors.Is(err, errInterrupted) {
			err = v.segment(p)
		}
		_ = p.seg.Release() // read-only

		// The error of a segment that has left the log meanwhile does not count.
		if errors.Is(err, fault.ErrStopped) || (err != nil && v.l.segments.has(p)) {
			release(all[i+1:])
			return err
		}
		done(p.seg.Base + 1)
	}
	return nil
}

// acquireAll acquires and returns all segments.
func (x *segmentList) acquireAll() []*logSegment {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Clone(x.list)
	for _, p := range all {
		p.seg.Acquire()
	}
	return all
}

func release(parts []*logSegment) {
	for _, p := range parts {
		_ = p.seg.Release() // read-only
	}
}

func (v verifier) segment(p *logSegment) error {
	if err := v.batches(p); err != nil || !p.seg.Sealed() {
		return err
	}
	return v.sideFiles(p)
}

// sideFiles checks a sealed segment's side files. If one is corrupt, it removes the seal.
//
// Files are opened by name, and the segment may be compacted, truncated or trimmed concurrently. A finding therefore
// counts only if it recurs under the maintenance lock.
func (v verifier) sideFiles(p *logSegment) error {
	// The first check takes no lock, because nearly all files are intact.
	l, stopped := v.l, false
	found, err := v.checkSideFiles(p, func(n int) (err error) {
		if v.limit != nil {
			err = v.limit(n)
		}
		stopped = err != nil
		return err
	})
	if stopped || (err == nil && len(found) == 0) {
		return err
	}

	// Check again under the lock, unless the log was dropped or the segment has lost its seal meanwhile.
	c, ok := l.locks.lockMaintenance()
	if !ok {
		return nil
	}
	defer c.unlock()
	if _, err := seal.Read(l.dir.FS, l.dir.Path, p.seg.Base); !l.segments.has(p) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	found, err = v.checkSideFiles(p, c.limiter(pace.Seal))
	if c.removed(p) { // A trim has removed the segment and its files during the read.
		return nil
	}

	for _, d := range found {
		l.e.o.Logger.Warn("segment side file is corrupt; it will be rebuilt at the next start", "log", l.name,
			"path", d.Path, "err", d.Err)
	}
	if err == nil && len(found) > 0 && l.segments.has(p) {
		err = l.e.vol.ClassifyOpen(l.dir.Unseal(p.seg.Base))
	}
	return err
}

func (v verifier) checkSideFiles(p *logSegment, limit func(n int) error) (found []seal.Corruption, err error) {
	err = seal.VerifySideFiles(v.l.dir.FS, v.l.dir.Path, p.seg.Base, limit, func(d seal.Corruption) { found = append(found, d) })
	return found, err
}

// verifyStep is how many bytes of a segment are checked at once.
const verifyStep = 1 << 20

// batches checks every byte of a segment, and quarantines what is corrupt.
func (v verifier) batches(p *logSegment) error {
	v.l.mu.Lock()
	size, sums := p.seg.Size(), p.seg.Sums()
	v.l.mu.Unlock()
	in := p.scan(sums, cold.Bypass)
	defer in.close()

	for pos := int64(0); pos < size; {
		step := min(verifyStep, size-pos)
		if v.limit != nil {
			if err := v.limit(int(step)); err != nil {
				return err
			}
		}

		err := in.check(pos, pos+step)
		pos += step
		if d, ok := errors.AsType[*segment.Corruption](err); ok {
			p.quarantine(p.corruptionOf(d))
			pos, err = d.Resume, nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// logdir.ScrubFile stores the scrubber's position, so that a pass continues across restarts. It is one line of text,
// replaced atomically:
//
//	ENDED LOG SEGMENT
//
// ENDED is when the last complete pass ended, in Unix milliseconds. The current pass resumes at the first segment at or
// after base offset SEGMENT, in the first log at or after ID LOG. If the file is missing or malformed, the scrubber
// starts over after one interval.
const scrubBytes = 64 // more than three numbers need

// scrubPosition is the content of the scrub file.
type scrubPosition struct {
	ended   time.Time
	log     uint64
	segment batch.Offset
}

func (r *scrubPosition) line() []byte {
	return fmt.Appendf(nil, "%d %d %d\n", r.ended.UnixMilli(), r.log, r.segment)
}

func parseScrubPosition(b []byte) (r scrubPosition, ok bool) {
	var ended int64
	if n, err := fmt.Sscanf(string(b), "%d %d %d\n", &ended, &r.log, &r.segment); err != nil || n != 3 {
		return scrubPosition{}, false
	}
	r.ended = time.UnixMilli(ended)
	return r, string(r.line()) == string(b)
}

// The scrubber waits scrubStartDelay after a start, and saves its position every scrubSaveInterval. A restart rereads
// the data since the last save.
const (
	scrubStartDelay   = 5 * time.Minute
	scrubSaveInterval = time.Minute
)

// scrubber verifies data on disk before a reader needs it.
type scrubber struct{ e *Engine }

// run verifies all logs repeatedly, at a limited rate.
func (x *scrubber) run() {
	e := x.e
	if e.o.ScrubInterval < 0 || !e.vol.Pause(min(e.o.ScrubInterval, scrubStartDelay)) {
		return
	}
	r, wait := e.scrubber.load()
	for e.vol.Pause(wait) {
		if err := e.scrubber.scrub(&r); errors.Is(err, fault.ErrStopped) {
			return
		} else if err != nil {
			e.o.Logger.Warn("scrub incomplete; retrying later", "err", err)
		} else {
			e.count.scrubs.Add(1)
		}
		wait = e.o.ScrubInterval
	}
}

// load returns the position that the previous run saved, and the time until the next pass is due.
func (x *scrubber) load() (r scrubPosition, wait time.Duration) {
	e := x.e
	now := e.vol.SteadyTime()
	b, err := disk.ReadFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), scrubBytes)
	r, ok := parseScrubPosition(b)
	if err != nil || !ok {
		r = scrubPosition{ended: now}
		e.scrubber.save(&r)
	}
	ago, ok := since(r.ended, now)
	if !ok { // The last pass has an impossible time, so the clock was or is wrong.
		return r, 0
	}
	return r, max(e.o.ScrubInterval-ago, 0)
}

// save writes the position. If a resource is exhausted, the next run merely rereads more.
func (x *scrubber) save(r *scrubPosition) {
	e := x.e
	if e.Err() == nil {
		// Classify fails the volume for any other error.
		_ = e.vol.Classify(disk.ReplaceFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), r.line()))
	}
}

// scrub runs or resumes one pass. A read error in one log does not stop it.
func (x *scrubber) scrub(r *scrubPosition) error {
	e := x.e
	limit := func(n int) error {
		e.count.scrubbed.Add(int64(n))
		if !e.pacer.Wait(pace.Scrub, int64(n), e.vol.Failed()) {
			return fault.ErrStopped
		}
		return nil
	}

	// The order of the IDs is the same after a restart, so the saved position can resume the pass.
	logs := e.catalog.open()
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(a.id, b.id) })
	noted := e.vol.Elapsed()
	var all error
	for _, l := range logs {
		if l.id < r.log {
			continue
		}
		if l.id > r.log {
			r.log, r.segment = l.id, 0
		}
		err := (verifier{l, limit}).segments(r.segment, func(next batch.Offset) {
			r.segment = next
			if now := e.vol.Elapsed(); now-noted > scrubSaveInterval {
				e.scrubber.save(r)
				noted = now
			}
		})
		if errors.Is(err, fault.ErrStopped) {
			e.scrubber.save(r)
			return err
		}
		all = errors.Join(all, err)
	}

	*r = scrubPosition{ended: e.vol.SteadyTime()}
	e.scrubber.save(r)
	return all
}
