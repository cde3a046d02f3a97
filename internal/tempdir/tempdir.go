// Package tempdir creates temporary directories for brokers' data, finds a disk for them, and removes those of killed processes.
//
// The creator of a directory holds a lock on a file in it, which the kernel releases when the process exits. A broker may
// outlive the creator, so its own lock protects the directory too.
//
//	PREFIX651237397/
//	  owner         locked by the creator, which then writes its process ID
//	  data/.lock    locked by a StreamBus broker; one level deeper in a cluster
package tempdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const ownerFile = "owner"

// Dir is a temporary directory that this process has locked.
type Dir struct {
	Path  string
	Swept []string // the abandoned directories that Create has removed

	lock *os.File
}

// Create removes this user's abandoned directories with the prefix from parent, and creates a new one. An empty parent is
// the system's temporary directory.
func Create(parent, prefix string) (d *Dir, err error) {
	parent = cmp.Or(parent, os.TempDir())
	d = &Dir{Swept: sweep(parent, prefix, os.Geteuid())}
	d.Path, err = os.MkdirTemp(parent, prefix)
	if err != nil {
		return nil, err
	}
	d.lock, err = os.OpenFile(filepath.Join(d.Path, ownerFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		err = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX)
	}
	if err == nil {
		_, err = fmt.Fprintln(d.lock, os.Getpid())
	}
	if err != nil {
		_ = d.Remove()
		return nil, fmt.Errorf("lock the temporary directory %s: %w", d.Path, err)
	}
	return d, nil
}

// Remove deletes the directory and releases its lock.
func (d *Dir) Remove() error { return errors.Join(remove(d.Path), d.lock.Close()) }

// remove deletes the owner file last, so that a later sweep completes an interrupted removal.
func remove(dir string) error {
	entries, _ := os.ReadDir(dir) // The last RemoveAll reports this error.
	for _, e := range entries {
		if e.Name() == ownerFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// sweep removes a user's abandoned directories, and returns them. It ignores errors, because the next process retries.
func sweep(parent, prefix string, uid int) (removed []string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		if info, err := e.Info(); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != uid || !abandoned(dir) {
			continue
		}
		if err := remove(dir); err == nil {
			removed = append(removed, dir)
		}
	}
	return removed
}

// abandoned reports whether Create has made the directory, and no process uses it any more.
func abandoned(dir string) bool {
	// While the owner file is missing or empty, its creator may be about to lock it.
	owner := filepath.Join(dir, ownerFile)
	if info, err := os.Stat(owner); err != nil || info.Size() == 0 || held(owner) {
		return false
	}
	for _, pattern := range []string{"*/.lock", "*/*/.lock"} {
		locks, _ := fs.Glob(os.DirFS(dir), pattern) // The patterns are valid.
		for _, lock := range locks {
			if held(filepath.Join(dir, lock)) {
				return false
			}
		}
	}
	return true
}

// held reports whether the file is, or may be, locked.
func held(name string) bool {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return true
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
}
