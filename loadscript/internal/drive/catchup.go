package drive

import "sync/atomic"

// A consume-only scenario measures how fast consumers read existing records. They join their groups during preparation
// and start reading with the first stage. Their backlog is what the topics held at the start; records written later add
// to their lag but not to the backlog.

// catchUp is a flow's progress through its initial backlog.
type catchUp struct {
	size     atomic.Int64 // offsets between the flow's start position and the initial log end
	took     atomic.Int64 // nanoseconds needed to read the backlog; 0 until it is read
	reported atomic.Bool  // the initial lag has been reported
}

// backlog returns how many offsets of the initial backlog are unread.
func (f *consumeFlow) backlog() (n int64) {
	for p, end := range f.topic.begin {
		n += max(end-max(f.reader.Position(int32(p)), f.from[p]), 0)
	}
	return n
}

// checkCaughtUp records the time at which the flow finished its initial backlog.
func (f *consumeFlow) checkCaughtUp() {
	if f.run.schedule.ConsumeOnly() && f.catchUp.took.Load() == 0 && f.backlog() == 0 {
		f.catchUp.took.CompareAndSwap(0, max(int64(f.run.clocks.Load.Now()), 1))
	}
}
