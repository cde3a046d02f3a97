package checks

import (
	"cmp"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ringParamsSize is the size of struct io_uring_params: ten words and two offset tables of ten words each. All zeros
// request a default ring.
const ringParamsSize = 120

// newRing creates a minimal io_uring and returns its descriptor. It uses a raw system call because the io_uring package
// is internal to the engine and not part of every build.
func newRing() (int, error) {
	var params [ringParamsSize]byte
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params[0])), 0)
	if errno != 0 {
		return -1, errno
	}
	return int(fd), nil
}

// freeSpace returns the bytes available to unprivileged users on the file system that holds dir.
func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(min(st.Bavail*uint64(cmp.Or(st.Frsize, st.Bsize)), math.MaxInt64)), nil
}

// flushData flushes a file's data with fdatasync, as the commit log does.
func flushData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// openDirect opens a file for durable writes that bypass the page cache.
func openDirect(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
}

// clockState reports whether the system clock is synchronized. known is false if the kernel does not say.
func clockState() (synced, known bool) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	return state != unix.TIME_ERROR, err == nil
}
