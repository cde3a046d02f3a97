package disk

import (
	"errors"
	"fmt"
	"syscall"
	"unsafe"
)

// DirectOpener is an FS that can bypass the page cache (O_DIRECT).
type DirectOpener interface {
	// OpenDirect opens an existing file for direct I/O: the address and length of every buffer, and every offset, must
	// be multiples of PageSize. A direct write is not durable before a sync. Other handles of the file see it when it
	// has completed.
	OpenDirect(name string) (File, error)
}

// OpenDirect calls DirectOpener.OpenDirect if fs supports it, and returns errors.ErrUnsupported otherwise.
func OpenDirect(fs FS, name string) (File, error) {
	if d, ok := fs.(DirectOpener); ok {
		return d.OpenDirect(name)
	}
	return nil, fmt.Errorf("direct I/O: %w", errors.ErrUnsupported)
}

// DirectRefused reports whether an error of OpenDirect, or of I/O on such a file, means that the file system does not
// support it.
func DirectRefused(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)
}

// PageUp rounds n up to a multiple of PageSize.
func PageUp(n int64) int64 { return (n + PageSize - 1) &^ (PageSize - 1) }

// OpenDirect implements DirectOpener. The file refuses a misaligned write, as Linux does.
func (m *Mem) OpenDirect(name string) (File, error) {
	f, err := m.Open(name)
	if err != nil {
		return nil, err
	}
	return directMemFile{f.(*memFile)}, nil
}

type directMemFile struct{ *memFile }

func (f directMemFile) WriteVec(bufs [][]byte, off int64) error {
	bits := uintptr(off)
	for _, b := range bufs {
		bits |= uintptr(unsafe.Pointer(unsafe.SliceData(b))) | uintptr(len(b))
	}
	if bits%PageSize != 0 {
		return pathError("pwritev", f.name, syscall.EINVAL)
	}
	return f.memFile.WriteVec(bufs, off)
}

// OpenDirect implements DirectOpener if the wrapped FS does. The rule sees it as "open".
func (i injected) OpenDirect(name string) (File, error) {
	return i.file("open", name, func(name string) (File, error) { return OpenDirect(i.FS, name) })
}

// OpenDirect implements DirectOpener if the wrapped FS does.
func (d *failing) OpenDirect(name string) (File, error) {
	f, err := OpenDirect(d.FS, name)
	return d.wrap(name, f, err)
}
