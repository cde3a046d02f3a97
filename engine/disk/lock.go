package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lockTimeout is how long Lock waits for a dying holder. The kernel may release a killed process's lock only when its
// last thread has exited.
const lockTimeout = 2 * time.Second

// ErrWritesInFlight means that a lock's previous holder has ended, but the kernel has not completed its writes. It is an
// ErrLocked that ends by itself.
var ErrWritesInFlight = fmt.Errorf("%w by writes that a terminated process has left in flight", ErrLocked)

// AwaitLock is FS.Lock, but outlasts ErrWritesInFlight until ctx is done. It calls waiting once if it has to.
func AwaitLock(ctx context.Context, d FS, name string, waiting func(error)) (io.Closer, error) {
	for first := true; ; first = false {
		lock, err := d.Lock(name)
		if !errors.Is(err, ErrWritesInFlight) {
			return lock, err
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("wait for the writes of a terminated process to %s: %w", filepath.Dir(name), ctx.Err())
		}
		if first {
			waiting(err)
		}
	}
}

// A Fenced lock has a second part, the fence, which FS.Lock also waits for. Asynchronous writes can outlive their process
// and its lock, so their issuer makes the kernel hold the fence's descriptor until they have completed.
type Fenced interface {
	// Fence returns that descriptor, which is valid until the lock is closed, or the reason why there is none.
	Fence() (fd int, err error)
}

// osLock is a flock on a file, and a fence on its directory.
type osLock struct {
	file    *os.File
	fence   *os.File
	noFence error // why fence is nil
}

// Lock implements FS with flock. The file holds the holder's process ID, for the error that other processes report. The
// result is Fenced.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := openOrCreate(name)
	if err != nil {
		return nil, err
	}
	l := &osLock{file: f}
	if err := l.acquire(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (l *osLock) acquire() error {
	err := retryWhile(unix.EWOULDBLOCK, func() error { return unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if err != nil {
		return lockError(l.file, err)
	}
	if l.file.Truncate(0) == nil {
		_, err := l.file.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
		if err != nil && !errors.Is(err, syscall.ENOSPC) { // a full disk must still open; the ID is optional
			return err
		}
	}
	dir := filepath.Dir(l.file.Name())
	err = retryWhile(ErrWritesInFlight, func() (err error) {
		l.fence, err = takeFence(dir)
		return err
	})
	if errors.Is(err, errors.ErrUnsupported) { // then no earlier holder had one either
		l.noFence = err
		return nil
	}
	return err
}

// retryWhile repeats an attempt for up to lockTimeout while it returns busy.
func retryWhile(busy error, attempt func() error) error {
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(5 * time.Millisecond) {
		if err := attempt(); !errors.Is(err, busy) || time.Now().After(deadline) {
			return err
		}
	}
}

// Fence implements Fenced.
func (l *osLock) Fence() (fd int, err error) {
	if l.fence == nil {
		return -1, l.noFence
	}
	return int(l.fence.Fd()), nil
}

// Close releases the lock and the fence. No write may be in flight.
func (l *osLock) Close() (err error) {
	if l.fence != nil {
		err = releaseFence(l.fence)
	}
	return errors.Join(err, l.file.Close())
}

func lockError(f *os.File, err error) error {
	if !errors.Is(err, unix.EWOULDBLOCK) {
		return &fs.PathError{Op: "flock", Path: f.Name(), Err: err}
	}
	var pid [32]byte
	n, _ := f.ReadAt(pid[:], 0)
	if holder := strings.TrimSpace(string(pid[:n])); holder != "" {
		return fmt.Errorf("%s: %w by process %s", f.Name(), ErrLocked, holder)
	}
	return fmt.Errorf("%s: %w by another process", f.Name(), ErrLocked)
}
