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

// zeros is what a new file is filled with, a piece at a time. Never written to.
var zeros [256 << 10]byte

// begun is a file of which nothing is written; fill makes a spare of it.
type begun struct {
	disk.File
	name     string
	size     int64 // that it will have
	reserved bool  // the disk keeps room for all of it
}

// beginSpare makes one. A disk without room says so here, before any of it is taken, if its file system can reserve room.
func beginSpare(fs disk.FS, name string, size int64) (*begun, error) {
	f, err := fs.Create(name)
	if err != nil {
		return nil, err
	}
	reserved, err := disk.Reserve(f, size)
	if err != nil {
		_ = f.Close() // the first error is the one that counts
		_ = fs.Remove(name)
		return nil, err
	}
	return &begun{f, name, size, reserved}, nil
}

// fill writes the zeros and closes the file, which is durable then and can be taken into use later. Files whose bytes exist are more
// than twice as fast to sync as files with only reserved blocks, since no metadata changes with the data.
//
// When hurried is not nil, somebody uses the disk meanwhile. Then each piece is on the disk before the next: all of it in one sync would be a
// burst of hundreds of MiB, in which the flush of a group waits for up to 50 ms. And hurried says, of how much is filled, whether to leave it
// at that: what is reserved reads as zeros too, and the first flush of a frame there is only slower. Without a reserve every byte is written:
// a disk that is full by then must not fail a frame (E5).
func (b *begun) fill(fs disk.FS, hurried func(filled int64) bool) error {
	err := b.writeZeros(hurried)
	if err == nil {
		err = b.Sync()
	}
	if cerr := b.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = fs.Remove(b.name) // half a spare is of no use; if this fails too, Open removes it
	}
	return err
}

func (b *begun) writeZeros(hurried func(filled int64) bool) error {
	for off := int64(0); off < b.size; off += int64(len(zeros)) {
		if hurried != nil && b.reserved && hurried(off) {
			return b.Truncate(b.size)
		}
		n := min(int64(len(zeros)), b.size-off)
		if err := b.WriteVec([][]byte{zeros[:n]}, off); err != nil {
			return err
		}
		if hurried == nil {
			continue
		}
		if err := disk.WriteBack(b.File, off, n); err != nil {
			return err
		}
	}
	return nil
}

// takeSpare turns a spare into the file of a sequence: new header, new name, both durable. Beside an error it gives the name that the file
// has now.
func takeSpare(fs disk.FS, dir, spare string, h header) (_ *file, name string, err error) {
	f, err := fs.Open(spare)
	if err != nil {
		return nil, spare, err
	}
	name = spare
	if err = f.WriteVec([][]byte{h.append(nil)}, 0); err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = fs.Rename(spare, fileName(dir, h.sequence))
	}
	if err == nil {
		name = fileName(dir, h.sequence)
		err = fs.SyncDir(dir)
	}
	if err != nil {
		_ = f.Close() // the first error is the one that counts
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
	named  bool // the file system said so when it was taken, so it tells when the file is deleted
}

// Close closes both handles.
func (f *file) Close() error {
	if f.direct != nil {
		_ = f.direct.Close() // every write to it has reported its own result
	}
	return f.File.Close()
}

// exists checks that the file still has a name. A flush into a deleted file keeps nothing, and only the next checkpoint would notice.
func (f *file) exists() error {
	if !f.named {
		return nil
	}
	if named, known := disk.Named(f.File); known && !named {
		return fmt.Errorf("%s was deleted while it was in use", f.name)
	}
	return nil
}

// listed is what Open finds in the folder.
type listed struct {
	files   []uint64 // sequences, ascending
	spares  []string // paths
	highest int      // number of a spare
}

func list(fs disk.FS, dir string) (l listed, err error) {
	entries, err := fs.ReadDir(dir)
	if err != nil {
		return l, err
	}
	for _, e := range entries {
		switch {
		case strings.HasSuffix(e.Name, spareSuffix):
			l.spares = append(l.spares, path.Join(dir, e.Name))
			if n, err := strconv.Atoi(strings.TrimSuffix(e.Name, spareSuffix)); err == nil { // another name is nobody's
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
