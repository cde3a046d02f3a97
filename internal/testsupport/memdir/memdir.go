// Package memdir gives a test a temporary directory in memory.
package memdir

import (
	"os"
	"syscall"
	"testing"
)

const (
	tmpfs        = "/dev/shm"
	minTmpfsFree = 4 << 30 // containers often have 64 MiB
)

// New is like t.TempDir, but on tmpfs if the machine has enough of it.
func New(t testing.TB) string {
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
