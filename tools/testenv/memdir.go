package testenv

import (
	"os"
	"syscall"
	"testing"
)

const (
	tmpfs        = "/dev/shm"
	minTmpfsFree = 4 << 30 // containers often have 64 MiB
)

// MemDir is like t.TempDir, but on tmpfs if the machine has enough of it. It is for the data directories of brokers
// in tests whose subject is not the disk: on tmpfs, other processes cannot delay an fsync beyond the session timeout.
func MemDir(t testing.TB) string {
	t.Helper()
	var fs syscall.Statfs_t
	if syscall.Statfs(tmpfs, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < minTmpfsFree {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(tmpfs, "streambus-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
