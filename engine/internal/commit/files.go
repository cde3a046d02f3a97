package commit

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/disk"
)

const (
	fileSuffix  = ".commit"
	spareSuffix = ".spare"
)

func fileName(dir string, sequence uint64) string {
	return path.Join(dir, fmt.Sprintf("%020d%s", sequence, fileSuffix))
}

// emptyFile is a newly created file. finish turns it into a spare.
type emptyFile struct {
	disk.File
	name     string
	size     int64 // final size
	reserved bool  // disk space is reserved for the whole file
}

// beginSpare creates an emptyFile. If the file system supports preallocation, a full disk fails here, before any space
// is used.
func beginSpare(fs disk.FS, name string, size int64) (*emptyFile, error) {
	f, err := fs.Create(name)
	if err != nil {
		return nil, err
	}
	reserved, err := disk.Reserve(f, size)
	if err != nil {
		_ = f.Close() // keep the first error
		_ = fs.Remove(name)
		return nil, err
	}
	return &emptyFile{f, name, size, reserved}, nil
}

// finish gives the file its size, then syncs and closes it. Reserved space stays unwritten if the disk is in use
// (fill.go). Without a reservation every byte is written, so that a full disk cannot fail a frame later (E5).
func (b *emptyFile) finish(fs disk.FS, inUse bool) (_ spareFile, err error) {
	f := spareFile{name: b.name, size: b.size}
	if inUse && b.reserved {
		err = b.Truncate(b.size)
	} else {
		f.written, err = b.size, b.writeZeros(inUse)
	}

	if err == nil {
		err = b.Sync()
	}
	if cerr := b.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = fs.Remove(b.name) // a partial spare is useless; if this fails too, Open removes it
		return spareFile{}, err
	}
	return f, nil
}

func (b *emptyFile) writeZeros(inUse bool) (err error) {
	for off := int64(0); off < b.size && err == nil; off += fillChunk {
		if chunk := zeros[:min(fillChunk, b.size-off)]; inUse {
			err = writeThrough(b.File, chunk, off)
		} else {
			err = b.WriteVec([][]byte{chunk}, off)
		}
	}
	return err
}

// takeSpare durably gives a spare a new header and the name of its sequence. It returns the file's current name even on
// error, or "" if the file is unusable until the next start.
func takeSpare(fs disk.FS, dir, spare string, h header) (_ *file, name string, err error) {
	f, err := fs.Open(spare)
	if err != nil {
		return nil, spare, err
	}
	name = spare

	// The header is durable before the rename, so that a file with a sequence's name always has its header.
	if err = f.WriteVec([][]byte{h.append(nil)}, 0); err == nil {
		err = f.Sync()
	}
	if err != nil {
		// The caller may retry, but no later write to a page whose write-back has failed is durable (disk.D4). So the
		// file is reusable only if its pages can be evicted.
		if _, stale := disk.Evict(fs, spare, 0); stale != nil {
			name = ""
		}
	} else {
		err = fs.Rename(spare, fileName(dir, h.sequence))
	}
	if err == nil {
		name = fileName(dir, h.sequence)
		err = fs.SyncDir(dir)
	}
	if err != nil {
		_ = f.Close() // keep the first error
		return nil, name, err
	}

	named, _ := disk.Named(f)
	return &file{File: f, header: h, name: name, named: named}, name, nil
}

func newGeneration() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return binary.LittleEndian.Uint64(b[:])
}

// file is a commit-log file in use.
type file struct {
	disk.File
	header
	direct disk.File // the same file, opened for direct I/O; may be nil
	name   string
	named  bool // disk.Named works for this file, so deletion can be detected

	// written is as in spareFile. Frames do not advance it.
	written int64
	// old is as in spareFile. It does not include the frames of this use.
	old oldFrames
	// reach is the position after the furthest frame of this use, including a torn one (C8).
	reach int64
	// unsynced means that zeros were written after the header's sync.
	unsynced bool
}

func (f *file) asSpare() spareFile { return spareFile{f.name, f.size, f.written, f.old} }

// Close closes both handles.
func (f *file) Close() error {
	if f.direct != nil {
		_ = f.direct.Close() // every write to it has reported its own result
	}
	return f.File.Close()
}

// exists checks that the file has not been unlinked. A flush to a deleted file is lost, and only the next checkpoint
// would notice.
func (f *file) exists() error {
	if !f.named {
		return nil
	}
	if named, known := disk.Named(f.File); known && !named {
		return fmt.Errorf("%s was deleted while it was in use", f.name)
	}
	return nil
}

// listing is the content of the commit directory.
type listing struct {
	files   []uint64 // sequences, ascending
	spares  []string // paths
	highest int      // highest spare number
}

// Files returns the paths of the commit log's files and spares. Errors: ErrCorrupt for an invalid name, I/O errors.
func Files(fs disk.FS, dir string) ([]string, error) {
	l, err := list(fs, dir)
	names := l.spares
	for _, seq := range l.files {
		names = append(names, fileName(dir, seq))
	}
	return names, err
}

func list(fs disk.FS, dir string) (l listing, err error) {
	entries, err := fs.ReadDir(dir)
	if err != nil {
		return l, err
	}
	for _, e := range entries {
		switch {
		case strings.HasSuffix(e.Name, spareSuffix):
			// A file with this suffix but without a number is not the engine's, and is left alone.
			if n, err := strconv.Atoi(strings.TrimSuffix(e.Name, spareSuffix)); err == nil {
				l.spares = append(l.spares, path.Join(dir, e.Name))
				l.highest = max(l.highest, n)
			}
		case strings.HasSuffix(e.Name, fileSuffix):
			n, err := strconv.ParseUint(strings.TrimSuffix(e.Name, fileSuffix), 10, 64)
			if err != nil {
				return l, fmt.Errorf("%w: %s is not the name of a commit-log file", ErrCorrupt, path.Join(dir, e.Name))
			}
			l.files = append(l.files, n) // ReadDir sorts, and names have a fixed width
		}
	}
	return l, nil
}
