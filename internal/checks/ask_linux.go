package checks

import (
	"cmp"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ringParamsSize is struct io_uring_params of the kernel's io_uring.h: ten words and two tables of offsets of ten words each. All zero is
// a plain ring.
const ringParamsSize = 120

// newRing makes the smallest ring and returns its descriptor. It is asked for by a bare system call because the package for rings is the
// engine's own and is not there in every build.
func newRing() (int, error) {
	var params [ringParamsSize]byte
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params[0])), 0)
	if errno != 0 {
		return -1, errno
	}
	return int(fd), nil
}

// freeSpace is what an ordinary user may still write to the file system that holds dir, in bytes.
func freeSpace(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(min(st.Bavail*uint64(cmp.Or(st.Frsize, st.Bsize)), math.MaxInt64)), nil
}

// flushData brings a file's data to the disk, as a commit log does.
func flushData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// clockState asks the kernel whether something keeps its clock right; known is false where it does not say.
func clockState() (right, known bool) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	return state != unix.TIME_ERROR, err == nil
}
