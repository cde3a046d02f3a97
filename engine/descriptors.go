package engine

import (
	"fmt"
	"syscall"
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
