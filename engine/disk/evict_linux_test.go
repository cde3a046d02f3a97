//go:build !portable

package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// otherDisk is a file system on whose disk every file has the contents of another one.
type otherDisk struct {
	OS
	file string
}

func (d otherDisk) OpenDirect(string) (File, error) { return d.OS.Open(d.file) }

// TestEvictComparesThePagesThatStay pins pages by a mapping, as a socket does after sendfile.
func TestEvictComparesThePagesThatStay(t *testing.T) {
	dir := t.TempDir()
	want := ErrStaleCache
	if InMemory(dir) { // the page cache is all that there is
		want = nil
	}
	name, content := filepath.Join(dir, "f"), bytes.Repeat([]byte{7}, 3*int(osPage)+100)
	stale := otherDisk{file: filepath.Join(dir, "zeros")}
	if err := errors.Join(os.WriteFile(name, content, 0o600), os.WriteFile(stale.file, make([]byte, len(content)), 0o600)); err != nil {
		t.Fatal(err)
	}
	f := must[*os.File](t)(os.Open(name))
	defer func() { _ = f.Close() }()
	pinned := must[[]byte](t)(unix.Mmap(int(f.Fd()), 0, len(content), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE))
	if lost, err := Evict(OS{}, name, 10); lost || err != nil {
		t.Errorf("pinned pages that the disk has too: lost %v, error %v", lost, err)
	}
	if _, err := Evict(stale, name, 10); !errors.Is(err, want) {
		t.Errorf("pinned pages that the disk lacks: error %v", err)
	}
	if err := unix.Munmap(pinned); err != nil {
		t.Fatal(err)
	}
	if _, err := Evict(stale, name, 10); err != nil {
		t.Errorf("pages that can be evicted: error %v", err)
	}
}
