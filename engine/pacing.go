package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/internal/pace"
)

// shares tells the pacer how much of the disk each background task gets.
type shares struct {
	e       *Engine
	checked atomic.Int64 // when the free space was read, by Volume.Elapsed; 0: never
	short   atomic.Bool  // what that showed
}

func (u *shares) of(t pace.Task) pace.Share {
	switch t {
	case pace.WriteBack, pace.Checkpoint: // a checkpoint also lets expired segments be deleted
		if u.e.checkpoints.awaited.Load() > 0 || u.spaceIsShort() {
			return pace.Urgent
		}
		return u.e.committer.Share()
	case pace.Seal, pace.Delete, pace.Upload: // sealing frees preallocated space, and uploads let segments expire
		if u.spaceIsShort() {
			return pace.Urgent
		}
	}
	return pace.Usual
}

// spaceIsShort reports whether the disk is full, or the current load would fill it soon.
func (u *shares) spaceIsShort() bool {
	e := u.e
	now := e.vol.Elapsed()
	if last := time.Duration(u.checked.Load()); last == 0 || now-last >= spaceCheckInterval {
		u.checked.Store(int64(now))
		free, err := e.o.FS.Free(e.o.Dir)
		u.short.Store(err != nil || free-e.o.ReserveBytes < spareBytes+spareSeconds*e.pacer.Load())
	}
	return u.short.Load() || e.vol.Full()
}

// PaceUpload waits until n more bytes may be read for tiered storage without delaying appends. Errors: ErrClosed, the
// context's.
func (l *Log) PaceUpload(ctx context.Context, n int) error {
	switch {
	case l.e.pacer.Wait(pace.Upload, int64(n), ctx.Done()):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return ErrClosed
}

// deleteLater queues work that frees about n bytes. It returns false if the engine is closed. The caller may hold a log's
// lock.
func (e *Engine) deleteLater(n int64, work func()) bool {
	e.pacer.AddBacklog(pace.Delete, n)
	return e.deletions.do(func() {
		work()
		e.pacer.AddBacklog(pace.Delete, -n)
	})
}

// paceDeletion waits until n more bytes may be freed. It returns false once the engine stops, when steps help nobody.
func (e *Engine) paceDeletion(n int64) bool { return e.pacer.Wait(pace.Delete, n, nil) }
