package engine

import (
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/uring"
	"github.com/streambus/streambus/internal/enginectl"
)

// ringEntries is how many syncs may be in the ring at once.
const ringEntries = 256

// ioPath describes how an engine does its disk I/O. It can fall back at any time.
type ioPath struct {
	backEnd    string      // as chosen at startup, for display
	ringFailed firstReason // why system calls have replaced a ring
	noDirect   firstReason // why placed batches go through the page cache
	failpoints bool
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

// IO describes the I/O backend that Options.IO = auto would choose on this machine.
func IO() string {
	if err := uring.Probe(); err != nil {
		return syscallDescription(err)
	}
	return ringDescription
}

const ringDescription = "io_uring"

func syscallDescription(why error) string { return "system calls (no io_uring: " + why.Error() + ")" }

// errBuffered is why Options.IO = buffered has no direct I/O.
var errBuffered = errors.New("as configured")

// openIO chooses the backend and wraps it with the failpoints. ring is never nil.
func openIO(o *Options) (ring io.Closer, how *ioPath, err error) {
	ring, how, err = chooseIO(o)
	if how.failpoints = err == nil && o.Failpoints != nil; how.failpoints {
		o.FS = o.Failpoints.Over(o.FS)
	}
	return ring, how, err
}

func chooseIO(o *Options) (ring io.Closer, how *ioPath, err error) {
	how = new(ioPath)
	if o.IO == "buffered" {
		how.noDirect.set(errBuffered)
	}
	var base disk.FS = disk.OS{}
	if layers, ok := o.FS.(enginectl.DiskLayers); ok {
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

// probeDirect finds out whether placed batches can bypass the page cache.
func (e *Engine) probeDirect() {
	switch {
	case e.io.noDirect.get() != nil, e.o.WriteOnceBytes < 0:
		return
	case e.large.ChunkBytes() == 0:
		e.io.noDirect.set(errors.New("the large-batch cache is off"))
		return
	}
	f, err := disk.OpenDirect(e.o.FS, path.Join(e.o.Dir, logdir.CheckpointFile))
	if err == nil {
		_ = f.Close() // nothing was written
	} else if disk.DirectRefused(err) {
		e.io.noDirect.set(directRefusal(err))
		return
	}
	e.direct.Store(true)
}

func directRefusal(err error) error { return fmt.Errorf("the file system refuses it: %w", err) }

// disableDirect switches to buffered writes after the file system has refused a direct one.
func (e *Engine) disableDirect(err error) {
	if e.direct.Swap(false) {
		e.io.noDirect.set(directRefusal(err))
		e.o.Logger.Warn("the file system refuses direct I/O; falling back to buffered writes", "dir", e.o.Dir, "err", err)
	}
}

// nopCloser has nothing to close.
type nopCloser struct{}

func (nopCloser) Close() error { return nil }

// ignoreError closes a ring and ignores the error, which OnFailure has reported and which lost no data.
type ignoreError struct{ io.Closer }

func (c ignoreError) Close() error {
	_ = c.Closer.Close()
	return nil
}
