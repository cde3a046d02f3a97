package harness

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/release"
	"github.com/streambus/streambus/tools/testenv"
)

// MemDisks maps each MemDir to its disk. A test replaces a stopped broker's disk by storing another.
var (
	MemDisks sync.Map // data directory to *disk.Mem
	memDirs  atomic.Int64
)

// MemDir returns a data directory on an in-memory disk of its own. The disk outlives the brokers that are started on
// it, until the test ends. A test whose subject is the real file system uses t.TempDir instead, and is tagged e2e.
func MemDir(t *testing.T) string {
	dir := fmt.Sprint("/mem/", memDirs.Add(1))
	MemDisks.Store(dir, disk.NewMem())
	t.Cleanup(func() { MemDisks.Delete(dir) })
	return dir
}

// DiskOf returns the disk of a MemDir. For any other directory it returns nil, which selects the real file system.
func DiskOf(dir string) disk.FS {
	if mem, ok := MemDisks.Load(dir); ok {
		return mem.(disk.FS)
	}
	return nil
}

// writeFile creates a file and its parent directories.
func writeFile(fs disk.FS, name string, data []byte) error {
	if err := fs.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	f, err := fs.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(f.WriteVec([][]byte{data}, 0), f.Sync(), f.Close())
}

// LogFiles returns the sorted paths of the files of a log in a MemDir whose names end with suffix.
func LogFiles(t *testing.T, dir, log, suffix string) (paths []string) {
	t.Helper()
	entries, err := DiskOf(dir).ReadDir(filepath.Join(dir, log))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			paths = append(paths, filepath.Join(dir, log, e.Name))
		}
	}
	slices.Sort(paths)
	return paths
}

// RemoveLog deletes the directory of a log from a MemDir.
func RemoveLog(t *testing.T, dir, log string) {
	t.Helper()
	for _, path := range append(LogFiles(t, dir, log, ""), filepath.Join(dir, log)) {
		if err := DiskOf(dir).Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// FlipBit flips one bit of a file.
func FlipBit(t *testing.T, fs disk.FS, path string, at int) {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, int64(at)); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if err := errors.Join(f.WriteVec([][]byte{b}, int64(at)), f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// ReleasedDir unpacks a data directory that a released version wrote before it was killed.
func ReleasedDir(t *testing.T, version string) (dir string) {
	t.Helper()
	f, err := os.Open(filepath.Join(testenv.Root(), "broker", "tests", "testdata", "released", release.Commit(version)+".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	dir = MemDir(t)
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return dir
		}
		name := filepath.Join(dir, strings.TrimPrefix(filepath.Clean("/"+h.Name), "/data"))
		switch {
		case err != nil:
		case h.FileInfo().IsDir():
			err = DiskOf(dir).MkdirAll(name)
		default:
			var b []byte
			if b, err = io.ReadAll(r); err == nil {
				err = writeFile(DiskOf(dir), name, b)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
