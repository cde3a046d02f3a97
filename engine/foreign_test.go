package engine

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Starts, creations and drops delete none of the files that people keep in the data directory, however they are named.
func TestForeignFilesSurvive(t *testing.T) {
	dir := t.TempDir()
	put := func(names ...string) []string {
		for _, name := range names {
			name = filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte("foreign"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return names
	}
	run := func(f func(*Engine)) {
		e := mustOpen(t, smallOptions(disk.OS{}, dir))
		f(e)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
	open := func(e *Engine) { mustLog(t, e, "t-0", LogOptions{}) }
	foreign := put("certs.new/server.key", "invoices.deleted/2025.csv", "2025.deleted/q1/a.csv", "0.new/notes", "0.1.new",
		"0.deleted/notes", "7.new/"+segment.Name(0), "8.deleted/"+segment.Name(0), "8.deleted/leader-epoch-checkpoint")
	run(open)
	foreign = append(foreign, put("commit/keys.spare", "commit/notes")...)
	for _, name := range put("t-0/notes", "t-0/app.log.deleted", "t-0/app.log.cleaned", "t-0/my.index.tmp", "t-0/old/recap",
		"t-0/dump.log", "t-0/app.log.swap", "t-0/._"+segment.Name(0)) {
		foreign = append(foreign, strings.Replace(name, "t-0", "0.1.deleted", 1))
	}
	run(func(e *Engine) {
		open(e)
		if err := e.Drop("t-0"); err != nil {
			t.Fatal(err)
		}
		hang.Until(func() bool { // the log's own files are deleted
			left, _ := os.ReadDir(filepath.Join(dir, "0.1.deleted"))
			return len(left) <= 8
		})
	})
	run(open)
	for _, name := range foreign {
		if b, err := os.ReadFile(filepath.Join(dir, name)); string(b) != "foreign" {
			t.Errorf("%s holds %q: %v", name, b, err)
		}
	}
}

// Every topic name gives a log that can be created, found again, and set aside.
func TestPartitionsNamedLikeEngineFiles(t *testing.T) {
	var names []string
	for _, topic := range []string{"checkpoint", "checkpoints", "checkpoint.hwm", "checkpoint.tmp", "commit", "set-aside",
		".lock", ".scrub", "7.new", "7.deleted", "...", "-", strings.Repeat("x", 249)} {
		names = append(names, topic+"-99999")
	}
	slices.Sort(names)
	o := smallOptions(disk.OS{}, t.TempDir())
	e := mustOpen(t, o)
	for _, name := range names {
		mustLog(t, e, name, LogOptions{})
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if e = mustOpen(t, o); !slices.Equal(e.Names(), names) {
		t.Fatalf("the logs are %q, want %q", e.Names(), names)
	}
	for _, name := range names {
		if _, err := e.SetAside(name); err != nil {
			t.Fatal(err)
		}
	}
}

// mounted is a file system with one mount point.
type mounted struct {
	disk.FS
	at string
}

func (m mounted) IsMountPoint(dir string) bool { return dir == m.at }

func TestFirstStartBelowForeignDirectories(t *testing.T) {
	for _, c := range []struct {
		dir    string
		err    syscall.Errno
		starts bool
	}{
		{"/mnt/disk/srv", syscall.EACCES, true},
		{"/mnt/disk", syscall.EINVAL, true},
		{"/mnt/disk", syscall.EROFS, true},
		{"/mnt", syscall.EIO, true},
		{"/mnt/disk", syscall.EIO, false},
	} {
		fsys := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op == "syncdir" && name == c.dir {
				return &fs.PathError{Op: "sync", Path: name, Err: c.err}
			}
			return nil
		})
		e, err := Open(t.Context(), smallOptions(mounted{fsys, "/mnt/disk"}, "/mnt/disk/srv/data"))
		if err == nil {
			err = e.Close()
		}
		if (err == nil) != c.starts {
			t.Errorf("with %q from %s, the start returns %v", c.err, c.dir, err)
		}
	}
}

func TestForeignFilesAreNoCorruption(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	numbered(t, e, "t-0", 10, LogOptions{})
	must(t, e.Close())
	for _, name := range []string{"broker.log", "t-0/dump.log", "t-0/app.log.swap", "t-0/my.index", "t-0/._" + segment.Name(0)} {
		must(t, disk.ReplaceFile(mem, "/d/"+name, []byte("foreign")))
	}
	if found := corruptions(t, mem); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

// An operator may link set-aside to another disk for a start. A log cannot be renamed to there, which is no disk failure.
func TestSetAsideOnAnotherFileSystem(t *testing.T) {
	e := mustOpen(t, smallOptions(mounted{disk.NewMem(), "/d/set-aside"}, "/d"))
	l := committedLog(t, e)
	if _, err := e.SetAside("t-0"); err == nil || !strings.Contains(err.Error(), "remove that link") || e.Err() != nil {
		t.Fatalf("SetAside returns %v, and the engine's error is %v", err, e.Err())
	}
	must(t, received(6)(e, l))
}
