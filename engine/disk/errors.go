package disk

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"
)

// IsFull reports whether err means that disk space or quota is exhausted.
func IsFull(err error) bool { return isAny(err, syscall.ENOSPC, syscall.EDQUOT) }

// IsResourceExhausted reports whether err means that file descriptors or memory are exhausted. The disk itself is
// healthy.
func IsResourceExhausted(err error) bool {
	return isAny(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM)
}

// IsUnreadable reports whether a read failed because of the stored data: the medium is defective (EIO, ENODATA), or the
// device or the file system has found a wrong checksum (EILSEQ, EBADMSG).
func IsUnreadable(err error) bool {
	return isAny(err, syscall.EIO, syscall.ENODATA, syscall.EILSEQ, syscall.EBADMSG)
}

// SyncFailed reports whether err contains a failed sync, which is final whatever its cause (D3). A directory sync that
// could not get a descriptor never started, and does not count.
func SyncFailed(err error) bool {
	switch x := err.(type) {
	case *fs.PathError:
		return strings.Contains(x.Op, "sync") && !isAny(x.Err, syscall.EMFILE, syscall.ENFILE)
	case interface{ Unwrap() error }:
		return SyncFailed(x.Unwrap())
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(x.Unwrap(), SyncFailed)
	}
	return false
}

func isAny(err error, of ...syscall.Errno) bool {
	for _, e := range of {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
