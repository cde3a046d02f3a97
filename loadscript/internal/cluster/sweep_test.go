package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// sweep removes only the directories that neither a run nor a broker has locked.
func TestSweep(t *testing.T) {
	dir := t.TempDir()
	used, lock, err := createLockedDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	dead, released, err := createLockedDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	released.Close() // as when the process is killed
	serving, released, err := createLockedDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	released.Close()
	if err := os.Mkdir(filepath.Join(serving, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	broker, err := os.Create(filepath.Join(serving, "data", ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	if err := unix.Flock(int(broker.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(dir, "unrelated")
	if err := os.Mkdir(other, 0o700); err != nil {
		t.Fatal(err)
	}
	sweep(dir)
	for root, stays := range map[string]bool{used: true, dead: false, serving: true, other: true} {
		if _, err := os.Stat(root); (err == nil) != stays {
			t.Errorf("%s: %v, want it to stay: %v", filepath.Base(root), err, stays)
		}
	}
}
