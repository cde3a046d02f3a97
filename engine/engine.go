package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
	"github.com/streambus/streambus/engine/internal/volume"
)

// Engine is one data directory on one disk. It is safe for concurrent use.
type Engine struct {
	o         Options
	vol       *volume.Volume
	debts     volume.Waits // for room; the committer knows its own
	lock      io.Closer
	ring      io.Closer // of io_uring; does nothing where there is none
	io        ioPath
	direct    atomic.Bool       // placed batches bypass the page cache
	committer *commit.Committer // of the logs that are Fsync, and of what happens to logs
	unlogged  *commit.Committer // of the others
	cache     *tail.Cache       // of the newest small batches
	large     *tail.Cache       // of the newest large ones
	behind    *behind
	summary   Summary

	catalog  *catalog
	names    *turns    // of OpenLog and Drop
	named    *together // the sync of the data directory's names
	drops    drops
	tidier   tidier
	scrubber scrubber

	checkpoints *checkpoints
	watermarks  watermarks
	errands     *agenda  // short work beside appends
	cares       *agenda  // logs of which segments may be ready to be sealed or cleaned
	count       counters // for Stats
	wg          sync.WaitGroup
}

// Summary says what Open found and did.
type Summary struct {
	Logs     int           // logs found
	Frames   int           // group commits replayed over the segments
	Clean    bool          // the last user of the directory closed it
	Torn     bool          // the commit log ended in a write that was never acknowledged
	Duration time.Duration // of Open
}

// checkpointInterval bounds what a restart must replay when little is written. time.Duration.
const checkpointInterval = time.Minute

// Open opens or creates the data directory and recovers it: on return every log that was acknowledged is there. ctx ends it
// early. Errors: ErrLocked, ErrCorrupt, or I/O errors, each naming the path.
func Open(ctx context.Context, o Options) (*Engine, error) {
	o.defaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	begin := time.Now()
	ring, how, err := openIO(&o)
	if err != nil {
		return nil, err
	}
	if err := o.FS.MkdirAll(path.Clean(o.Dir)); err != nil {
		return nil, errors.Join(fmt.Errorf("data directory: %w", err), ring.Close())
	}
	lock, err := o.FS.Lock(path.Join(o.Dir, logdir.LockFile))
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("%w: %w", ErrLocked, err)
	} else if err != nil {
		err = fmt.Errorf("data directory: %w", err)
	}
	if err != nil {
		return nil, errors.Join(err, ring.Close())
	}
	e := &Engine{
		o: o, lock: lock, ring: ring, io: how, errands: newAgenda(), cares: newAgenda(),
		names: newTurns(), named: newTogether(),
	}
	e.drops = drops{e, newTogether(), newTogether()}
	e.tidier.e, e.tidier.forgot, e.scrubber.e = e, -forgetPause, e
	e.checkpoints, e.watermarks.e = newCheckpoints(e), e
	e.vol = volume.New(volume.Options{
		FS: o.FS, Dir: o.Dir, Reserve: o.ReserveBytes, Retry: o.lackRetry, Now: o.Now, Logger: o.Logger,
		Filled: e.checkpoints.soon, // which deletes the segments that retention has given up
	})
	e.RememberProducers(o.ProducerExpiration)
	if err := e.begin(ctx); err != nil {
		return nil, errors.Join(err, lock.Close(), ring.Close())
	}
	e.summary.Duration = time.Since(begin)
	return e, nil
}

// begin recovers, and starts the goroutines.
func (e *Engine) begin(ctx context.Context) error {
	r, err := recovery.Run(ctx, recovery.Options{FS: e.o.FS, Dir: e.o.Dir, Replayed: e.o.Replayed, Logger: e.o.Logger})
	if err != nil {
		if errors.Is(err, commit.ErrCorrupt) || errors.Is(err, segment.ErrCorrupt) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		return fmt.Errorf("recovery of %s: %w", e.o.Dir, err)
	}
	e.catalog = newCatalog(r)
	e.watermarks.load()
	e.summary = Summary{Logs: len(r.Logs), Frames: r.Frames, Clean: r.Clean, Torn: r.Torn}
	e.behind = newBehind(e.o.CacheBytes)
	if err := e.openCaches(); err != nil {
		return err
	}
	e.probeDirect()
	e.committer, err = commit.Start(commit.Options{
		FS: e.o.FS, Dir: path.Join(e.o.Dir, logdir.CommitDir), FileBytes: e.o.CommitFileBytes, Files: e.o.CommitFiles,
		GroupBytes: e.o.GroupBytes, QueueBytes: e.o.QueueBytes, Placing: e.o.WriteOnceBytes >= 0, Target: &publisher{e: e},
		Direct: e.direct.Load(), DirectRefused: e.giveUpDirect,
	}, r.End)
	if err != nil {
		e.closeCaches()
		return fmt.Errorf("commit log of %s: %w", e.o.Dir, err)
	}
	e.unlogged = commit.StartUnlogged(commit.Options{GroupBytes: e.o.GroupBytes, QueueBytes: e.o.QueueBytes, Target: &publisher{e: e, unlogged: true}})
	e.vol.OnFail(e.committer.Fail)
	e.vol.OnFail(e.unlogged.Fail)
	if err := e.nameFile(); err != nil {
		err = errors.Join(err, e.committer.Close(), e.unlogged.Close())
		e.closeCaches()
		return err
	}
	e.wg.Go(func() { e.behind.run(e.vol) })
	e.wg.Go(e.checkpoints.run)
	e.wg.Go(e.watermarks.run)
	e.wg.Go(func() { e.errands.run(e.vol.Stopped()) })
	e.wg.Go(e.tidier.run)
	e.wg.Go(e.tidier.takeCare)
	e.wg.Go(e.scrubber.run)
	e.wg.Go(e.tellFailure)
	e.wg.Go(e.vol.WatchShortages)
	e.drops.sweep(r.Deleted)
	return nil
}

// nameFile writes a checkpoint that names the commit-log file in use, before anything in it is acknowledged. Without room for one the
// checkpoint that recovery wrote stands, and the next one names it.
func (e *Engine) nameFile() error {
	if err := e.checkpoints.say(); !fault.Transient(err) {
		return err
	}
	return nil
}

// Summary says what Open found and did.
func (e *Engine) Summary() Summary { return e.summary }

// Names lists the logs in the data directory, sorted.
func (e *Engine) Names() []string { return e.catalog.names() }

// OpenLog gives the log of that name (a folder name: letters, digits, '.', '_', '-'), created durably when missing. A log
// may be opened once, until it is dropped. Logs that are opened at the same time share what the disk does for them: who wants many should
// open them side by side. Errors: ErrCorrupt when the log is damaged, ErrFull (the log may be there, and can be opened later),
// ErrFailed, ErrClosed.
func (e *Engine) OpenLog(name string, o LogOptions) (*Log, error) {
	if err := logdir.CheckName(name); err != nil {
		return nil, err
	}
	o.defaults(e.o.CommitFileBytes)
	e.names.take(name)
	defer e.names.give(name)
	return (&opening{e: e, name: name, o: o}).run()
}

// syncNames makes the names of the data directory durable.
func (e *Engine) syncNames() error {
	return e.named.do(func() error { return e.o.FS.SyncDir(e.o.Dir) })
}

// Err is nil, or the first disk error wrapped in ErrFailed.
func (e *Engine) Err() error { return e.vol.Err() }

// Failed is closed when the disk fails (Err says why).
func (e *Engine) Failed() <-chan struct{} { return e.vol.Failed() }

// Lack is something that the engine does without for now, while it goes on: ErrFull or ErrScarce, and since when.
type Lack = volume.Shortage

// Lacks says what is lacking just now, or was a few seconds ago. It does no I/O.
func (e *Engine) Lacks() []Lack { return e.vol.Shortages() }

// SteadyTime is the time by which old things are deleted: the wall clock's, until that jumps by more than an hour. Then, for a day or until
// it is back, the earlier of the clock's time and what it would be without the jump. What is young by either of the two is kept.
func (e *Engine) SteadyTime() time.Time { return e.vol.SteadyTime() }

// tellFailure tells the observers when the disk fails. It is a goroutine of its own, since the failure may be found by an
// Append whose caller holds the lock that its observer takes.
func (e *Engine) tellFailure() {
	select {
	case <-e.vol.Stopped():
		return
	case <-e.vol.Failed():
	}
	err := e.vol.Fail(e.Err()) // whoever noted it may have told only one committer
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		l.moved.Broadcast()
		l.mu.Unlock()
		if l.opts().Observer != nil {
			l.opts().Observer.Failed(err)
		}
	}
}

// never is when Patiently's work is over that must be done though nobody waits for it.
func never() bool { return false }

// refusal turns what the commit log says into this package's errors.
func (e *Engine) refusal(err error) error {
	switch {
	case errors.Is(err, commit.ErrClosed):
		return ErrClosed
	case errors.Is(err, ErrFencedLeader):
		return err
	}
	e.vol.MarkFailed(err)
	return e.Err()
}

// Hurry ends the engine at the next lack of room, descriptors or memory, in place of waiting until it is over: who has no time to wait calls it
// before, or beside, Close. What nobody was promised yet is refused with ErrClosed, then and later, and observers are told; what was
// flushed stands in the commit log.
func (e *Engine) Hurry() { e.vol.AbortWaits() }

// Close flushes what was appended, writes a checkpoint so that the next Open replays nothing, and closes all files. Where there is no room
// or descriptor for that it says so after a while (10 s, or Hurry), and the next Open replays. It returns the disk's error if it has
// failed.
func (e *Engine) Close() error {
	defer time.AfterFunc(e.o.closePatience, e.Hurry).Stop() // whoever has a name may wait for what is lacking, too
	e.names.takeAll()
	defer e.names.giveAll()
	logs, first := e.catalog.close()
	if !first {
		return nil
	}
	for _, l := range logs {
		l.stop()
	}
	for _, l := range logs { // a Cut, say, is its caller's: another engine may have the directory after this one
		l.lanes.idle()
	}
	// Checkpoints go on meanwhile: what is queued may need a recycled file.
	err := errors.Join(e.committer.Close(), e.unlogged.Close())
	e.vol.Stop()
	e.wg.Wait()
	if failed := e.Err(); err == nil || errors.Is(failed, ErrClosed) {
		err = failed
	}
	if err == nil {
		err = cmp.Or(e.checkpoints.last(), e.watermarks.write())
		e.errands.finish()
		e.wg.Wait() // for the folders of logs that were dropped
		if failed := e.Err(); errors.Is(failed, ErrFailed) {
			err = failed
		}
	}
	if fault.Transient(err) {
		e.o.Logger.Warn("closed without a checkpoint: the next start takes longer, and loses nothing that was acknowledged", "dir", e.o.Dir, "err", err)
		err = nil
	}
	e.errands.end()
	for _, l := range logs {
		if err == nil {
			err = l.shelf.giveBackRoom()
		}
		err = errors.Join(err, l.close())
	}
	e.closeCaches()
	return errors.Join(err, e.lock.Close(), e.ring.Close())
}
