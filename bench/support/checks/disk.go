package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/humanize"
)

// The disk probe first flushes single pages, like group commits of one small record, and then large blocks.
const (
	probePage           = 4 << 10
	probeFlushes        = 200
	probeBlock          = 1 << 20
	probeBlocksPerFlush = 8         // blocks per flush
	probeMaxBytes       = 256 << 20 // bytes
	probeTime           = time.Second
	reservedSpace       = 64 << 20 // the probe leaves at least this many bytes free
)

const maxFlushLatency = 10 * time.Millisecond

// A virtual disk that flushes faster than suspectFlush may be ignoring flushes.
const suspectFlush = 100 * time.Microsecond

// DiskSpace checks the free space in dir. free is -1 if it is unknown.
func DiskSpace(dir string, need int64) (space Result, free int64) {
	space = newCheck("free disk space", ">= "+humanize.Bytes(need)).fatal()
	free, err := freeSpace(dir)
	if err != nil {
		return space.judged(fmt.Sprintf("%s: %v", dir, err), false, "pass the test's data directory with --dir"), -1
	}
	return space.judged(humanize.Bytes(free), free >= need, "free some space or shorten the test: a full disk aborts it"), free
}

// disk checks free space, flush latency and write throughput, and with limits, measures those of the volume.
func disk(ctx context.Context, dir string, needSpace, needWrite int64, limits bool) []Result {
	space, free := DiskSpace(dir, needSpace)
	all := []Result{space}
	if free < 0 {
		return all
	}
	flush := newCheck("flush of 4 KiB (write and fdatasync)", fmt.Sprintf("median <= %v", maxFlushLatency))
	write := newCheck("disk write speed, flushed", "any")
	if needWrite > 0 {
		write.Required, write.Severity = ">= "+humanize.Bytes(needWrite)+"/s", Stop
	}
	p, err := probe(ctx, dir, free-reservedSpace, limits)
	if err != nil {
		return append(all, flush.fatal().judged(err.Error(), false, "the directory is not writable: choose another --dir or fix its permissions"))
	}
	median, high := p.flushes[len(p.flushes)/2], p.flushes[len(p.flushes)*99/100]
	flush = flush.judged(fmt.Sprintf("median %v, p99 %v", rounded(median), rounded(high)), median <= maxFlushLatency,
		"every acknowledgement waits for a flush: use a local disk, or one with power-loss protection")
	if median < suspectFlush {
		flush.Current += " (very fast: unless the disk has power-loss protection, it may be ignoring flushes)"
	}
	if p.bytes > 0 {
		speed := int64(float64(p.bytes) / p.took.Seconds())
		all = append(all, write.judged(humanize.Bytes(speed)+"/s", speed >= needWrite,
			"the disk is too slow for the test: lower the rate or use a faster disk"))
	}
	return append(append(all, flush), p.volume...)
}

// probeResult holds the probe's measurements. flushes is sorted.
type probeResult struct {
	flushes []time.Duration
	bytes   int64
	took    time.Duration
	volume  []Result
}

// probe writes to a temporary file for about twice probeTime, and as long again with limits. The file grows to about
// min(probeMaxBytes, available) bytes at most.
func probe(ctx context.Context, dir string, available int64, limits bool) (m probeResult, err error) {
	f, err := os.CreateTemp(dir, ".preflight-*")
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if available < probePage*probeFlushes {
		return m, fmt.Errorf("not enough space for the probe: %w", unix.ENOSPC)
	}
	block := make([]byte, probeBlock)
	fillBlock(block)
	var at int64
	put := func(n int) error {
		_, err := f.WriteAt(block[:n], at)
		at += int64(n)
		return err
	}
	for begin := time.Now(); len(m.flushes) == 0 || len(m.flushes) < probeFlushes && time.Since(begin) < probeTime; {
		start := time.Now()
		if err := errors.Join(put(probePage), flushData(f), ctx.Err()); err != nil {
			return m, err
		}
		m.flushes = append(m.flushes, time.Since(start))
	}
	slices.Sort(m.flushes)
	begin := time.Now()
	for m.bytes < min(probeMaxBytes, available-at) && time.Since(begin) < probeTime {
		for range probeBlocksPerFlush {
			if err := put(probeBlock); err != nil {
				return m, err
			}
		}
		if err := errors.Join(flushData(f), ctx.Err()); err != nil {
			return m, err
		}
		m.bytes += probeBlocksPerFlush * probeBlock
		m.took = time.Since(begin)
	}
	if limits {
		m.volume = volume(ctx, f.Name(), at)
	}
	return m, nil
}

// fillBlock writes a pattern, because some disks elide zeros.
func fillBlock(b []byte) {
	for i := range b {
		b[i] = byte(i * 131)
	}
}

// fileSystem checks the type and mount options of the file system that holds dir.
func (s system) fileSystem(dir string) []Result {
	kind := newCheck("file system", "ext4 or xfs")
	m := s.mountOf(dir)
	if m == nil {
		return []Result{kind}
	}
	kind.Current = m.FSType + " on " + m.MountPoint
	switch m.FSType {
	case "ext4", "xfs":
	case "tmpfs", "ramfs":
		kind.Passed, kind.Severity, kind.Do = false, Stop,
			"the directory is in memory: nothing is durable and the results do not reflect a disk; choose another directory"
	default:
		kind.Passed, kind.Do = false, "only ext4 and xfs are crash-tested; performance and behaviour after a power failure may differ"
	}
	var notable, advice []string
	for _, o := range []map[string]string{m.Options, m.SuperOptions} {
		for k, v := range o {
			const unflushed = ": flushes do not reach the disk, so a power failure can lose acknowledged records, and results " +
				"are comparable only on this mount"
			switch {
			case k == "nobarrier" || (k == "barrier" && v == "0"):
				advice = append(advice, "mount without nobarrier"+unflushed)
			case k == "volatile" || (k == "fsync" && v == "volatile"):
				advice = append(advice, "use a volume instead of the container's volatile overlay"+unflushed)
			case k == "sync" || k == "dirsync":
				advice = append(advice, "mount without "+k+": it makes every write synchronous")
			case k == "data" && v == "journal":
				advice = append(advice, "mount with data=ordered: data=journal writes every byte twice")
			case k == "data" && v == "writeback":
				advice = append(advice, "mount with data=ordered: after a power failure, data=writeback can expose stale bytes")
			case k != "noatime" && k != "relatime" && k != "discard":
				continue
			}
			if v != "" {
				k += "=" + v
			}
			notable = append(notable, k)
		}
	}
	slices.Sort(advice)
	slices.Sort(notable)
	current := cmp.Or(strings.Join(slices.Compact(notable), ","), "defaults")
	options := newCheck("mount options", "flushes reach the disk")
	return []Result{kind, options.judged(current, len(advice) == 0, strings.Join(slices.Compact(advice), "; "))}
}

// MountOf returns the mount that holds dir, or nil if that is unknown.
func MountOf(dir string) *procfs.MountInfo { return system{root: "/"}.mountOf(dir) }

// mountOf follows the mounts from the root to dir, as the kernel does, so that it skips one that another mount hides.
func (s system) mountOf(dir string) (best *procfs.MountInfo) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil
	}
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	self, err := readProc(s, procfs.FS.Self)
	if err != nil {
		return nil
	}
	mounts, err := self.MountInfo()
	if err != nil {
		return nil
	}
	slices.SortStableFunc(mounts, func(a, b *procfs.MountInfo) int { return len(a.MountPoint) - len(b.MountPoint) })
	for _, m := range mounts {
		m.MountPoint = strings.ReplaceAll(m.MountPoint, `\040`, " ") // as mountinfo escapes it
		inside := m.MountPoint == "/" || dir == m.MountPoint || strings.HasPrefix(dir, m.MountPoint+"/")
		if inside && (best == nil || m.ParentID == best.MountID) {
			best = m
		}
	}
	return best
}

// units lists the suffixes of ParseBytes, binary ones first, in descending size.
var units = []struct {
	name string
	size int64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"kB", 1e3}, {"B", 1}}

// ParseBytes parses a size or rate such as 10GiB, 50MB/s or 4096.
func ParseBytes(text string) (int64, error) {
	rest := strings.TrimSuffix(strings.ReplaceAll(text, " ", ""), "/s")
	factor := int64(1)
	for _, u := range units {
		if number, ok := strings.CutSuffix(rest, u.name); ok {
			rest, factor = number, u.size
			break
		}
	}
	f, err := strconv.ParseFloat(rest, 64)
	if f *= float64(factor); err != nil || !(f >= 0 && f < 1<<62) {
		return 0, fmt.Errorf("invalid size %q: want a value such as 10GiB, 500MB or 50MB/s", text)
	}
	return int64(f), nil
}

func rounded(d time.Duration) time.Duration {
	return d.Round(max(time.Microsecond, d.Truncate(time.Microsecond)/1000))
}
