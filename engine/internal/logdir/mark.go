package logdir

import (
	"errors"
	"io/fs"
	"path"
)

// DivergedFile is an empty file in the directory of a log whose leader epochs may not identify its records.
const DivergedFile = "log.diverged"

// Mark durably creates an empty file, unless the directory has been lost.
func (f Dir) Mark(name string) error {
	file, err := f.FS.Create(path.Join(f.Path, name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		err = file.Close()
	case errors.Is(err, fs.ErrExist):
		err = nil
	}
	if err != nil {
		return err
	}
	return f.Sync()
}

// Unmark durably removes the file of Mark.
func (f Dir) Unmark(name string) error {
	if err := f.FS.Remove(path.Join(f.Path, name)); err != nil {
		return err
	}
	return f.Sync()
}

// Marked reports whether the directory has the file of Mark.
func (f Dir) Marked(name string) (bool, error) {
	file, err := f.FS.Open(path.Join(f.Path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return true, file.Close()
}
