package script

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/streambus/streambus/scripts"
)

// rootFS is a script's directory, the only place from which it can load modules.
type rootFS interface {
	Open(name string) (fs.File, error)
	FS() fs.FS
	Close() error
}

// diskFS is a directory that symbolic links cannot escape.
type diskFS struct{ *os.Root }

// readNow opens a FIFO without waiting for a writer, so that the caller can refuse it.
const readNow = os.O_RDONLY | syscall.O_NONBLOCK

// Open opens a file in the directory.
func (d diskFS) Open(name string) (fs.File, error) { return d.OpenFile(name, readNow, 0) }

// embeddedFS holds the scripts embedded in the program.
type embeddedFS struct{}

// Open opens a file in the directory.
func (embeddedFS) Open(name string) (fs.File, error) { return scripts.Files.Open(name) }

// FS returns the directory as an fs.FS.
func (embeddedFS) FS() fs.FS { return scripts.Files }

// Close does nothing.
func (embeddedFS) Close() error { return nil }

// scriptDir resolves a script's modules and data files.
type scriptDir struct {
	script string // script path, as given
	dir    string // its directory, as shown in messages
	root   rootFS // the opened directory; nil for a script without one

	// allowed is Options.AllowRead.
	allowed []string
}

func dirOf(script string) scriptDir { return scriptDir{script: script, dir: filepath.Dir(script)} }

// openData opens a data file or directory, which must be under the script's directory or under an allowed path.
func (h scriptDir) openData(name string) (fs.File, error) {
	switch {
	case h.root == nil:
		return nil, errors.New("a script without a directory cannot read files")
	case strings.Contains(name, "://"):
		return nil, errors.New("must be a local file under the script's directory, not a URL")
	case name == "" || strings.ContainsAny(name, "\x00\\"):
		return nil, errors.New("invalid file name")
	}
	name = filepath.Clean(strings.TrimPrefix(name, "//"))
	f, err := h.root.Open(name)
	if err == nil {
		return f, nil
	}
	place := name
	if !filepath.IsAbs(name) {
		place = filepath.Join(h.dir, name)
	}
	target := resolved(place)
	switch {
	case slices.ContainsFunc(h.allowed, func(allowed string) bool { return isUnder(target, allowed) }):
		f, err = os.OpenFile(target, readNow, 0)
	case !filepath.IsLocal(name) || !isUnder(target, h.dir):
		return nil, fmt.Errorf("must be under the script's directory, unless you pass --allow-read %s", advisedDir(place, target))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("file not found: " + place)
	case err != nil:
		return nil, errors.New("cannot read it: " + reason(err))
	}
	return f, nil
}

// advisedDir returns the directory that is or holds target, spelled like place unless that links to another one.
func advisedDir(place, target string) string {
	if st, err := os.Stat(target); err == nil && st.IsDir() {
		return place
	}
	if isUnder(target, filepath.Dir(place)) {
		return filepath.Dir(place)
	}
	return filepath.Dir(target)
}

// resolved returns the absolute path without symbolic links, as far as the path exists.
func resolved(path string) string {
	if !filepath.IsAbs(path) {
		// The working directory may itself be spelled with a link, which ".." does not undo.
		if wd, err := os.Getwd(); err == nil {
			path = filepath.Join(resolved(wd), path)
		}
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(resolved(dir), filepath.Base(path))
	}
	return path
}

// isUnder reports whether a resolved path is root, or lies below it.
func isUnder(path, root string) bool {
	rel, err := filepath.Rel(resolved(root), path)
	return err == nil && filepath.IsLocal(rel)
}

// dataFS presents a script's data files to the functions of package fs.
type dataFS scriptDir

// Open implements fs.FS.
func (d dataFS) Open(name string) (fs.File, error) { return scriptDir(d).openData(name) }
