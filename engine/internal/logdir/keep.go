package logdir

import (
	"errors"
	"io/fs"
	"path"
)

// KeepFile is an empty file in the directory of a log that is being set aside. The commit log only says that the log is
// dropped, so without it recovery would delete the files. Opening the log removes it.
const KeepFile = "log.keep"

// Keep durably creates KeepFile, unless the directory has been lost.
func (f Dir) Keep() error {
	file, err := f.FS.Create(path.Join(f.Path, KeepFile))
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

// Kept reports whether the directory has KeepFile.
func (f Dir) Kept() (bool, error) {
	file, err := f.FS.Open(path.Join(f.Path, KeepFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return true, file.Close()
}
