package commit

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
)

// supply prepares commit-log files ahead of need and recycles old ones.
type supply struct {
	o    Options
	mu   lock.Mutex
	cond sync.Cond

	// used holds the files that no checkpoint has freed, in order of sequence. The last is ready if that is set, and
	// otherwise the committer's current file.
	used []*usedFile
	// ready is the prepared file, which the committer has not taken yet. It may be nil.
	ready *file
	// spare holds the files that can be reused. prepare takes the last.
	spare []spareFile
	// seq and base are the sequence and the first LSN of the next file to prepare.
	seq  uint64
	base LSN
	// names is the highest number in the name of a spare so far.
	names int

	// The caller of prepare owns these two fields. size is the size of new files. reserved is the next spare, whose
	// space is reserved but not filled, or nil.
	size     int64
	reserved *emptyFile

	preparing int64 // the size of the spare that prepare holds, or 0
	growthDue bool  // see requestGrowth
	wanted    int64 // see enlargeReady
	required  int64 // the file size that a waiting frame needs, or 0

	// backingOff is set while preparation pauses for lack of disk space or file descriptors. retry ends the pause.
	backingOff bool
	retry      *time.Timer

	// filling is set while zeros are being written to ready (fill.go). No zeros are written before busyUntil.
	filling   bool
	busyUntil time.Time

	// The periods of the wipe count from started. It runs while wiping is set (wipe.go).
	started time.Time
	wiping  bool

	// While bursting is set, the log may have more than Options.Files files, of up to limit bytes in total
	// (space.go).
	bursting bool
	limit    int64

	done    bool
	stopped chan struct{} // closed when done is set
	err     error

	// awaited is set while the committer waits for the next file.
	awaited atomic.Bool
	// contended is set if a frame was flushed since the last chunk of zeros.
	contended atomic.Bool
}

// retryDelay is how long the supply backs off after resource exhaustion, unless a file is recycled sooner.
const retryDelay = time.Second

// spareFile is a file of zeros or old frames.
type spareFile struct {
	name    string
	size    int64
	written int64 // the bytes after it may be only reserved (fill.go)
	old     oldFrames
}

type usedFile struct {
	spareFile
	sequence uint64
	end      LSN
}

// openSupply turns every file in the directory into a spare. A checkpoint must cover all of them.
func openSupply(o Options, at LSN) (*supply, error) {
	s := &supply{o: o, size: o.sizeFor(0), base: LSN(disk.PageUp(int64(at))), started: time.Now(), stopped: make(chan struct{})}
	s.cond.L = &s.mu
	l, err := list(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}

	s.names = l.highest
	for _, name := range l.spares {
		if err := s.adopt(name); err != nil {
			return nil, err
		}
	}

	// The sequence continues after the highest existing file, so that no name is used twice.
	for _, seq := range l.files {
		name := s.spareName()
		if err := o.FS.Rename(fileName(o.Dir, seq), name); err != nil {
			return nil, err
		}
		if err := s.adopt(name); err != nil {
			return nil, err
		}
		s.seq = seq + 1
	}

	if err := s.removeSurplus(); err != nil {
		return nil, err
	}
	if err := s.checkFreeSpace(); err != nil {
		return nil, err
	}
	s.fitDisk()
	return s, o.FS.SyncDir(o.Dir)
}

// checkFreeSpace fails if the required files would not fit on the disk.
func (s *supply) checkFreeSpace() error {
	need := int64(minFiles-len(s.spare)) * s.size
	if need <= 0 {
		return nil
	}
	free, err := s.o.FS.Free(s.o.Dir)
	if err != nil {
		return err
	}
	if free < need {
		return fmt.Errorf("%s: %w: the commit log needs %d MiB, but %d MiB are free; free some space or lower commit.log.file.bytes",
			s.o.Dir, syscall.ENOSPC, need>>20, free>>20)
	}
	return nil
}

// minFiles is the number of files that rotation requires: the current one and the next, whose space is reserved before
// the first entry is accepted. Further files are optional, so a full disk does not stop the commit log.
const minFiles = 2

// spareName returns an unused name for a spare.
func (s *supply) spareName() string {
	s.names++
	return path.Join(s.o.Dir, strconv.Itoa(s.names)+spareSuffix)
}

// adopt keeps a spare if it has a permitted size, and removes it otherwise.
func (s *supply) adopt(name string) error {
	f, err := s.o.FS.Open(name)
	if err != nil {
		return err
	}
	size, err := f.Size()
	written := disk.Written(f, size) &^ (disk.PageSize - 1)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}

	if size != s.o.sizeFor(size) {
		return s.o.FS.Remove(name)
	}
	s.spare = append(s.spare, spareFile{name, size, written, unknownFrames(size)})
	s.size = max(s.size, size)
	return nil
}

// first prepares and takes the first file, and reserves space for the second (minFiles).
func (s *supply) first() (*file, error) {
	f, err := s.prepare(false) // the disk is not in use yet
	if err != nil {
		return nil, err
	}
	if len(s.spare) == 0 {
		if s.reserved, err = beginSpare(s.o.FS, s.spareName(), s.size); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	// The file's frames must expire even if the committer never leaves it. Old ones have expired already.
	if f.old.end == 0 {
		f.old = f.old.overwritten(2 * disk.PageSize)
	}
	s.used = append(s.used, &usedFile{f.asSpare(), f.sequence, f.end()})
	return f, nil
}

// prepare turns a spare, or a new file, into the next file. One goroutine calls it at a time, and it does I/O without
// the lock. On error the spare is kept.
func (s *supply) prepare(background bool) (*file, error) {
	size, required := s.nextSize()

	s.mu.Lock()
	var spare spareFile
	if n := len(s.spare); n > 0 {
		spare, s.spare = s.spare[n-1], s.spare[:n-1]
	}
	s.preparing = spare.size
	h := header{sequence: s.seq, generation: newGeneration(), start: s.base, placing: s.o.Placing}
	s.mu.Unlock()

	// Obtain a file under a spare's name, replace it if it is too small, and then make it the next file.
	spare, err := s.asSpare(spare, size, background)
	if err == nil && background && spare.size < size {
		spare, err = s.enlarge(spare, size, required)
	}
	var f *file
	h.size = spare.size
	if err == nil {
		f, spare.name, err = takeSpare(s.o.FS, s.o.Dir, spare.name, h)
	}
	if err == nil && s.o.Direct {
		f.direct, _ = disk.OpenDirect(s.o.FS, spare.name) // without it the file's writes are buffered
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.preparing = spare.size
	if err != nil {
		if spare.name != "" {
			s.spare = append(s.spare, spare)
		}
		return nil, err
	}

	// The first page counts as written, because it holds the header.
	f.written = max(spare.written, disk.PageSize)
	f.old = spare.old
	s.seq = h.sequence + 1
	s.base = h.end()
	return f, nil
}

// asSpare creates a spare if f is zero, and otherwise renames a used file to a spare, so that a crash while the header
// is rewritten cannot leave a name and header that disagree. It syncs the directory even for an existing spare, because
// an earlier attempt may have failed to. It returns the file under its current name, if any, even on error.
func (s *supply) asSpare(f spareFile, size int64, background bool) (spareFile, error) {
	switch {
	case f.name == "":
		return s.newSpare(size, background)
	case strings.HasSuffix(f.name, spareSuffix):
		return f, s.o.FS.SyncDir(s.o.Dir)
	}
	name := s.spareName()
	if err := s.o.FS.Rename(f.name, name); err != nil {
		return f, err
	}
	f.name = name
	return f, s.o.FS.SyncDir(s.o.Dir)
}

// newSpare finishes the reserved file, or a new one of the given size if there is none.
func (s *supply) newSpare(size int64, background bool) (spareFile, error) {
	b := s.reserved
	if b == nil {
		var err error
		if b, err = s.createSpare(size); err != nil {
			return spareFile{}, err
		}
	}
	s.reserved = nil
	return b.finish(s.o.FS, background)
}

// isShortage reports whether an operation failed for lack of disk space, descriptors or memory, and may be retried.
func isShortage(err error) bool {
	return (disk.IsFull(err) || disk.IsResourceExhausted(err)) && !disk.SyncFailed(err)
}

// run keeps one file prepared, within the limit on files, until stop. While disk space or descriptors are exhausted,
// the log rotates through the existing files or waits. A failed sync is fatal whatever its cause (disk.D3).
func (s *supply) run(fail func(error)) {
	for s.wantsFile() {
		f, err := s.prepare(true)
		if isShortage(err) {
			s.backOff()
			continue
		}
		s.mu.Lock()
		if err != nil {
			s.err = err
		} else {
			s.ready = f
			s.used = append(s.used, &usedFile{f.asSpare(), f.sequence, f.end()})
		}
		s.mu.Unlock()
		s.cond.Broadcast()
		if err != nil {
			fail(err)
			return
		}
	}
}

// backOff pauses preparation for retryDelay.
func (s *supply) backOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backingOff = true
	if s.done {
		return // stopped, so no timer is needed
	}
	if s.retry != nil {
		s.retry.Stop()
	}
	s.retry = time.AfterFunc(retryDelay, func() {
		s.mu.Lock()
		s.backingOff = false
		s.mu.Unlock()
		s.cond.Broadcast()
	})
}

// wantsFile waits until a file should be prepared. It returns false if the supply is stopped.
func (s *supply) wantsFile() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.done && (s.backingOff || s.ready != nil || !s.obtainable()) {
		s.cond.Wait()
	}
	return !s.done
}

// hasNext reports whether a file is prepared.
func (s *supply) hasNext() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ready != nil
}

// next takes the prepared file, waiting for one of at least minBytes. The committer has written its current file up to
// position written, and a torn frame up to reach.
func (s *supply) next(minBytes, written, reach int64) (*file, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited.Store(true)
	defer s.awaited.Store(false)

	// If the prepared file is too small, hand it back, so that run prepares a larger one.
	usable := func() bool { return s.ready != nil && !s.filling && s.ready.size >= minBytes }
	for s.err == nil && !s.done && !usable() {
		if s.ready != nil && !s.filling {
			s.required = minBytes
			s.withdrawReady()
		}
		s.cond.Wait()
	}

	s.required = 0
	switch {
	case s.err != nil:
		return nil, s.err
	case !usable():
		return nil, ErrClosed
	}

	// Record how much of both files is written, so that it is not zero-filled again when they are reused.
	current := s.used[len(s.used)-2]
	current.written = max(current.written, written)
	f := s.ready
	s.used[len(s.used)-1].written = f.written

	// All frames of a use count as written in the period in which it began. The next file gets its first frame now.
	current.old = current.old.overwritten(written)
	current.old.end = max(current.old.end, reach)
	s.used[len(s.used)-1].old = f.old.in(s.period()).overwritten(2 * disk.PageSize)
	s.ready = nil
	s.cond.Broadcast()
	return f, nil
}

// withdrawReady turns the prepared file into a spare again, which prepare enlarges. The caller holds mu, and no zeros
// are being written.
func (s *supply) withdrawReady() {
	f := s.ready
	_ = f.Close() // its header is synced, and takeSpare syncs any zeros
	s.ready = nil
	s.used = s.used[:len(s.used)-1]
	s.spare = append(s.spare, f.asSpare())
	s.seq = f.sequence
	s.base = f.start
	s.cond.Broadcast()
}

// recycle turns the files that end at or below at into spares. It stops before the file that the checkpoint names
// (Checkpoint.File), because recovery requires that file to exist.
func (s *supply) recycle(at LSN, named uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.used) > 1 && s.used[0].end <= at && uint32(s.used[0].sequence+1) != named {
		// Insert at the front: the last spare may have failed to become the next file and still have that name, so it
		// must be used first.
		s.spare = slices.Insert(s.spare, 0, s.used[0].spareFile)
		s.used = s.used[1:]
		s.backingOff = false // a spare is available now
	}

	if len(s.used) <= max(s.o.Files-1, minFiles) {
		s.bursting = false
	}
	s.cond.Broadcast()
}

// stop ends the goroutines and wakes all waiters.
func (s *supply) stop() {
	s.mu.Lock()
	if !s.done {
		s.done = true
		close(s.stopped)
	}
	if s.retry != nil {
		s.retry.Stop()
	}
	s.mu.Unlock()
	s.cond.Broadcast()
}

// close releases the files that were prepared or reserved but not taken. Call it after run and runFill have returned.
func (s *supply) close() (err error) {
	if s.ready != nil {
		err = s.ready.Close()
	}
	if s.reserved != nil {
		err = errors.Join(err, s.reserved.Close())
		_ = s.o.FS.Remove(s.reserved.name) // it holds no data; if this fails, Open removes it
	}
	return err
}
