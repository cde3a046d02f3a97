package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/disk"
)

// directFile is a preallocated file that is written by direct I/O.
type directFile struct {
	*os.File
	buf   []byte      // aligned memory to write from
	arena *disk.Arena // holds buf
	end   int64
}

// createDirect returns errors.ErrUnsupported if the file system lacks O_DIRECT or fallocate.
func createDirect(dir string, fileBytes int64, bufBytes int) (*directFile, error) {
	arena, err := disk.NewArena(bufBytes + hugePage)
	if err != nil {
		return nil, err
	}
	arena.UseHugePages()
	f := &directFile{arena: arena, buf: alignHuge(arena.Bytes())[:bufBytes]}
	copy(f.buf, bare.Payload(bufBytes))
	if f.File, err = os.OpenFile(filepath.Join(dir, "device"), os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600); err != nil {
		_ = arena.Free() // unmapping a mapping does not fail
		if errors.Is(err, unix.EINVAL) {
			return nil, fmt.Errorf("O_DIRECT: %w", errors.ErrUnsupported)
		}
		return nil, err
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, fileBytes); err != nil {
		f.remove()
		return nil, fmt.Errorf("fallocate: %w", err)
	}
	return f, nil
}

// append writes parts of f.buf at the end of the file, and flushes them.
func (f *directFile) append(bufs ...[]byte) error {
	size := 0
	for _, b := range bufs {
		size += len(b)
	}
	if n, err := unix.Pwritev(int(f.Fd()), bufs, f.end); n < size {
		return fmt.Errorf("write %s: %w", f.Name(), cmp.Or(err, io.ErrShortWrite))
	}
	f.end += int64(size)
	return os.NewSyscallError("fdatasync", unix.Fdatasync(int(f.Fd())))
}

// remove ignores errors: the data is synced, and the directory is removed at the end in any case.
func (f *directFile) remove() { _, _, _ = f.arena.Free(), f.Close(), os.Remove(f.Name()) }

// writeDirect measures the raw device in MB/s, with 4 MiB O_DIRECT writes to newly allocated blocks, each followed by
// fdatasync. Errors: those of createDirect.
func writeDirect(dir string, bytes int64) (float64, error) {
	const block = 4 << 20
	bytes = (bytes + block - 1) / block * block
	f, err := createDirect(dir, bytes, block)
	if err != nil {
		return 0, err
	}
	defer f.remove()
	begin := time.Now()
	for f.end < bytes {
		if err := f.append(f.buf); err != nil {
			return 0, err
		}
	}
	return float64(bytes) / 1e6 / time.Since(begin).Seconds(), nil
}

// flushPaced is a group commit without a broker: the requests that are due go into one O_DIRECT write to newly allocated
// blocks, followed by fdatasync. It returns each request's latency from the time that it was due. Errors: those of
// createDirect.
func flushPaced(dir string, period time.Duration, requests, requestBytes int) ([]time.Duration, error) {
	const block, groupBytes = 4 << 10, 4 << 20
	f, err := createDirect(dir, int64(requests)*int64(requestBytes+block), groupBytes)
	if err != nil {
		return nil, err
	}
	defer f.remove()
	clock, err := newSchedule(period)
	if err != nil {
		return nil, err
	}
	defer clock.close()
	flushed := make([]time.Duration, 0, requests)
	for len(flushed) < requests {
		group := 0
		for ; group == 0 || clock.behind() && group < min(groupBytes/requestBytes, requests-len(flushed)); group++ {
			if _, err := clock.next(); err != nil {
				return nil, err
			}
		}
		if err := f.append(f.buf[:(group*requestBytes+block-1)/block*block]); err != nil {
			return nil, err
		}
		for range group {
			flushed = append(flushed, time.Since(clock.due(len(flushed))))
		}
	}
	return flushed, nil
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
