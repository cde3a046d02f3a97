package tempdir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func lockFile(t *testing.T, path string) *os.File {
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	f, err := os.Create(path)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	must(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX))
	return f
}

func TestSweep(t *testing.T) {
	parent := t.TempDir()
	create := func(parent, prefix string) *Dir {
		d, err := Create(parent, prefix)
		must(t, err)
		return d
	}
	dirs := map[string]*Dir{"another prefix": create(parent, "other-"), "linked": create(t.TempDir(), "p-")}
	for _, name := range []string{"running", "killed", "live broker", "live cluster", "no owner", "empty owner"} {
		dirs[name] = create(parent, "p-")
	}
	for name, d := range dirs {
		if name != "running" {
			must(t, d.lock.Close())
		}
	}
	must(t, lockFile(t, dirs["killed"].Path+"/data/.lock").Close())
	lockFile(t, dirs["live broker"].Path+"/data/.lock")
	lockFile(t, dirs["live cluster"].Path+"/data/2/.lock")
	must(t, os.Remove(dirs["no owner"].Path+"/owner"))
	must(t, os.Truncate(dirs["empty owner"].Path+"/owner", 0))
	must(t, os.Symlink(dirs["linked"].Path, parent+"/p-link"))

	if removed := sweep(parent, "p-", os.Geteuid()+1); len(removed) > 0 {
		t.Errorf("another user removed %v", removed)
	}
	next := create(parent, "p-")
	if len(next.Swept) != 1 {
		t.Errorf("removed %v, want one directory", next.Swept)
	}
	must(t, next.Remove())
	dirs["removed"] = next
	for name, d := range dirs {
		if _, err := os.Stat(d.Path); os.IsNotExist(err) != (name == "killed" || name == "removed") {
			t.Errorf("%s: stat returns %v", name, err)
		}
	}
}
