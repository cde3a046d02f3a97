package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
)

// writeDirect measures the raw device in MB/s, with 4 MiB O_DIRECT writes to newly allocated blocks, each followed by
// fdatasync. It returns errors.ErrUnsupported if the file system lacks O_DIRECT or fallocate.
func writeDirect(dir string, bytes int64) (float64, error) {
	const block, hugePage = 4 << 20, 2 << 20
	name := filepath.Join(dir, "device")
	defer func() { _ = os.Remove(name) }() // the directory is removed at the end in any case
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600)
	if errors.Is(err, unix.EINVAL) {
		return 0, fmt.Errorf("O_DIRECT: %w", errors.ErrUnsupported)
	} else if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // already synced
	bytes = (bytes + block - 1) / block * block
	if err := unix.Fallocate(int(f.Fd()), 0, 0, bytes); err != nil {
		return 0, fmt.Errorf("fallocate: %w", err)
	}
	// Huge pages are contiguous, so the kernel can hand the device few, large segments.
	mapped, err := unix.Mmap(-1, 0, block+hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, fmt.Errorf("mmap: %w", err)
	}
	defer func() { _ = unix.Munmap(mapped) }()   // cannot fail for a valid mapping
	_ = unix.Madvise(mapped, unix.MADV_HUGEPAGE) // only advice
	buf := mapped[-uintptr(unsafe.Pointer(&mapped[0]))%hugePage:][:block]
	copy(buf, bare.Payload(block))
	begin := time.Now()
	for at := int64(0); at < bytes; at += block {
		if _, err := f.WriteAt(buf, at); err != nil {
			return 0, err
		}
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return 0, fmt.Errorf("fdatasync: %w", err)
		}
	}
	return float64(bytes) / 1e6 / time.Since(begin).Seconds(), nil
}

// diskWritten returns the bytes that all processes have written to the block device under dir. ok is false if there is
// none.
func diskWritten(dir string) (bytes int64, ok bool) {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return 0, false
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	const sectorsWritten, sectorBytes = 6, 512
	fields := strings.Fields(string(text))
	if err != nil || len(fields) <= sectorsWritten {
		return 0, false
	}
	sectors, err := strconv.ParseInt(fields[sectorsWritten], 10, 64)
	return sectors * sectorBytes, err == nil
}

// segmentBytes returns the disk space of the segment files under dir, including those being deleted.
func segmentBytes(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // files disappear during the walk
		if err != nil || !strings.Contains(d.Name(), ".log") && !strings.HasSuffix(d.Name(), ".blk") { // .blk: JetStream
			return nil
		}
		if info, err := d.Info(); err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return bytes
}
