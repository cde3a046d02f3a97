//go:build !portable

package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// evictStep is the size of a huge page, and of the ranges that are compared. The kernel evicts a large folio only if
	// the range covers all of it.
	evictStep = 2 << 20
	// evictAttempts is how often evictPages tries while another user of a stale page prevents its eviction.
	evictAttempts = 20
)

// evictPages implements Evict for an open file. The kernel silently keeps a page that is mapped, or that sendfile has lent to
// a socket, even one of a dead process. Such a page is harmless if the disk has the same bytes.
func evictPages(d FS, name string, fd int, from, size int64) (lost bool, err error) {
	start := from &^ (evictStep - 1)
	for attempt := 1; ; attempt++ {
		const writeAndWait = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
		err := unix.SyncFileRange(fd, start, 0, writeAndWait)
		lost = lost || IsFull(err) || IsUnreadable(err)
		_ = unix.Fadvise(fd, start, 0, unix.FADV_DONTNEED) // the comparison shows whether it has worked
		err = compareCached(d, name, fd, from&^(osPage-1), size)
		switch {
		case !errors.Is(err, ErrStaleCache):
			return lost, err
		case attempt == evictAttempts:
			return lost, fmt.Errorf("%w; stop other programs that use the file, or mount the file system again", err)
		}
		start = 0 // a folio may be larger than evictStep
		time.Sleep(50 * time.Millisecond)
	}
}

// compareCached compares the cached pages of [from, size) with direct reads. A file system without direct I/O has
// nothing to compare them with. Errors: ErrStaleCache, I/O errors.
func compareCached(d FS, name string, fd int, from, size int64) error {
	cached := residentPages(fd, from, size)
	if !bytes.Contains(cached, []byte{1}) || InMemory(name) {
		return nil
	}

	direct, err := OpenDirect(d, name)
	if DirectRefused(err) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = direct.Close() }() // read-only
	directFD, _ := direct.Descriptor()
	buffers, err := NewArena(2 * evictStep)
	if err != nil {
		return err
	}
	defer func() { _ = buffers.Free() }() // unmapping a mapping does not fail

	// Compare each run of cached pages, at most evictStep at a time.
	for i := 0; i < len(cached); {
		pages := 0
		for i+pages < len(cached) && cached[i+pages] == 1 && int64(pages)*osPage < evictStep {
			pages++
		}
		off, n := from+int64(i)*osPage, int64(pages)*osPage
		i += max(pages, 1)
		if pages == 0 {
			continue

		}
		inCache, onDisk, want := buffers.Bytes()[:n], buffers.Bytes()[evictStep:][:n], min(n, size-off)
		err := errors.Join(readAtLeast(fd, inCache, off, want), readAtLeast(int(directFD), onDisk, off, want))
		switch {
		case DirectRefused(err):
			return nil
		case err != nil:
			return &fs.PathError{Op: "pread", Path: name, Err: err}
		case !bytes.Equal(inCache[:want], onDisk[:want]):
			return fmt.Errorf("%s, bytes [%d, %d): %w", name, off, off+want, ErrStaleCache)
		}
	}
	return nil
}

// residentPages returns a byte for each page of [from, size): 1 if it is cached, or if the kernel cannot tell.
func residentPages(fd int, from, size int64) []byte {
	pages := bytes.Repeat([]byte{1}, int((size-from+osPage-1)/osPage))
	mapped, err := unix.Mmap(fd, from, int(size-from), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return pages
	}
	defer func() { _ = unix.Munmap(mapped) }() // unmapping a mapping does not fail
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		clearUncached(fd, from, pages)
	}
	for i := range pages {
		pages[i] &= 1 // the other bits are reserved
	}
	return pages
}

// clearUncached replaces mincore(2), which systemd's @system-service filter refuses. It clears the bytes of pages for
// each range in which cachestat(2) finds nothing.
func clearUncached(fd int, from int64, pages []byte) {
	if !ownsPageCache(fd) {
		return
	}
	for step := range slices.Chunk(pages, int(evictStep/osPage)) {
		r, stat := unix.CachestatRange{Off: uint64(from), Len: evictStep}, unix.Cachestat_t{}
		if unix.Cachestat(uint(fd), &r, &stat, 0) != nil {
			return
		}
		if stat.Cache == 0 {
			clear(step)
		}
		from += evictStep
	}
}

// ownsPageCache reports whether a file's cached pages are known to belong to its own inode. On a stacked file system,
// such as overlayfs, they belong to the underlying file, and cachestat(2) may count none.
func ownsPageCache(fd int) bool {
	var stat unix.Statfs_t
	return unix.Fstatfs(fd, &stat) == nil &&
		slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}, uint32(stat.Type))
}

// readAtLeast reads into p with one system call, because a direct read cannot continue at an unaligned end of the file.
func readAtLeast(fd int, p []byte, off, want int64) error {
	for {
		n, err := unix.Pread(fd, p, off)
		switch {
		case err == unix.EINTR:
		case err == nil && int64(n) < want:
			return io.ErrUnexpectedEOF
		default:
			return err
		}
	}
}
