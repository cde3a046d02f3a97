package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// A killed run cannot remove its brokers' data directory, so the next run does. The owner of a directory holds a lock
// on a file in it, which the kernel releases when the process exits.
//
//	loadscript-broker-651237397/
//	  owner         locked by the loadscript that created the directory
//	  data/.lock    locked by its broker, if that is StreamBus

const (
	dirPrefix = "loadscript-broker-"
	ownerFile = "owner"
)

// createLockedDir creates a data directory in parent (empty: the system's temporary directory) and locks it until the
// file is closed.
func createLockedDir(parent string) (root string, lock *os.File, err error) {
	if root, err = os.MkdirTemp(parent, dirPrefix); err != nil {
		return "", nil, err
	}
	// Until it is locked, the directory is protected by being newer than this process; see abandoned.
	lock, err = os.OpenFile(filepath.Join(root, ownerFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX); err == nil {
			_, err = fmt.Fprintln(lock, os.Getpid()) // informational
		}
	}
	if err != nil {
		_ = os.RemoveAll(root)
		return "", nil, err
	}
	return root, lock, nil
}

// sweep removes the directories of runs that have exited. It ignores errors: the directory belongs to another user, or
// the next run retries.
func sweep(dir string) {
	if dir == "" {
		dir = os.TempDir()
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if root := filepath.Join(dir, e.Name()); e.IsDir() && strings.HasPrefix(e.Name(), dirPrefix) && abandoned(root) {
			_ = os.RemoveAll(root)
		}
	}
}

// abandoned reports whether no process uses the directory.
func abandoned(root string) bool {
	if held(filepath.Join(root, "data", ".lock")) {
		return false
	}
	owner := filepath.Join(root, ownerFile)
	if st, err := os.Stat(owner); err == nil && st.Size() > 0 {
		return !held(owner)
	}
	// Its run is about to lock it, or is an older version without locks whose broker may be down because of a fault.
	st, err := os.Stat(root)
	return err == nil && !runsSince(st.ModTime())
}

// held reports whether the file is, or may be, locked.
func held(name string) bool {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return !os.IsNotExist(err)
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil
}

// runsSince reports whether another loadscript process has been running since t or earlier.
func runsSince(t time.Time) bool {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return true
	}
	boot, err := fs.Stat()
	if err != nil {
		return true
	}
	processes, err := fs.AllProcs()
	if err != nil {
		return true
	}
	const ticks = 100 // USER_HZ, independent of the kernel's tick rate
	for _, p := range processes {
		stat, err := p.Stat()
		if err != nil || p.PID == os.Getpid() || !strings.HasPrefix(stat.Comm, "loadscript") || stat.State == "Z" {
			continue
		}
		began := time.Unix(int64(boot.BootTime)+int64(stat.Starttime/ticks), 0)
		if !began.After(t.Add(time.Second)) {
			return true
		}
	}
	return false
}
