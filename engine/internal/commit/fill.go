package commit

import (
	"time"
	"unsafe"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
)

// Reserved space reads as zeros, but the first write to it changes the file's extents, so its flush also commits the
// file system's journal: three round trips instead of one, or 2.8 times the latency for a lone producer on a cloud volume.
//
// A new file is usable at once. While it is the prepared one, and the load allows, a goroutine writes its zeros.
// The committer leaves the unwritten part of its own file as soon as the prepared file is complete, so no zeros are ever
// written to a file that holds live frames (C9).

// zeros is one chunk of a fill, aligned for direct I/O. It is never modified.
var zeros = func() []byte {
	lead := -uintptr(unsafe.Pointer(&zeroPages)) % disk.PageSize
	return zeroPages[lead:][:fillChunk]
}()

var zeroPages [fillChunk + disk.PageSize]byte

// runFill writes the zeros of each prepared file, and wipes its expired frames (wipe.go), until stop.
func (s *supply) runFill(fail func(error)) {
	for s.awaitUnwritten() && s.pace() {
		f, from, to := s.claimChunk()
		if f == nil {
			continue
		}
		began := time.Now()
		err := f.writeZeros(from, to)
		took := time.Since(began)

		s.mu.Lock()
		if err == nil {
			f.zeroed(from, to)
		}
		f.unsynced = true
		s.filling = false
		if isShortage(err) {
			s.busyUntil = time.Now().Add(retryDelay)
			err = nil
		} else if err != nil {
			s.err = err
		}
		s.mu.Unlock()
		s.cond.Broadcast()
		if err != nil {
			fail(err)
			return
		}

		s.sleep(restAfter(took, s.contended.Swap(false)))
	}
}

// restAfter returns how long the fill rests after a chunk. contended says that a group was committed since the previous one.
//
// The pacer's rate is in bytes, so it does not slow down for a slow disk. A chunk's duration includes its wait
// behind commits, so a rest in proportion to that duration yields to both a slow disk and a heavy load. Without
// commits the fill runs faster, so that the file is ready when they resume. It still rests, because the pacer then
// sets no limit, and other programs may share the disk.
func restAfter(took time.Duration, contended bool) time.Duration {
	if contended {
		return min(fillRest*took, fillPause)
	}
	return max(idleChunkTime-took, 0)
}

// sleep returns true after d, or false when the supply is stopped.
func (s *supply) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.stopped:
		return false
	}
}

// awaitUnwritten waits until the prepared file needs zeros and the load allows them. It returns false if the supply
// is stopped.
func (s *supply) awaitUnwritten() bool {
	for {
		s.mu.Lock()
		for !s.done && !s.fillable() {
			s.cond.Wait()
		}
		done := s.done
		wipes := !done && s.hasExpired(s.ready.asSpare())
		s.mu.Unlock()
		if done || !s.busy() || (wipes && s.overdue()) {
			return !done
		}
		s.sleep(fillPause)
	}
}

// fillable reports whether a file is prepared, has unwritten space or expired frames, and is not being taken. The caller
// holds mu.
func (s *supply) fillable() bool {
	if s.ready == nil || s.awaited.Load() {
		return false
	}
	return s.ready.written < s.ready.size || s.hasExpired(s.ready.asSpare())
}

// pace waits until the pacer allows the next chunk. It returns false if the engine or the supply is stopped.
func (s *supply) pace() bool {
	return s.o.Pacer == nil || s.o.Pacer.Wait(pace.ZeroFill, fillChunk, s.stopped)
}

// claimChunk returns the prepared file and the range of its next zeros, or nil if it needs none. The committer cannot take
// the file meanwhile.
func (s *supply) claimChunk() (f *file, from, to int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done || !s.fillable() {
		return nil, 0, 0
	}
	s.filling = true
	f = s.ready

	// The wipe goes backwards, so that the frames that are left stay contiguous.
	if from, to = s.expiredRange(f.old); from < to {
		return f, max(from, (to-1)/fillChunk*fillChunk), to
	}
	return f, f.written, min(f.written-f.written%fillChunk+fillChunk, f.size)
}

// zeroed records that a range of the file holds zeros.
func (f *file) zeroed(from, to int64) {
	if to == f.old.end {
		f.old.end = from
	}
	if from <= f.written {
		f.written = max(f.written, to)
	}
}

// writeZeros writes at most a chunk of zeros, and waits until the disk has them.
func (f *file) writeZeros(from, to int64) (err error) {
	chunk := zeros[:to-from]
	if f.direct != nil {
		err = f.direct.WriteVec([][]byte{chunk}, from)
	}
	if f.direct == nil || disk.DirectRefused(err) {
		err = writeThrough(f.File, chunk, from)
	}
	return err
}

// writeThrough writes b and waits for its write-back, because one sync of a whole file would delay a group by 50 ms.
func writeThrough(f disk.File, b []byte, off int64) error {
	if err := f.WriteVec([][]byte{b}, off); err != nil {
		return err
	}
	return disk.WriteBack(f, off, int64(len(b)))
}

// noteHeavyGroup pauses the fill, because the disk is the bottleneck.
func (s *supply) noteHeavyGroup() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busyUntil = time.Now().Add(fillPause)
}

// busy reports whether the load is too heavy for a fill.
func (s *supply) busy() bool {
	if s.o.Pacer != nil && s.o.Pacer.Load() > maxFillLoad {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.busyUntil)
}

// hasWritten reports whether a completely written file of at least minBytes is prepared.
func (s *supply) hasWritten(minBytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ready != nil && s.ready.written == s.ready.size && s.ready.size >= minBytes
}

// skipsUnwritten reports whether a frame goes to the next file although it fits the current one. That is so if the
// frame would reach unwritten space, and the next file is completely written. A file's first frame never skips, so
// that a group rotates at most once. No frame skips under heavy load, because the log then needs all of its space.
func (c *Committer) skipsUnwritten(frameBytes int64) bool {
	return c.at > c.cur.start && c.cur.position(c.at)+frameBytes > c.cur.written &&
		c.files.hasWritten(fileFor(c.groups.taken)) && !c.files.busy()
}
