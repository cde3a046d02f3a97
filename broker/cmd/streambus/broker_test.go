package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
)

func TestJoinDistinct(t *testing.T) {
	disk := fmt.Errorf("%w: %w", engine.ErrFailed, fs.ErrNotExist)
	err := joinDistinct(disk, errors.Join(errors.Join(disk, fs.ErrClosed), fmt.Errorf("%w", disk)))
	if want := disk.Error() + "\n" + fs.ErrClosed.Error(); err.Error() != want || !errors.Is(err, engine.ErrFailed) {
		t.Errorf("%q, want %q", err, want)
	}
	if err := joinDistinct(nil, nil); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

func TestOnlyAFilesPermissionsBlameTheDataDirectory(t *testing.T) {
	for cause, want := range map[error]bool{
		&fs.PathError{Op: "mkdir", Path: "/data", Err: syscall.EACCES}: true,
		fmt.Errorf("io_uring_setup: %w", syscall.EPERM):                false,
		os.NewSyscallError("bind", syscall.EACCES):                     false,
	} {
		if err := withDataDirHint(cause, "/data"); strings.Contains(err.Error(), "must be writable") != want {
			t.Errorf("%v: got %q", cause, err)
		}
	}
}

// A sync can fail with ENOSPC although the file system has free space.
func TestAdviceAfterAFailedSync(t *testing.T) {
	for op, want := range map[string]string{"fdatasync": "check the kernel log", "pwritev": "free some space"} {
		err := withDataDirHint(&fs.PathError{Op: op, Path: "/data/checkpoint", Err: syscall.ENOSPC}, "/data")
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
