// Package datafile streams the files that a plan does not hold in memory: captures, and large files of gen.file. Packages
// capture and saved decode them.
//
// A file is read twice. Before the run, Scan verifies and summarises it, so that a corrupt file is refused before anything
// is sent. During the run, a Cursor decodes it one chunk ahead of the producers.
package datafile

import (
	"errors"
	"io/fs"
	"os"
)

// File is a file in the state in which a script found it. It holds no descriptor, so a plan can carry it from one process
// to another, and its readers need not be closed.
type File struct {
	Path    string
	Size    int64
	ModTime int64
}

// NewFile returns the file at an absolute path.
func NewFile(path string, info fs.FileInfo) File {
	return File{path, info.Size(), info.ModTime().UnixNano()}
}

// prefetchDistance is how many reads the disk works ahead of a reader.
const prefetchDistance = 32

// ReadAt implements io.ReaderAt. It fails once the file has changed.
func (f File) ReadAt(p []byte, at int64) (int, error) {
	file, err := os.Open(f.Path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	n, err := file.ReadAt(p, at)
	// The kernel tracks sequential reads by descriptor, so it does not read far ahead for a new one.
	prefetch(file, at+prefetchDistance*int64(n), 2*int64(len(p)))
	if info, statErr := file.Stat(); statErr != nil || NewFile(f.Path, info) != f {
		return 0, errors.New("the file has changed while loadscript was using it")
	}
	return n, err
}
