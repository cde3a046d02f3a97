package disk

import (
	"errors"
	"io/fs"
)

// TmpSuffix is the suffix of temporary files. Any that a crash leaves can be deleted.
const TmpSuffix = ".tmp"

// ReplaceFile atomically creates or replaces a file with the concatenated parts: it writes a temporary file, syncs it
// and renames it. The caller must call SyncDir to make the name durable. A crash leaves the old or the new file. On
// error the old file remains, and the temporary file is removed if possible.
func ReplaceFile(d FS, name string, parts ...[]byte) error {
	tmp := name + TmpSuffix
	if err := d.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := d.Create(tmp)
	if err != nil {
		return err
	}
	if err = f.WriteVec(parts, 0); err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = d.Rename(tmp, name)
	}
	if err != nil {
		_ = d.Remove(tmp) // if this fails too, it is cleaned up as a leftover
	}
	return err
}
