package broker_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

var (
	memDisks sync.Map // data directory to *disk.Mem
	memDirs  atomic.Int64
)

// memDir returns a data directory on an in-memory disk of its own. The disk outlives the brokers that are started on
// it, until the test ends. A test whose subject is the real file system uses t.TempDir instead, and is tagged e2e.
func memDir(t *testing.T) string {
	dir := fmt.Sprint("/mem/", memDirs.Add(1))
	memDisks.Store(dir, disk.NewMem())
	t.Cleanup(func() { memDisks.Delete(dir) })
	return dir
}

// diskOf returns the disk of a memDir. For any other directory it returns nil, which selects the real file system.
func diskOf(dir string) disk.FS {
	if mem, ok := memDisks.Load(dir); ok {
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

// logFiles returns the sorted paths of the files of a log in a memDir whose names end with suffix.
func logFiles(t *testing.T, dir, log, suffix string) (paths []string) {
	t.Helper()
	entries, err := diskOf(dir).ReadDir(filepath.Join(dir, log))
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

// removeLog deletes the directory of a log from a memDir.
func removeLog(t *testing.T, dir, log string) {
	t.Helper()
	for _, path := range append(logFiles(t, dir, log, ""), filepath.Join(dir, log)) {
		if err := diskOf(dir).Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// flip flips one bit of a file.
func flip(t *testing.T, fs disk.FS, path string, at int) {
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
