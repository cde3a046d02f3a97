//go:build !linux

package checks

import (
	"os"

	"golang.org/x/sys/unix"
)

// What only Linux can be asked is not known elsewhere. The broker needs Linux; loadscript does not.

func newRing() (int, error) { return -1, unix.ENOSYS }

func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}

func flushData(f *os.File) error { return f.Sync() }

func clockState() (right, known bool) { return true, false }
