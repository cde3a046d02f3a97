package commit

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"
)

// During a burst, the log gets further files, as long as all of them together stay within a limit. They remain as spares
// for the next burst, until the free space shrinks or the log is opened again.

// beginBurst allows further files until checkpoints have caught up.
func (s *supply) beginBurst() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.bursting {
		s.bursting = true
		s.cond.Broadcast()
	}
}

// usedBytes returns the size of the files that are in use or prepared. The caller holds mu.
func (s *supply) usedBytes() (sum int64) {
	for _, f := range s.used {
		sum += f.size
	}
	return sum
}

// allBytes adds the spares to usedBytes. The caller holds mu.
func (s *supply) allBytes() int64 {
	sum := s.usedBytes()
	for _, f := range s.spare {
		sum += f.size
	}
	return sum
}

// furtherBytes returns the size of the files that a burst may still use beyond usedBytes. The caller holds mu.
func (s *supply) furtherBytes() int64 {
	if !s.bursting {
		return 0
	}
	return max(s.limit-s.usedBytes(), 0) / s.o.FileBytes * s.o.FileBytes
}

// obtainable reports whether another file may be prepared without a checkpoint. The caller holds mu.
func (s *supply) obtainable() bool { return len(s.used) < s.o.Files || s.furtherBytes() > 0 }

// burstRemaining is like remaining, but includes the files that a burst may add, and reports whether a burst is in
// progress. It returns 0 while the committer waits for a file that only a checkpoint can free.
func (s *supply) burstRemaining(at LSN) (remaining int64, bursting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stuck := s.backingOff || !s.obtainable()
	switch {
	case stuck && s.ready == nil && s.awaited.Load():
		return 0, s.bursting
	case stuck:
		return s.remainingLocked(at), s.bursting
	}
	return max(s.remainingLocked(at), int64(s.used[len(s.used)-1].end-at)+s.furtherBytes()), s.bursting
}

// FitDisk limits the log's growth to a part of the free space, and removes the spares of a burst that exceed it. Any
// goroutine may call it.
func (c *Committer) FitDisk() { c.files.fitDisk() }

func (s *supply) fitDisk() {
	if !s.o.Burst.Grows {
		return
	}
	free, err := s.o.FS.Free(s.o.Dir)
	if err != nil {
		free = 0
	}

	s.mu.Lock()
	s.limit = min(s.o.Burst.Bytes, maxBurstLog, burstFiles*s.o.FileBytes, free/growthHeadroom+s.allBytes()/growthHeadroom)
	// The last spare stays, because it may have failed to become the next file (recycle).
	var surplus []spareFile
	for len(s.spare) > 1 && len(s.used)+len(s.spare) > s.o.Files && s.allBytes() > s.limit {
		surplus, s.spare = append(surplus, s.spare[0]), s.spare[1:]
	}
	s.mu.Unlock()

	if len(surplus) > 0 {
		s.o.Logger.Info("shrinking the commit log, because the free space has shrunk", "dir", s.o.Dir, "removed_files", len(surplus), "free_bytes", free)
	}
	for _, f := range surplus {
		_ = s.o.FS.Remove(f.name) // A checkpoint covers it. If this fails, the next start removes it.
	}
}

// removeSurplus removes the adopted spares beyond Options.Files. It keeps the largest, so that the log need not grow and
// zero-fill its files again.
func (s *supply) removeSurplus() error {
	if len(s.spare) > s.o.Files {
		slices.SortStableFunc(s.spare, func(a, b spareFile) int {
			return cmp.Or(cmp.Compare(a.size, b.size), cmp.Compare(a.written, b.written))
		})
	}
	for ; len(s.spare) > s.o.Files; s.spare = s.spare[1:] {
		if err := s.o.FS.Remove(s.spare[0].name); err != nil {
			return err
		}
	}
	return nil
}

// createSpare creates an empty file. Unless rotation or a waiting frame requires it, Options.Claim must grant its space.
func (s *supply) createSpare(size int64) (*emptyFile, error) {
	s.mu.Lock()
	optional := len(s.used) >= minFiles && s.required == 0
	grows, limit := len(s.used) == s.o.Files, s.limit
	s.mu.Unlock()

	if optional && s.o.Claim != nil {
		release, ok := s.o.Claim(size)
		if !ok {
			return nil, fmt.Errorf("another commit-log file would use the reserve: %w", syscall.ENOSPC)
		}
		defer release()
	}
	if grows && s.o.Burst.Grows {
		s.o.Logger.Info("growing the commit log for a burst", "dir", s.o.Dir, "limit_bytes", limit)
	}
	return beginSpare(s.o.FS, s.spareName(), size)
}
