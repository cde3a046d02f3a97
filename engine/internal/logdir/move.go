package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/streambus/streambus/engine/disk"
)

// movingDir is the subdirectory in which Move collects the entries of a directory that cannot be renamed.
const movingDir = "log.moving"

// identity is the files by which recovery recognizes a directory that it must move, in the order of their removal.
var identity = []string{KeepFile, MetaFile}

func isIdentity(e disk.Entry) bool { return !e.Dir && slices.Contains(identity, e.Name) }

// Move renames the directory. The caller syncs the old and the new parent. Errors: those of disk.FS.Rename.
//
// overlayfs cannot rename a directory that a lower layer has, as in an image that contains a data directory. Move then
// collects the entries in a new subdirectory, renames that, and removes the rest. The destination still appears at once
// and complete. After a crash or an error the source keeps its identity, and another Move finishes the work.
func (f Dir) Move(to string) error {
	err := f.FS.Rename(f.Path, to)
	switch {
	case err == nil:
		return nil
	case f.hasMovedTo(to): // in an earlier attempt
	case errors.Is(err, syscall.EXDEV):
		if err := f.moveEntries(to); err != nil {
			return err
		}
	default:
		return err
	}
	if err := f.FS.SyncDir(path.Dir(to)); err != nil {
		return err
	}
	for _, name := range identity {
		if err := f.FS.Remove(path.Join(f.Path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return f.FS.Remove(f.Path)
}

// hasMovedTo reports whether the destination exists, and the directory has nothing but its identity left.
func (f Dir) hasMovedTo(to string) bool {
	if _, err := f.FS.ReadDir(to); err != nil {
		return false
	}
	entries, err := f.FS.ReadDir(f.Path)
	return err == nil && len(slices.DeleteFunc(entries, isIdentity)) == 0
}

// moveEntries creates the destination with all entries of the directory, which keeps only its identity.
func (f Dir) moveEntries(to string) error {
	entries, err := f.FS.ReadDir(f.Path)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e disk.Entry) bool { return e.Name == movingDir })
	if strings.HasSuffix(to, deletedSuffix) {
		if entries, err = f.removeRecords(entries); err != nil {
			return err
		}
	}

	// Collect the entries in the subdirectory, durably, and only then give that the destination's name.
	moving := In(f.FS, f.Path, movingDir)
	if err := f.FS.MkdirAll(moving.Path); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	for _, e := range entries {
		if err := f.moveEntry(e, moving); err != nil {
			return err
		}
	}
	if err := errors.Join(moving.Sync(), f.Sync()); err != nil {
		return err
	}

	err = f.FS.Rename(moving.Path, to)
	if errors.Is(err, syscall.EXDEV) {
		return fmt.Errorf("%w; %s is on another file system: remove that link or mount", err, path.Dir(to))
	}
	return err
}

// removeRecords deletes the engine's files among the entries, except the identity, and returns the other entries. It is
// for a directory that is about to be deleted: to rename a file of a lower layer, overlayfs would first copy it.
func (f Dir) removeRecords(entries []disk.Entry) (left []disk.Entry, err error) {
	for _, e := range entries {
		if !IsLogFile(e) || isIdentity(e) {
			left = append(left, e)
		} else if err := f.FS.Remove(path.Join(f.Path, e.Name)); err != nil {
			return nil, err
		}
	}
	return left, nil
}

// moveEntry moves an entry to another directory, or copies it if it is part of the identity.
func (f Dir) moveEntry(e disk.Entry, to Dir) error {
	from, name := path.Join(f.Path, e.Name), path.Join(to.Path, e.Name)
	if e.Dir {
		return Dir{f.FS, from}.Move(name)
	}
	if isIdentity(e) {
		content, err := disk.ReadFile(f.FS, from, disk.PageSize)
		if err == nil {
			return disk.ReplaceFile(f.FS, name, content)
		}
		if !errors.Is(err, disk.ErrOversized) && !disk.IsUnreadable(err) { // a corrupt file identifies nothing
			return err
		}
	}
	return f.FS.Rename(from, name)
}

// Vacate removes the directory if it is empty, as a crash at the end of a Move leaves it, and reports whether it did.
func (f Dir) Vacate() bool {
	entries, err := f.FS.ReadDir(f.Path)
	return err == nil && len(entries) == 0 && f.FS.Remove(f.Path) == nil
}
