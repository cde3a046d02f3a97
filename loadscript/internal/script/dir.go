package script

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/streambus/streambus/scripts"
)

// rootFS is a script's directory, the only place from which it can load modules and read files.
type rootFS interface {
	Open(name string) (fs.File, error)
	FS() fs.FS
	Close() error
}

// diskFS is a directory that symbolic links cannot escape.
type diskFS struct{ *os.Root }

// Open opens a file in the directory.
func (d diskFS) Open(name string) (fs.File, error) { return d.Root.Open(name) }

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
}

func dirOf(script string) scriptDir { return scriptDir{script: script, dir: filepath.Dir(script)} }
