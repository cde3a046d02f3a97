//go:build linux

package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

// writeDirect measures the raw device in MB/s, with 4 MiB O_DIRECT writes to newly allocated blocks, each followed by
// fdatasync. Errors: those of harness.CreateDirect.
func writeDirect(dir string, bytes int64) (float64, error) {
	const block = 4 << 20
	bytes = (bytes + block - 1) / block * block
	f, err := harness.CreateDirect(dir, bytes, block)
	if err != nil {
		return 0, err
	}
	defer f.Remove()
	begin := time.Now()
	for f.End < bytes {
		if err := f.Append(f.Buf); err != nil {
			return 0, err
		}
	}
	return float64(bytes) / 1e6 / time.Since(begin).Seconds(), nil
}

// flushPaced is a group commit without a broker: the requests that are due go into one O_DIRECT write to newly allocated
// blocks, followed by fdatasync. It returns each request's latency from the time that it was due. Errors: those of
// harness.CreateDirect.
func flushPaced(dir string, period time.Duration, requests, requestBytes int) ([]time.Duration, error) {
	const block, groupBytes = 4 << 10, 4 << 20
	f, err := harness.CreateDirect(dir, int64(requests)*int64(requestBytes+block), groupBytes)
	if err != nil {
		return nil, err
	}
	defer f.Remove()
	clock, err := bare.NewSchedule(period)
	if err != nil {
		return nil, err
	}
	defer clock.Close()
	flushed := make([]time.Duration, 0, requests)
	for len(flushed) < requests {
		group := 0
		for ; group == 0 || clock.Behind() && group < min(groupBytes/requestBytes, requests-len(flushed)); group++ {
			if _, err := clock.Next(); err != nil {
				return nil, err
			}
		}
		if err := f.Append(f.Buf[:(group*requestBytes+block-1)/block*block]); err != nil {
			return nil, err
		}
		for range group {
			flushed = append(flushed, time.Since(clock.Due(len(flushed))))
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
