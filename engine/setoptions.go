package engine

import "fmt"

// SetOptions changes the options of an open log, concurrently with appends and reads. It ignores Observer, Reserve,
// Metadata and Replicated. A size, age or policy applies from the next append or retention check, and an index interval from the
// next segment. A batch is acknowledged under the durability in effect when it was appended. A change between Fsync and
// the other levels flushes the log and writes a checkpoint, and appends wait for that. After an error nothing has
// changed. Errors: ErrFull (no space for the checkpoint), ErrFailed, ErrClosed.
func (l *Log) SetOptions(o LogOptions) error {
	if done, err := l.setOptions(&o, false); done || err != nil {
		return err
	}
	if err := l.e.checkpoints.await(); err != nil { // fail early on a full disk, where a Truncate may hold the log indefinitely
		return err
	}
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return err
	}
	return a.reroute(&o)
}

// setOptions sets the options. If they would change the committer and rerouted is false, it does nothing and returns
// false.
func (l *Log) setOptions(o *LogOptions, rerouted bool) (done bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.opts()
	o.Observer, o.Reserve, o.Metadata, o.Replicated = was.Observer, was.Reserve, was.Metadata, was.Replicated
	o.defaults(l.e.o.CommitFileBytes)
	switch {
	case l.core.Closed():
		return false, fmt.Errorf("%w: %s", ErrClosed, l.name)
	case !rerouted && (o.Durability == Fsync) != (was.Durability == Fsync):
		return false, nil
	}
	l.o.Store(o)
	if l.tasks.timer != nil { // it uses the old interval
		l.tasks.timer.Stop()
		l.tasks.timer = nil
	}
	l.tasks.flushLater()
	if o.Compact { // The new policy may make a round due.
		l.tasks.requestLocked(taskMaintain)
	}
	return true, nil
}

// reroute changes the log's committer while neither committer holds any of its batches. Recovery must learn the route
// from a checkpoint before the first batch takes it, and only one committer may order a log (E2).
//
// In both directions the checkpoint precedes the change and marks the log as unlogged. That is safe for either kind of
// log: everything so far is durable in the segments, and an Fsync log's segments hold nothing that the commit log does
// not know. It therefore does not matter whether a failed checkpoint reached the disk.
func (a exclusiveLock) reroute(o *LogOptions) error {
	l := a.l
	if err := l.writeOut(); err != nil {
		return err
	}
	a.setUnlogging(true)
	err := l.e.checkpoints.await()
	a.setUnlogging(false)
	if err != nil {
		return err
	}
	if _, err := l.setOptions(o, true); err != nil {
		return err
	}
	l.e.checkpoints.request() // to record the new route
	return nil
}

func (a exclusiveLock) setUnlogging(on bool) {
	a.l.mu.Lock()
	a.l.ckpt.unlogging = on
	a.l.mu.Unlock()
}
