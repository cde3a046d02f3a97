package script

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/streambus/streambus/scripts"
)

// rootFS is a script's directory, the only place from which it can load modules and read files.
type folder interface {
	Open(name string) (fs.File, error)
	FS() fs.FS
	Close() error
}

// diskFS is a directory that symbolic links cannot escape.
type onDisk struct{ *os.Root }

// Open opens a file in the directory.
func (d onDisk) Open(name string) (fs.File, error) { return d.Root.Open(name) }

// embeddedFS holds the scripts embedded in the program.
type inProgram struct{}

// Open opens a file in the directory.
func (inProgram) Open(name string) (fs.File, error) { return scripts.Files.Open(name) }

// FS returns the directory as an fs.FS.
func (inProgram) FS() fs.FS { return scripts.Files }

// Close does nothing.
func (inProgram) Close() error { return nil }

// scriptDir resolves a script's modules and data files.
type home struct {
	script string // script path, as given
	dir    string // its directory, as shown in messages
	root   folder // the opened directory; nil for a script without one
}

func homeOf(script string) home { return home{script: script, dir: filepath.Dir(script)} }
