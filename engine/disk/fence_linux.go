//go:build !portable

package disk

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// takeFence takes an open file description lock on a directory, unless another description has one. Such a lock lasts
// as long as the kernel holds the description, and does not conflict with an operator's flock(1) on the directory. A
// directory allows only shared locks, so the caller must exclude other callers. Errors: ErrWritesInFlight,
// errors.ErrUnsupported, those of open.
func takeFence(dir string) (*os.File, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	other := unix.Flock_t{Type: unix.F_WRLCK}
	err = unix.FcntlFlock(d.Fd(), unix.F_OFD_GETLK, &other)
	if err == nil && other.Type != unix.F_UNLCK {
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, ErrWritesInFlight), d.Close())
	}
	if err == nil {
		err = unix.FcntlFlock(d.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock directory %s: %w: %w", dir, errors.ErrUnsupported, err), d.Close())
	}
	return d, nil
}

// releaseFence unlocks before it closes, because the kernel drops a closed ring's reference only in the background.
func releaseFence(d *os.File) error {
	return errors.Join(unix.FcntlFlock(d.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK}), d.Close())
}
