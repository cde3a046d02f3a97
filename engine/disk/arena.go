package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"

	"github.com/edsrzf/mmap-go"
	"golang.org/x/sys/unix"
)

// Arena is memory outside the Go heap. It is page-aligned, zeroed, fixed in size and never moved, so it suits io_uring,
// O_DIRECT, and caches that should not burden the garbage collector. Pages are allocated on first touch. It must not
// hold Go pointers, because the collector does not scan it.
//
// Only Free releases an Arena: a slice of Bytes does not keep it alive, so a finalizer could free memory in use. Held
// counts open arenas. Free must not race with other calls.
type Arena struct {
	m     mmap.MMap
	freed atomic.Bool
}

// NewArena maps size bytes, rounded up to whole pages. Error: ENOMEM, wrapped, or a size that is not positive.
func NewArena(size int) (*Arena, error) {
	if size <= 0 {
		return nil, fmt.Errorf("arena of %d bytes: the size must be positive", size)
	}
	size = (size + PageSize - 1) / PageSize * PageSize
	if size <= 0 {
		return nil, fmt.Errorf("arena: the size overflows when rounded up to pages")
	}
	m, err := mmap.MapRegion(nil, size, mmap.COPY, mmap.ANON, 0)
	if err != nil {
		return nil, fmt.Errorf("arena of %d bytes: mmap: %w", size, err)
	}
	arenas.Add(1)
	return &Arena{m: m}, nil
}

// UseHugePages asks the kernel to back the arena with transparent huge pages. A direct write then pins few pages, and
// reaches the device in few segments. The kernel may ignore it.
func (a *Arena) UseHugePages() { adviseHugePages(a.m) }

// ReleasePages returns the pages of a part of an Arena to the kernel. Their contents are undefined afterwards. It does
// nothing unless b begins at a page boundary.
func ReleasePages(b []byte) { _ = unix.Madvise(b[:len(b)-len(b)%os.Getpagesize()], unix.MADV_DONTNEED) }

// ReplacePages is ReleasePages with a guarantee: whatever else refers to the old pages, such as a socket, keeps their
// contents, and later writes go to new ones. It fails unless b consists of whole pages, and on systems other than Linux.
func ReplacePages(b []byte) error {
	if runtime.GOOS != "linux" || len(b)%os.Getpagesize() != 0 {
		return errors.ErrUnsupported
	}
	return unix.Madvise(b, unix.MADV_DONTNEED)
}

// Bytes is the whole arena, valid until Free.
func (a *Arena) Bytes() []byte { return a.m }

// Free unmaps the arena. No ring or slice may use it afterwards. Freeing twice panics.
func (a *Arena) Free() error {
	if a.freed.Swap(true) {
		panic("arena freed twice")
	}
	arenas.Add(-1)
	return a.m.Unmap()
}
