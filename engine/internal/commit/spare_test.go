package commit

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// failingSync is a disk on which the next write-back fails.
type failingSync struct {
	disk.FS
	done bool
}

type failingSyncFile struct{ disk.File }

func (d *failingSync) Open(name string) (disk.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || d.done {
		return f, err
	}
	d.done = true
	return failingSyncFile{f}, nil
}

func (f failingSyncFile) Sync() error {
	disk.FailWriteBack(f.File)
	return syscall.ENOSPC
}

// D4: otherwise the file has its old header under its new name after a power cut, and recovery refuses it.
func TestSpareHeaderIsDurableAfterAFailedSync(t *testing.T) {
	const spare = "/c/1" + spareSuffix
	mem, h := disk.NewMem(), header{sequence: 2, generation: 7, size: 1 << 20}
	if err := errors.Join(mem.MkdirAll("/c"), mem.SyncDir("/"), disk.ReplaceFile(mem, spare, make([]byte, h.size))); err != nil {
		t.Fatal(err)
	}
	d := &failingSync{FS: mem}
	if _, name, err := takeSpare(d, "/c", spare, h); name != spare || !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the first attempt: %q, %v", name, err)
	}
	_, name, err := takeSpare(d, "/c", spare, h)
	if err != nil {
		t.Fatal(err)
	}
	b, err := disk.ReadFile(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseHeader(b[:fileHeader]); got != h || err != nil {
		t.Errorf("after a power cut: %+v, %v", got, err)
	}
}
