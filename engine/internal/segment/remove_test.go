package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

func TestRetire(t *testing.T) {
	checkLeaks(t)
	d := disk.NewMem()
	s, all := rolled(t, d, "/d", 0, 50, 300, testenv.Rand(t))
	if err := s.Seal(d, new(sync.Mutex), logID, farEnd, nil); err != nil {
		t.Fatal(err)
	}
	s.Acquire()
	gone := 0
	open, _ := disk.Held()
	if err := s.Retire(func(f disk.File) {
		gone++
		if maps, _ := disk.Held(); maps != open-2 {
			t.Errorf("S6: callback ran with %d mappings open, %d before", maps, open)
		}
		if err := Sweep(d, "/d", 0, f, unpaced); err != nil {
			t.Error(err)
		}
	}); err != nil || gone != 0 {
		t.Fatalf("callback ran %d times while a reader was active: %v", gone, err)
	}
	if err := Hide(d, "/d", 0); err != nil {
		t.Error(err)
	}
	b := make([]byte, len(all[3].Batch))
	if err := s.ReadAt(b, all[3].pos); err != nil || !bytes.Equal(b, all[3].Batch) || s.FloorPosition(s.Size()) == 0 {
		t.Error("S3: not readable while held:", err)
	}
	release(t, s)
	if entries, _ := d.ReadDir("/d"); gone != 1 || len(entries) != 0 {
		t.Errorf("callback ran %d times; remaining files: %v", gone, entries)
	}
	defer func() {
		if recover() == nil {
			t.Error("acquired after the last release")
		}
	}()
	s.Acquire()
}

func unpaced(int64) bool { return true }

// remove hides and sweeps a segment that is not open.
func remove(d disk.FS, dir string, base batch.Offset) error {
	if err := Hide(d, dir, base); err != nil {
		return err
	}
	f, err := d.Open(path.Join(dir, Name(base)) + DeletedSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return Sweep(d, dir, base, f, unpaced)
}

// Hidden segments and a new segment of the same name do not interfere with each other.
func TestHiddenTwice(t *testing.T) {
	checkLeaks(t)
	everywhere(t, func(t *testing.T, d disk.FS, dir string) {
		var files []disk.File
		var hidden []*Segment
		for range 2 {
			s, _ := rolled(t, d, dir, 0, 50, 300, testenv.Rand(t))
			s.Acquire()
			if err := errors.Join(Hide(d, dir, 0), s.Retire(func(f disk.File) { files = append(files, f) })); err != nil {
				t.Fatal(err)
			}
			hidden = append(hidden, s)
		}
		third, all := rolled(t, d, dir, 0, 50, 300, testenv.Rand(t))
		release(t, hidden[0])
		if err := Sweep(d, dir, 0, files[0], unpaced); err != nil {
			t.Error(err)
		}
		if err := hidden[1].ReadAt(make([]byte, 300), hidden[1].Size()-300); err != nil {
			t.Error("S6: truncated under its reader:", err)
		}
		release(t, hidden[1])
		if err := Sweep(d, dir, 0, files[1], unpaced); err != nil {
			t.Error(err)
		}
		release(t, third)
		if s, err := Open(d, dir, 0, 300); err != nil {
			t.Error(err)
		} else {
			if _, err := s.Scan(all[49].pos+int64(len(all[49].Batch)), nil); err != nil {
				t.Error(err)
			}
			release(t, s)
		}
		if entries, err := d.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("%v, %v", entries, err)
		}
	})
}

// TestRemoveInSteps counts the truncations of a file of more than three steps.
func TestRemoveInSteps(t *testing.T) {
	dir := t.TempDir()
	name := path.Join(dir, Name(7))
	f, err := disk.OS{}.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(3*removeStep+100), f.Close()); err != nil { // a sparse file
		t.Fatal(err)
	}
	var ops []string
	if err := remove(disk.Inject(disk.OS{}, func(op disk.Op, name string) error {
		if strings.Contains(name, Suffix) || op == "syncdir" {
			ops = append(ops, string(op))
		}
		return nil
	}), dir, 7); err != nil {
		t.Fatal(err)
	}
	if want := "[rename syncdir open size truncate truncate truncate remove]"; fmt.Sprint(ops) != want {
		t.Errorf("%v, want %s", ops, want)
	}
	if entries, err := (disk.OS{}).ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("%v, %v", entries, err)
	}
	if err := remove(disk.OS{}, dir, 7); err != nil {
		t.Error("nothing to remove:", err)
	}
}

// shrinking is a file that records its truncations.
type shrinking struct {
	disk.File
	size  int64
	sizes []int64
}

func (f *shrinking) Size() (int64, error) { return f.size, nil }

func (f *shrinking) Descriptor() (uintptr, bool) { return 0, false }

func (f *shrinking) Truncate(size int64) error {
	f.sizes = append(f.sizes, size)
	return nil
}

// A truncation inside a folio would zero bytes that a socket may still refer to (S9).
func TestDeletionSplitsNoFolio(t *testing.T) {
	for size, want := range map[int64][]int64{
		removeStep:           nil,
		removeStep + 1:       {removeStep},
		3 * removeStep:       {2 * removeStep, removeStep},
		3*removeStep + 12345: {3 * removeStep, 2 * removeStep, removeStep},
	} {
		f := &shrinking{size: size}
		var paced int64
		if err := truncateInSteps(f, func(n int64) bool { paced += n; return true }); err != nil || !slices.Equal(f.sizes, want) || paced != size {
			t.Errorf("a file of %d bytes was truncated to %v, want %v, and %d bytes were paced: %v", size, f.sizes, want, paced, err)
		}
	}
}

func TestDeletionKeepsALinkedFileIntact(t *testing.T) {
	for kind, link := range map[string]func(string, string) error{"hard": os.Link, "symbolic": os.Symlink} {
		dir, backup, size := t.TempDir(), path.Join(t.TempDir(), "backup"), 3*removeStep
		name := path.Join(dir, Name(0))
		if err := errors.Join(os.WriteFile(backup, nil, 0o600), os.Truncate(backup, size), link(backup, name),
			Shrink(disk.OS{}, name, unpaced), link(backup, path.Join(dir, Name(1))+DeletedSuffix),
			os.Symlink("missing", path.Join(dir, Name(2))+DeletedSuffix)); err != nil {
			t.Fatal(err)
		}
		f, err := disk.OS{}.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(Hide(disk.OS{}, dir, 0), Sweep(disk.OS{}, dir, 0, f, unpaced), RemoveLeftovers(disk.OS{}, dir)); err != nil {
			t.Fatal(err)
		}
		if st, err := os.Stat(backup); err != nil || st.Size() != size {
			t.Errorf("%s link: the backup has changed: %v, %v", kind, st, err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%s link: %v remain", kind, left)
		}
	}
}
