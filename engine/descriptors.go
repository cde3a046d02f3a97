package engine

import (
	"fmt"
	"syscall"
	"time"
)

// SetSegmentLimit bounds the open segments, each of which holds a file descriptor, so that the process keeps some for
// other work. At the limit, opening a log or rolling a segment fails with ErrResourceExhausted, except for logs with
// LogOptions.Reserve. Calls that run concurrently may each exceed it by one. limit must not block.
func (e *Engine) SetSegmentLimit(limit func() int) { e.segmentLimit.Store(&limit) }

// SetNewLogLimit is SetSegmentLimit for creating logs only. A lower limit here leaves descriptors to the existing logs.
// It also bounds the descriptors that a group commit opens.
func (e *Engine) SetNewLogLimit(limit func() int) { e.newLogLimit.Store(&limit) }

// OpenSegments returns the number of segments that hold a file descriptor. It takes no lock.
func (e *Engine) OpenSegments() int { return int(e.count.openSegments.Load()) }

// Segments implements enginectl.Log.
func (l logControl) Segments() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.segments.list)
}

// SegmentsScarce implements enginectl.Engine.
func (e engineControl) SegmentsScarce() bool {
	limit := e.newLogLimit.Load()
	return limit != nil && e.OpenSegments() >= (*limit)()/10*9
}

const (
	scarceSegments = 4
	scarceBytes    = 128 << 20
	scarceAge      = time.Hour
)

// rationed reports whether the log must keep to scarceBytes and scarceAge. The caller holds mu.
func (x *segmentList) rationed() bool {
	return len(x.list) >= scarceSegments && x.l.e.Control().SegmentsScarce()
}

// tooLarge reports whether the active segment may not grow to that size. The caller holds mu.
func (x *segmentList) tooLarge(bytes int64) bool {
	return bytes > x.l.opts().SegmentBytes && (bytes > scarceBytes || !x.rationed())
}

// checkSegmentLimit fails as the kernel would if one more segment exceeds the limit. The caller classifies the error.
func (e *Engine) checkSegmentLimit(reserved bool) error {
	return e.checkLimit(e.segmentLimit.Load(), reserved)
}

// checkNewLogLimit is checkSegmentLimit for the first segment of a new log.
func (e *Engine) checkNewLogLimit(reserved bool) error {
	return e.checkLimit(e.newLogLimit.Load(), reserved)
}

func (e *Engine) checkLimit(limit *func() int, reserved bool) error {
	if reserved || limit == nil || e.OpenSegments() < (*limit)() {
		return nil
	}
	return fmt.Errorf("%w: the remaining file descriptors are reserved for connections and administration", syscall.EMFILE)
}
