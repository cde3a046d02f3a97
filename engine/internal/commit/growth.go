package commit

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// Files start at Options.InitialBytes, so that an idle disk holds little. The next file is growthFactor times as large,
// up to Options.FileBytes, if one was filled within growthWindow or is too small for a batch. Files never shrink.
//
// Placed batches fill no file, but any of them may fall back into the frame, so a group must fit a file that exists. If
// the disk could flush larger groups, the file that is prepared is therefore replaced by one that holds the largest.

// ErrNoSpace means that a batch needs a larger file, and the disk lacks the free space for one.
var ErrNoSpace = errors.New("no room for a larger commit-log file")

// sizeFor returns the smallest permitted file size that is at least n, or the largest.
func (o *Options) sizeFor(n int64) int64 {
	size := o.InitialBytes
	if size == 0 {
		return o.FileBytes
	}
	for size < n {
		size *= growthFactor
	}
	return min(size, o.FileBytes)
}

// fileFor returns the size of a file that just holds a frame: it also has a header page and one for the rotation mark.
func fileFor(frameBytes int64) int64 { return frameBytes + 2*disk.PageSize }

// requestGrowth makes later files larger, if the disk has enough free space.
func (s *supply) requestGrowth() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.growthDue = true
}

// nextSize returns the size for the file being prepared. required says that a frame is waiting for such a file.
func (s *supply) nextSize() (size int64, required bool) {
	s.mu.Lock()
	larger, need := s.wanted, s.required
	if s.growthDue {
		larger = max(larger, s.o.sizeFor(s.size+1))
	}
	s.growthDue = false
	s.wanted = 0
	s.mu.Unlock()

	// Growth for the sake of throughput needs ample free space. Growth for a waiting frame is unconditional.
	if larger > s.size {
		if free, err := s.o.FS.Free(s.o.Dir); err == nil && free >= growthHeadroom*larger {
			s.size = larger
		}
	}
	if need > 0 {
		s.size = max(s.size, s.o.sizeFor(need))
	}
	return s.size, need > 0
}

// enlarge replaces a spare with a new one of the given size. If resources are exhausted it keeps the old one, which is
// an error only if that size is required.
func (s *supply) enlarge(old spareFile, size int64, required bool) (spareFile, error) {
	larger, err := s.newSpare(size, true)
	switch {
	case err == nil:
		_ = s.o.FS.Remove(old.name) // it holds no data; if this fails, Open adopts or removes it
		return larger, nil
	case !required && isShortage(err):
		return old, nil
	}
	return old, err
}

// sizes returns the size of the smallest file in rotation, and that of the prepared one or 0. A frame that fits either
// never waits for disk space.
func (s *supply) sizes() (smallest, ready int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	smallest = s.o.FileBytes
	for _, f := range s.used {
		smallest = min(smallest, f.size)
	}
	for _, f := range s.spare {
		smallest = min(smallest, f.size)
	}
	if s.preparing > 0 {
		smallest = min(smallest, s.preparing)
	}
	if s.ready != nil {
		ready = s.ready.size
	}
	return smallest, ready
}

// remaining returns the bytes after an LSN in the files that are in use or prepared, and in those that may follow
// them. Files never shrink, so each future file counts as large as the newest.
func (s *supply) remaining(at LSN) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remainingLocked(at)
}

func (s *supply) remainingLocked(at LSN) int64 {
	newest, more := s.used[len(s.used)-1], max(s.o.Files-len(s.used), 0)
	if s.backingOff {
		more = 0
	}
	return int64(newest.end-at) + int64(more)*newest.size
}

// enlargeReady replaces the prepared file in the background by one of at least the given size, if the disk has
// enough free space. It returns false if no file is prepared, or zeros are being written to it.
func (s *supply) enlargeReady(size int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready == nil || s.filling {
		return false
	}
	size = s.o.sizeFor(size)
	if s.ready.size < size {
		s.wanted = size
		s.withdrawReady()
	}
	return true
}

// fitGroups limits the next group to what the commit log takes without waiting for disk space: a frame fits any file in
// rotation, the rest of the current one, or the one that is prepared.
func (c *Committer) fitGroups() {
	// If the file size has limited the last group, ask for a file that holds the largest group.
	if c.groups.capped && time.Since(c.enlarged) > growthWindow {
		accepted := c.files.enlargeReady(fileFor(int64(c.o.GroupBytes)))
		if accepted {
			c.enlarged = time.Now()
		}
	}

	smallest, ready := c.files.sizes()
	c.smallest.Store(smallest)
	frame := max(max(smallest, ready)-fileFor(0), int64(c.cur.end()-c.at)-disk.PageSize)
	c.groups.maxBytes = min(int64(c.o.GroupBytes), frame)
	c.count.groupLimit.Store(c.groups.limit())
}

// checkDiskSpace refuses a batch of n bytes that needs a larger file, if the disk lacks the free space for one. The
// batch's frame would otherwise block the commit log.
func (c *Committer) checkDiskSpace(n int) error {
	if !c.logged() || int64(n) <= MaxBatch(c.smallest.Load()) {
		return nil
	}
	size := c.o.sizeFor(fileFor(frameHeader + entrySize + int64(n)))
	if free, err := c.o.FS.Free(c.o.Dir); err == nil && free < 2*size {
		return fmt.Errorf("%w: a batch of %d bytes needs one of %d bytes", ErrNoSpace, n, size)
	}
	return nil
}

// FileBytes returns the size of the smallest file in rotation. Any goroutine may call it.
func (c *Committer) FileBytes() int64 { return c.smallest.Load() }
