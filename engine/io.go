package engine

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/uring"
)

// ringEntries is how many reads and syncs may be in the ring at once.
const ringEntries = 256

// ioPath is how an engine does its disk I/O.
type ioPath struct {
	backEnd    string // in words
	noDirect   error  // why placed batches are written through the page cache; nil: they are not
	failpoints bool
}

// IO says in words how the engine does its disk I/O, and why, if that is not the fastest way.
func (e *Engine) IO() string {
	how := e.io.backEnd + "; " + e.io.writes(e.o.WriteOnceBytes >= 0)
	if e.io.failpoints {
		how += ", with failpoints"
	}
	return how
}

func (p ioPath) writes(once bool) string {
	switch {
	case !once:
		return "buffered, all batches are written twice, as configured"
	case p.noDirect == nil:
		return "direct I/O, large batches are written once"
	case p.noDirect == errNoRing:
		return "buffered, large batches are written once"
	}
	return "buffered (no direct I/O: " + p.noDirect.Error() + "), large batches are written once"
}

// IO says in words how an engine opened with Options.IO = auto would do its disk I/O on this machine.
func IO() string {
	if err := uring.Probe(); err != nil {
		return syncWords(err)
	}
	return ringWords
}

const ringWords = "io_uring"

func syncWords(why error) string { return "system calls (no io_uring: " + why.Error() + ")" }

// errNoRing is why system calls do not use direct I/O: the writes of a group would run one after another.
var errNoRing = errors.New("no io_uring")

// openIO chooses the back end, and lays the failpoints over it. ring is never nil.
func openIO(o *Options) (ring io.Closer, how ioPath, err error) {
	ring, how, err = chooseIO(o)
	if how.failpoints = err == nil && o.Failpoints != nil; how.failpoints {
		o.FS = o.Failpoints.Over(o.FS)
	}
	return ring, how, err
}

func chooseIO(o *Options) (ring io.Closer, how ioPath, err error) {
	if o.IO == "sync" {
		how.noDirect = errNoRing
	}
	switch {
	case o.FS != nil:
		how.backEnd = "a disk given by the program"
		return nothing{}, how, nil
	case o.IO == "sync":
		o.FS, how.backEnd = disk.OS{}, "system calls, as asked for"
		return nothing{}, how, nil
	}
	u, err := uring.Open(disk.OS{}, ringEntries)
	switch {
	case err == nil:
		u.OnFailure(func(err error) { o.Logger.Warn("io_uring has failed; falling back to system calls", "err", err) })
		o.FS = u
		return ignoreError{u}, ioPath{backEnd: ringWords}, nil
	case o.IO == "uring":
		return nil, how, fmt.Errorf("io_uring is asked for, and not to be had: %w; `auto` goes on by system calls", err)
	}
	o.FS = disk.OS{}
	return nothing{}, ioPath{backEnd: syncWords(err), noDirect: errNoRing}, nil
}

// probeDirect finds out whether placed batches can bypass the page cache.
func (e *Engine) probeDirect() {
	switch {
	case e.io.noDirect != nil, e.o.WriteOnceBytes < 0:
		return
	case e.large.ChunkBytes() == 0:
		e.io.noDirect = errors.New("the cache of large batches is off")
		return
	}
	f, err := disk.OpenDirect(e.o.FS, path.Join(e.o.Dir, logdir.CheckpointFile))
	if err == nil {
		_ = f.Close() // nothing was written
	} else if disk.DirectRefused(err) {
		e.io.noDirect = fmt.Errorf("the file system refuses it: %w", err)
		return
	}
	e.direct.Store(true)
}

// giveUpDirect switches to buffered writes, because the file system has refused a direct one.
func (e *Engine) giveUpDirect(err error) {
	if e.direct.Swap(false) {
		e.o.Logger.Warn("the file system refuses direct I/O; falling back to buffered writes", "dir", e.o.Dir, "err", err)
	}
}

// nothing has nothing to close.
type nothing struct{}

func (nothing) Close() error { return nil }

// ignoreError closes a ring: why it failed was told by OnFailure, and nothing was lost by it.
type ignoreError struct{ io.Closer }

func (c ignoreError) Close() error {
	_ = c.Closer.Close()
	return nil
}
