package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Owner is the user and the group of a file.
type Owner struct{ UID, GID int }

// newOwner is the argument of CreateAs.
var newOwner atomic.Pointer[Owner]

// CreateAs makes OS give each file and directory that this process creates from now on to an owner; nil ends that. It is
// for a program that root runs on another user's files. Each is given away at once, so that an interrupted program does
// not leave files that their user cannot open.
func CreateAs(o *Owner) { newOwner.Store(o) }

// giveAway applies CreateAs to a file that was just created. If that fails, it closes and removes the file.
func giveAway(f *os.File) error {
	o := newOwner.Load()
	if o == nil {
		return nil
	}
	if err := f.Chown(o.UID, o.GID); err != nil {
		return errors.Join(fmt.Errorf("%w; run this command as user %d", err, o.UID), f.Close(), os.Remove(f.Name()))
	}
	return nil
}

// openOrCreate opens a file for writing. It gives away only a file that it has created, because an existing name may be
// a link to any other.
func openOrCreate(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL|unix.O_CLOEXEC, fileMode)
	switch {
	case errors.Is(err, fs.ErrExist):
		return os.OpenFile(name, os.O_RDWR|unix.O_CLOEXEC, 0)
	case err != nil:
		return nil, err
	}
	return f, giveAway(f)
}

// mkdirAll is os.MkdirAll with CreateAs.
func mkdirAll(name string) error {
	if newOwner.Load() == nil {
		return os.MkdirAll(name, dirMode)
	}
	name = filepath.Clean(name)
	err := os.Mkdir(name, dirMode)
	if parent := filepath.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != name {
		if err = mkdirAll(parent); err == nil {
			err = os.Mkdir(name, dirMode)
		}
	}
	if err != nil {
		return os.MkdirAll(name, dirMode) // succeeds if the directory exists
	}
	d, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err == nil {
		err = giveAway(d)
	}
	if err != nil {
		return err
	}
	return d.Close()
}
