package engine

import (
	"fmt"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/volume"
)

// This file keeps the engine within three limits of its machine: file descriptors, disk space and memory mappings. Logs
// check the first two before they create or extend a file, so that a shortage rejects one operation (E5) and leaves a
// reserve for internal logs and for the work that frees resources. Package disk enforces the third, and this file
// only reports it.

// SetSegmentLimit bounds the open segments, each of which holds a file descriptor, so that the process keeps some for
// other work. At the limit, opening a log or rolling a segment fails with ErrResourceExhausted, except for logs with
// LogOptions.Reserve. Calls that run concurrently may each exceed it by one. limit must not block.
func (e *Engine) SetSegmentLimit(limit func() int) { e.segmentLimit.Store(&limit) }

// SetNewLogLimit is SetSegmentLimit for creating logs only. A lower limit here leaves descriptors to the existing logs.
// It also bounds the descriptors that a group commit opens.
func (e *Engine) SetNewLogLimit(limit func() int) { e.newLogLimit.Store(&limit) }

// OpenSegments returns the number of segments that hold a file descriptor. It takes no lock.
func (e *Engine) OpenSegments() int { return int(e.count.openSegments.Load()) }

// Segments returns the number of the log's segments.
func (l *Log) Segments() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.segments.list)
}

// checkSegmentLimit fails as the kernel would if one more segment exceeds the limit. The caller classifies the error.
func (e *Engine) checkSegmentLimit(reserved bool) error {
	return e.checkLimit(e.segmentLimit.Load(), reserved)
}

// checkNewLogLimit is checkSegmentLimit for the first segment of a new log.
func (e *Engine) checkNewLogLimit(reserved bool) error {
	return e.checkLimit(e.newLogLimit.Load(), reserved)
}

// checkLimit returns EMFILE if the open segments have reached limit. reserved exempts the caller.
func (e *Engine) checkLimit(limit *func() int, reserved bool) error {
	if reserved || limit == nil || e.OpenSegments() < (*limit)() {
		return nil
	}
	return fmt.Errorf("%w: the remaining file descriptors are reserved for connections and administration", syscall.EMFILE)
}

// SegmentsScarce reports whether nine tenths of the limit of SetNewLogLimit are open. A log with four segments or more
// then rolls only at 128 MiB or after an hour, if its options ask for less, so that it cannot take the rest.
func (e *Engine) SegmentsScarce() bool {
	limit := e.newLogLimit.Load()
	return limit != nil && e.OpenSegments() >= (*limit)()/10*9
}

// While file descriptors are scarce, a log with at least scarceSegments segments does not roll before its active segment
// has reached scarceBytes or scarceAge, even if its options ask for less.
const (
	scarceSegments = 4
	scarceBytes    = 128 << 20
	scarceAge      = time.Hour
)

// conservesDescriptors reports whether the log must delay its rolls until scarceBytes or scarceAge. The caller holds mu.
func (x *segmentList) conservesDescriptors() bool {
	return len(x.list) >= scarceSegments && x.l.e.SegmentsScarce()
}

// tooLarge reports whether the active segment may not grow to that size. The caller holds mu.
func (x *segmentList) tooLarge(bytes int64) bool {
	return bytes > x.l.opts().SegmentBytes && (bytes > scarceBytes || !x.conservesDescriptors())
}

// spaceUse returns the class of the log's appends, which decides how much of the disk's reserve they may take.
func (o *LogOptions) spaceUse() volume.Use {
	switch {
	case o.Metadata:
		return volume.Metadata
	case o.Reserve:
		return volume.Internal
	}
	return volume.Records
}

// reclaimUse is spaceUse for the work that lets the log shrink.
func (o *LogOptions) reclaimUse() volume.Use { return max(o.spaceUse(), volume.Reclaim) }

// checkSealSpace fails if the disk may lack the space for a segment's indexes and checksums. The segment then stays
// unsealed, and the next retention check tries again.
func (l *Log) checkSealSpace(p *logSegment) error {
	// Each index interval takes an entry in the offset index and one in the time index. Each file may waste a page.
	const (
		bytesPerInterval     = 8 + 12
		bytesPerChecksumByte = 1024
		files                = 4
	)

	l.mu.Lock()
	size, o := p.seg.Size(), l.opts()
	l.mu.Unlock()

	indexes := size / int64(o.IndexIntervalBytes) * bytesPerInterval
	return l.e.vol.CheckSpace(indexes+size/bytesPerChecksumByte+files*disk.PageSize, o.reclaimUse())
}

// CheckSettingsSpace fails if n more bytes in a log with LogOptions.Metadata would take the part of the reserve that is
// kept for recording deletions. Errors: ErrFull, ErrFailed.
func (e *Engine) CheckSettingsSpace(n int64) error { return e.vol.CheckSpace(n, volume.Settings) }

// claimCommitFile claims the disk space for an optional commit-log file. It leaves the reserve untouched.
func (e *Engine) claimCommitFile(size int64) (release func(), ok bool) {
	return e.vol.TryClaim(size, volume.Records)
}

// watchMappings logs when the process has used up its budget of mappings, and when a tenth of it is free again.
func (x *housekeeper) watchMappings() {
	switch used, budget := disk.MapBudget(); {
	case !x.outOfMappings && used >= budget:
		x.outOfMappings = true
		x.e.o.Logger.Warn("the budget of memory mappings is used up, so further segments keep their indexes on the heap; "+
			"raise vm.max_map_count, or use larger segments", "mappings", used, "budget", budget)
	case x.outOfMappings && used < budget-budget/10:
		x.outOfMappings = false
		x.e.o.Logger.Info("memory mappings are available again", "mappings", used, "budget", budget)
	}
}
