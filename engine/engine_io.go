package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/uring"
)

// This file decides how the engine uses its disk, in three parts:
//
//   - The backend: io_uring or system calls, and direct or buffered writes. Open chooses, and either can fall back later.
//   - The disk's limits, which the committer's model (internal/diskmodel) is given or estimates.
//   - The share of the disk that the pacer (internal/pace) gives each background task.

// openIO chooses the backend, wraps it with the failpoints, and stores it in o.FS. Unless it fails, ring is not nil.
func openIO(o *Options) (ring io.Closer, how *ioPath, err error) {
	ring, how, err = chooseIO(o)
	how.failpoints = err == nil && o.Failpoints != nil
	if how.failpoints {
		o.FS = o.Failpoints.Over(o.FS)
	}
	return ring, how, err
}

// chooseIO sets o.FS to the backend that Options.IO asks for, unless the caller has supplied a file system.
func chooseIO(o *Options) (ring io.Closer, how *ioPath, err error) {
	how = new(ioPath)
	if o.IO == "buffered" {
		how.noDirect.set(errBuffered)
	}

	// A fault injector does not replace the backend. The backend is chosen as usual, and goes between its two layers.
	var base disk.FS = disk.OS{}
	if layers, ok := o.FS.(DiskLayers); ok {
		base, o.FS = layers.Below(), nil
		defer func() { o.FS = layers.Above(o.FS) }()
	}

	switch {
	case o.FS != nil:
		how.backEnd = "custom file system"
		return nopCloser{}, how, nil
	case o.IO == "sync", o.IO == "buffered":
		o.FS, how.backEnd = base, "system calls, as configured"
		return nopCloser{}, how, nil
	}

	// Both "auto" and "uring" try io_uring, but only "auto" may start without it.
	u, err := uring.Open(base, ringEntries)
	switch {
	case err == nil:
		u.OnFailure(func(err error) {
			how.ringFailed.set(err)
			o.Logger.Warn("io_uring has failed; falling back to system calls", "err", err)
		})
		o.FS, how.backEnd = u, ringDescription
		return ignoreError{u}, how, nil
	case o.IO == "uring":
		return nil, how, fmt.Errorf("io_uring was requested but is unavailable: %w; `auto` falls back to system calls", err)
	}
	o.FS, how.backEnd = base, syscallDescription(err)
	return nopCloser{}, how, nil
}

// ringEntries is how many syncs may be in the ring at once.
const ringEntries = 256

const ringDescription = "io_uring"

func syscallDescription(why error) string { return "system calls (no io_uring: " + why.Error() + ")" }

// errBuffered is why Options.IO = buffered has no direct I/O.
var errBuffered = errors.New("as configured")

// nopCloser has nothing to close.
type nopCloser struct{}

func (nopCloser) Close() error { return nil }

// ignoreError closes a ring and ignores the error, which OnFailure has reported and which lost no data.
type ignoreError struct{ io.Closer }

func (c ignoreError) Close() error {
	_ = c.Closer.Close()
	return nil
}

// probeDirect finds out whether placed batches can bypass the page cache.
func (e *Engine) probeDirect() {
	switch {
	case e.io.noDirect.get() != nil, e.o.WriteOnceBytes < 0:
		return
	case e.large.ChunkBytes() == 0:
		e.io.noDirect.set(errors.New("the large-batch cache is off"))
		return
	}

	// Only a refusal rules direct I/O out. After any other error the engine tries it, and disableDirect can fall back.
	f, err := disk.OpenDirect(e.o.FS, path.Join(e.o.Dir, logdir.CheckpointFile))
	if err == nil {
		_ = f.Close() // Nothing was written.
	} else if disk.DirectRefused(err) {
		e.io.noDirect.set(directRefusal(err))
		return
	}
	e.direct.Store(true)
}

// disableDirect switches to buffered writes after the file system has refused a direct one.
func (e *Engine) disableDirect(err error) {
	if e.direct.Swap(false) {
		e.io.noDirect.set(directRefusal(err))
		e.o.Logger.Warn("the file system refuses direct I/O; falling back to buffered writes", "dir", e.o.Dir, "err", err)
	}
}

func directRefusal(err error) error { return fmt.Errorf("the file system refuses it: %w", err) }

// IO describes how the engine does its disk I/O now and, if that is not the fastest way, why.
func (e *Engine) IO() string {
	how := e.io.backEnd
	if err := e.io.ringFailed.get(); err != nil {
		how = "system calls (io_uring has failed: " + err.Error() + ")"
	}
	how += "; " + e.io.writes(e.o.WriteOnceBytes >= 0)
	if e.io.failpoints {
		how += ", with failpoints"
	}
	return how
}

// IO describes the I/O backend that Options.IO = auto would choose on this machine.
func IO() string {
	if err := uring.Probe(); err != nil {
		return syscallDescription(err)
	}
	return ringDescription
}

// ioPath describes how an engine does its disk I/O. It can fall back at any time.
type ioPath struct {
	backEnd    string      // the backend that was chosen at startup, for display
	ringFailed firstReason // why system calls have replaced a ring
	noDirect   firstReason // why placed batches go through the page cache
	failpoints bool
}

// writes describes how large batches are written. once says that the options allow placing them.
func (p *ioPath) writes(once bool) string {
	why := p.noDirect.get()
	switch {
	case !once:
		return "buffered, all batches are written twice, as configured"
	case why == nil:
		return "direct I/O, large batches are written once"
	case why == errBuffered:
		return "buffered, large batches are written once"
	}
	return "buffered (no direct I/O: " + why.Error() + "), large batches are written once"
}

// firstReason keeps the first error that it is given. It is safe for concurrent use.
type firstReason struct{ err atomic.Pointer[error] }

func (r *firstReason) set(err error) { r.err.CompareAndSwap(nil, &err) }

func (r *firstReason) get() error {
	if err := r.err.Load(); err != nil {
		return *err
	}
	return nil
}

// DiskLimits is what the disk sustains for writes. The engine estimates a limit that is 0.
type DiskLimits struct {
	BytesPerSecond int64
	IOPS           int64
}

// SetDiskLimits replaces Options.Disk. A negative limit counts as 0.
func (e *Engine) SetDiskLimits(l DiskLimits) {
	e.committer.SetLimits(diskmodel.Limits{Throughput: max(l.BytesPerSecond, 0), IOPS: max(l.IOPS, 0)})
}

// DiskStatus compares the load of the Fsync logs with the disk's limits.
type DiskStatus struct {
	// Limits holds the configured or estimated limits. An unknown limit is 0.
	Limits DiskLimits
	// Estimated says that Limits.BytesPerSecond is an estimate.
	Estimated bool

	LoadBytesPerSecond int64
	// NeededBytesPerSecond is the throughput at which that load would not wait for the disk. It is 0 unless the load has
	// waited for several seconds.
	NeededBytesPerSecond int64
	// Interval is the time between group commits while logs take turns to be written once. Otherwise it is 0.
	Interval time.Duration
}

// DiskStatus returns the current status of the disk. It never blocks.
func (e *Engine) DiskStatus() DiskStatus {
	s := e.committer.Disk()
	return DiskStatus{Limits: DiskLimits{s.Throughput, s.IOPS}, Estimated: s.Estimated,
		LoadBytesPerSecond: s.Load, NeededBytesPerSecond: s.Needed, Interval: s.Interval}
}

// logDiskChange logs when the estimate of the throughput appears or is dropped, and when the disk starts or stops limiting
// the load.
func (e *Engine) logDiskChange(old, now diskmodel.Status) {
	switch {
	case now.Estimated && !old.Estimated:
		e.o.Logger.Info("disk throughput is estimated from congestion", "dir", e.o.Dir, "bytes_per_second", now.Throughput)
	case old.Estimated && now.Throughput == 0:
		e.o.Logger.Info("testing whether the disk has become faster than estimated", "dir", e.o.Dir, "bytes_per_second", old.Throughput)
	}
	switch {
	case now.Needed > 0 && old.Needed == 0:
		e.o.Logger.Warn("disk throughput limits the load, so writes wait", "dir", e.o.Dir,
			"load_bytes_per_second", now.Load, "needed_bytes_per_second", now.Needed)
	case now.Needed == 0 && old.Needed > 0:
		e.o.Logger.Info("disk throughput no longer limits the load", "dir", e.o.Dir)
	}
}

// shares tells the pacer how much of the disk each background task gets.
type shares struct {
	e *Engine
	// short caches whether free space was short. checked is when that was read, by Volume.Elapsed, or 0 if never.
	checked atomic.Int64
	short   atomic.Bool
}

// of returns a task's current share. While space is short, the tasks that free some are urgent. So are checkpoints and
// write-back while a caller waits for a checkpoint.
func (u *shares) of(t pace.Task) pace.Share {
	switch t {
	case pace.WriteBack, pace.Checkpoint:
		// A checkpoint frees space, because expired segments are deleted only after one.
		if u.e.checkpoints.awaited.Load() > 0 || u.spaceIsShort() {
			return pace.Urgent
		}
		return u.e.committer.Share()
	case pace.Seal, pace.Delete, pace.Upload:
		// Sealing frees preallocated space, and uploads let segments expire.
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
	return e.deletions.Do(func() {
		work()
		e.pacer.AddBacklog(pace.Delete, -n)
	})
}

// paceDeletion waits until n more bytes may be freed. It returns false once the engine stops, because there are then no
// appends that deleting in steps would protect.
func (e *Engine) paceDeletion(n int64) bool { return e.pacer.Wait(pace.Delete, n, nil) }

// DiskLayers is an Options.FS that injects faults into the real file system. The engine still chooses its backend by
// Options.IO, and puts that between the two layers.
type DiskLayers interface {
	// Below returns the file system for the backend's system calls. io_uring bypasses it for the operations of a disk.Queue.
	Below() disk.FS
	// Above wraps the backend.
	Above(backend disk.FS) disk.FS
}
