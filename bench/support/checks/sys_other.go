//go:build !linux

package checks

import (
	"os"

	"golang.org/x/sys/unix"
)

// Fallbacks for Linux-only system calls.

func newRing() (int, error) { return -1, unix.ENOSYS }

func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}

func flushData(f *os.File) error { return f.Sync() }

func openDirect(string) (*os.File, error) { return nil, unix.ENOSYS }

func clockState() (synced, known bool) { return true, false }
