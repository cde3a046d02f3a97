package datafile

import (
	"os"

	"golang.org/x/sys/unix"
)

// prefetch starts to read a range into the page cache. It is only a hint, so it cannot fail.
func prefetch(file *os.File, at, n int64) {
	_ = unix.Fadvise(int(file.Fd()), at, n, unix.FADV_WILLNEED)
}
