//go:build linux

package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/disk"
)

// DirectFile is a preallocated file that is written by direct I/O.
type DirectFile struct {
	*os.File
	Buf   []byte      // aligned memory to write from
	arena *disk.Arena // holds Buf
	End   int64       // where Append writes
}

// CreateDirect returns errors.ErrUnsupported if the file system lacks O_DIRECT or fallocate.
func CreateDirect(dir string, fileBytes int64, bufBytes int) (*DirectFile, error) {
	arena, err := disk.NewArena(bufBytes + bare.HugePage)
	if err != nil {
		return nil, err
	}
	arena.UseHugePages()
	f := &DirectFile{arena: arena, Buf: bare.AlignHuge(arena.Bytes())[:bufBytes]}
	copy(f.Buf, bare.Payload(bufBytes))
	if f.File, err = os.OpenFile(filepath.Join(dir, "device"), os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600); err != nil {
		_ = arena.Free() // unmapping a mapping does not fail
		if errors.Is(err, unix.EINVAL) {
			return nil, fmt.Errorf("O_DIRECT: %w", errors.ErrUnsupported)
		}
		return nil, err
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, fileBytes); err != nil {
		f.Remove()
		return nil, fmt.Errorf("fallocate: %w", err)
	}
	return f, nil
}

// Append writes whole pages of f.Buf at f.End, and flushes them.
func (f *DirectFile) Append(pages []byte) error {
	if _, err := f.WriteAt(pages, f.End); err != nil {
		return err
	}
	f.End += int64(len(pages))
	return fdatasync(f.File)
}

func fdatasync(f *os.File) error { return os.NewSyscallError("fdatasync", unix.Fdatasync(int(f.Fd()))) }

// Remove ignores errors: the data is synced, and the directory is removed at the end in any case.
func (f *DirectFile) Remove() { _, _, _ = f.arena.Free(), f.Close(), os.Remove(f.Name()) }
