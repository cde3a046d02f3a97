package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lockTimeout is how long Lock waits for a dying holder. The kernel may release a killed process's lock only when its
// last thread has exited.
const lockTimeout = 2 * time.Second

// Lock implements FS with flock. The file holds the holder's process ID, for the error that other processes report.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := openOrCreate(name)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(20 * time.Millisecond) {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) {
			defer func() { _ = f.Close() }()
			return nil, lockError(f, err)
		}
	}
	if err := f.Truncate(0); err == nil {
		_, err = f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
		if err != nil && !errors.Is(err, syscall.ENOSPC) { // a full disk must still open; the ID is optional
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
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
