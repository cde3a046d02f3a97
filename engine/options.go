package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
)

// Options configure an engine, and LogOptions one log; Log.SetOptions changes those of an open log. The constants at the end
// are the engine's tuning values that no option sets.

// Options configure an Engine. Zero values select the defaults.
type Options struct {
	Dir string // data directory; created when missing
	// IO selects how the engine issues I/O. "uring" uses io_uring, and fails without it. "sync" makes system calls from
	// several threads. "auto", the default, is "uring" if that is available and otherwise "sync". These three use direct I/O
	// if it is available. "buffered" is "sync" without direct I/O.
	IO              string
	FS              disk.FS          // default: the real file system
	Failpoints      *disk.Failpoints // wraps the disk, to test callers against a slow or full one; default none, at no cost
	Logger          *slog.Logger     // default: discard
	CommitFileBytes int64            // largest size of a commit-log file, a multiple of 4096, at least 64 KiB; default 256 MiB
	CommitFiles     int              // maximum number of commit-log files, at least 2; default 4, and more for a burst
	GroupBytes      int              // maximum size of one group commit; default 32 MiB
	// CommitInitialBytes is the size of the first commit-log files, which grow with the load. It has the constraints of
	// CommitFileBytes, which is also its default.
	CommitInitialBytes int64
	// While commits queue, the write-back of segments waits for up to BurstTime. By default it waits for 5 s, and only on a
	// local SSD. With -1 it never waits.
	BurstTime time.Duration
	// Write-back also resumes when the burst has filled half of the commit log, or half of BurstBytes. The default is 4 GiB.
	BurstBytes int64
	// From WriteOnceBytes on, a log's portion of a group goes straight to its segment. The default is 256 KiB; -1 means never.
	WriteOnceBytes int64
	Disk           DiskLimits // default: estimated; see also SetDiskLimits
	QueueBytes     int64      // maximum queued for the committer, beyond which Append blocks; default 64 MiB
	CacheBytes     int64      // memory for the newest small batches of all logs; default 256 MiB; -1 = none
	// LargeCacheBytes is the memory for the newest large batches, which bypass the page cache. The default is 1 GiB; -1
	// means none.
	LargeCacheBytes     int64
	ColdReadBytes       int64            // memory for reads from the disk and read-ahead; default 128 MiB; -1 = none
	Now                 func() time.Time // the wall clock, for retention and compaction; default time.Now
	MaxClockJump        time.Duration    // the largest jump of Now, or downtime, that retention follows at once; default 1 h
	TidyInterval        time.Duration    // between retention checks; default 30 s
	WatermarkInterval   time.Duration    // between checkpoints of the high watermarks of replicated logs; default 5 s
	ScrubInterval       time.Duration    // between scrubber passes; default 24 h; -1 = none
	ScrubBytesPerSecond int64            // the scrubber's read rate; default 16 MiB
	CleanerBytes        int              // the most memory for compaction's offset maps; default 128 MiB
	CleanBytesPerSecond int64            // compaction's I/O rate; default 64 MiB; see also SetCleaner
	Replayed            func(frames int) // called periodically by Open with the number of group commits replayed; may be nil
	Salvage             Salvage          // what Open may give up in a damaged directory; default nothing
	// ProducerExpiration is how long an idle idempotent producer's state is kept, until SetProducerExpiration changes it. The
	// default is 24 h.
	ProducerExpiration time.Duration
	MaxProducers       int // limit on producer states over all logs, of 70 to 150 bytes each (ProducerPool); default 2 << 20
	// ReserveBytes is the free space that ordinary appends cannot use (ErrFull). It is kept for logs with LogOptions.Reserve
	// or Metadata, and for the work that frees space. The default is 64 MiB; -1 means none.
	ReserveBytes int64

	// commitLogGrows is true if CommitFiles was not set, so that a burst may add files.
	commitLogGrows bool

	retryBackoff time.Duration // backoff between retries while a resource is exhausted; default 1 s

	closeTimeout time.Duration // how long Close waits for an exhausted resource; default 10 s
}

// defaults replaces the zero values with the defaults.
func (o *Options) defaults() {
	setDefault(&o.retryBackoff, time.Second)
	setDefault(&o.closeTimeout, 10*time.Second)
	if o.IO == "" {
		o.IO = "auto"
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	setDefault(&o.CommitFileBytes, 256<<20)
	setDefault(&o.CommitInitialBytes, o.CommitFileBytes)
	o.CommitInitialBytes = min(o.CommitInitialBytes, o.CommitFileBytes)
	o.commitLogGrows = o.commitLogGrows || o.CommitFiles == 0
	setDefault(&o.CommitFiles, 4)
	setDefault(&o.BurstBytes, 4<<30)
	setDefault(&o.GroupBytes, 32<<20)
	setDefault(&o.WriteOnceBytes, 256<<10)
	setDefault(&o.QueueBytes, 64<<20)
	setDefault(&o.ReserveBytes, 64<<20)
	o.ReserveBytes = max(o.ReserveBytes, 0)

	setDefault(&o.CacheBytes, 256<<20)
	setDefault(&o.LargeCacheBytes, 1<<30)
	setDefault(&o.ColdReadBytes, 128<<20)

	setDefault(&o.ScrubInterval, 24*time.Hour)
	setDefault(&o.CleanerBytes, 128<<20)
	setDefault(&o.CleanBytesPerSecond, 64<<20)
	setDefault(&o.ScrubBytesPerSecond, 16<<20)
	setDefault(&o.MaxClockJump, time.Hour)
	setDefault(&o.TidyInterval, 30*time.Second)
	setDefault(&o.WatermarkInterval, 5*time.Second)
	setDefault(&o.ProducerExpiration, 24*time.Hour)
	setDefault(&o.MaxProducers, 2<<20)

	// Strip the monotonic reading from each time. Go would compare those readings, which hides jumps of the wall clock.
	wall := o.Now
	if wall == nil {
		wall = time.Now
	}
	o.Now = func() time.Time { return wall().Round(0) }
}

func setDefault[T int | int64 | time.Duration](p *T, v T) {
	if *p == 0 {
		*p = v
	}
}

func (o *Options) validate() error {
	switch {
	case o.IO != "auto" && o.IO != "uring" && o.IO != "sync" && o.IO != "buffered":
		return fmt.Errorf("engine: invalid I/O mode %q: must be auto, uring, sync or buffered", o.IO)
	case o.Dir == "":
		return fmt.Errorf("engine: no data directory specified")
	case o.CommitFileBytes < 64<<10 || o.CommitFileBytes%disk.PageSize != 0:
		return fmt.Errorf("engine: a commit-log file of %d bytes: must be a multiple of %d and at least 64 KiB",
			o.CommitFileBytes, disk.PageSize)
	case o.CommitInitialBytes < 64<<10 || o.CommitInitialBytes%disk.PageSize != 0:
		return fmt.Errorf("engine: an initial commit-log file of %d bytes: must be a multiple of %d and at least 64 KiB",
			o.CommitInitialBytes, disk.PageSize)
	case o.CommitFiles < 2:
		return fmt.Errorf("engine: %d commit-log files: at least 2 are needed", o.CommitFiles)
	case o.WatermarkInterval < 0:
		return fmt.Errorf("engine: negative high watermark checkpoint interval (%v)", o.WatermarkInterval)
	case o.Disk.BytesPerSecond < 0 || o.Disk.IOPS < 0:
		return fmt.Errorf("engine: negative disk limit (%d bytes per second, %d IOPS)", o.Disk.BytesPerSecond, o.Disk.IOPS)
	case o.GroupBytes < 0 || o.QueueBytes < 0:
		return fmt.Errorf("engine: negative limit (group %d, queue %d bytes)", o.GroupBytes, o.QueueBytes)
	}
	return nil
}

func (o *Options) burstLimits() commit.BurstLimits {
	return commit.BurstLimits{Time: cmp.Or(o.BurstTime, defaultBurstTime), Bytes: o.BurstBytes, Grows: o.commitLogGrows, AnyDisk: o.BurstTime > 0}
}

// LogOptions configure one Log. Zero values select the defaults.
type LogOptions struct {
	Durability         Durability
	FlushInterval      time.Duration // for Interval; default 1 s
	RetentionBytes     int64         // the oldest segments are deleted while the rest hold this much; 0: no limit
	RetentionTime      time.Duration // a segment is deleted when its newest record is older; 0: no limit
	SegmentBytes       int64         // a segment is rolled before it would grow past this; default 1 GiB, at most 2 GiB - 1
	SegmentAge         time.Duration // a segment is rolled at this age, across restarts; 0: no limit
	SegmentJitter      time.Duration // rolls up to this much before SegmentAge, so that many logs do not roll at once
	Preallocate        bool          // reserve space for a whole segment at once instead of in steps
	IndexIntervalBytes int           // bytes of log per sparse index entry; default 4096
	MaxBatchBytes      int           // maximum batch size (ErrTooLarge); default 1 MiB + 12
	Compact            bool          // keep the last record of each key; retention still applies
	MinDirtyRatio      float64       // compact when more than this fraction of the log is dirty; default 0.5
	MinCompactionLag   time.Duration // minimum age of a record before it is compacted
	MaxCompactionLag   time.Duration // age at which a record is compacted whatever the ratio; 0: no limit
	DeleteRetention    time.Duration // how long a tombstone is kept once it could be removed; default 24 h
	Reserve            bool          // may use half of ReserveBytes, and the last file descriptors; for committed offsets
	Metadata           bool          // may use nearly all of ReserveBytes; for the log that deletions depend on
	Levels             codec.Levels  // compression levels for batches that compaction rewrites
	Earlier            bool          // the log existed in an earlier run, so do not recreate it while any log is lost
	Tiered             bool          // Log.SetUploaded bounds retention and compaction
	// Replicated makes the log a replica. SetHighWatermark and SetLeader of Log then bound its irreversible
	// work.
	Replicated bool
	Observer   Observer // may be nil

	// FlushRecords makes an Interval or PageCache log sync before it reports the batch that brings its unsynced records to this
	// number. A power cut therefore loses fewer reported records than that. 0 means no limit.
	FlushRecords int64
}

func (o *LogOptions) defaults(commitFileBytes int64) {
	setDefault(&o.SegmentBytes, 1<<30)
	setDefault(&o.IndexIntervalBytes, 4096)
	setDefault(&o.MaxBatchBytes, 1<<20+batch.Overhead)
	setDefault(&o.FlushInterval, time.Second)
	setDefault(&o.DeleteRetention, 24*time.Hour)
	if o.MinDirtyRatio == 0 {
		o.MinDirtyRatio = 0.5
	}
	o.SegmentBytes = min(o.SegmentBytes, segment.MaxBytes)
	o.MaxBatchBytes = int(min(int64(o.MaxBatchBytes), commit.MaxBatch(commitFileBytes)))
}

// Durability selects where a batch must be before Observer.Flushed reports it.
type Durability uint8

// The durability levels.
const (
	// Fsync means synced to disk. A power cut loses nothing that was reported.
	Fsync Durability = iota
	// Interval means in the page cache, and synced at most LogOptions.FlushInterval later.
	Interval
	// PageCache means in the page cache, and synced by the next checkpoint. This is like Kafka's default.
	PageCache
)

func (d Durability) String() string {
	if d > PageCache {
		return fmt.Sprintf("Durability(%d)", d)
	}
	return [...]string{"fsync", "interval", "page-cache"}[d]
}

// Observer receives a log's events. Engine goroutines call it, in order for each log. Its methods must not block or
// call back into the engine.
type Observer interface {
	// Flushed reports that every record below end is durable and readable. end only grows.
	Flushed(end batch.Offset)
	// Failed reports that nothing more will be flushed (E4). It is called once.
	Failed(err error)
}

// Owner owns the memory of a batch passed to Append.
type Owner interface {
	// Release is called when the engine no longer needs the bytes.
	Release()
}

// SetOptions changes the options of an open log, concurrently with appends and reads. It ignores Observer, Reserve,
// Metadata and Replicated. A size, age or policy applies from the next append or retention check, and an index interval
// from the next segment. A batch is acknowledged under the durability in effect when it was appended. A change between
// Fsync and the other levels flushes the log and writes a checkpoint, and appends wait for that. After an error nothing
// has changed. Errors: ErrFull (no space for the checkpoint), ErrFailed, ErrClosed.
func (l *Log) SetOptions(o LogOptions) error {
	done, err := l.setOptions(&o, false)
	if done || err != nil {
		return err
	}

	// The log must change its committer, which takes the exclusive lock. On a full disk, a Truncate may hold that lock
	// indefinitely, so try a checkpoint first, and fail early if it finds no space.
	if err := l.e.checkpoints.await(); err != nil {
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

	// A running sync timer still has the old interval, so start it again.
	if l.tasks.timer != nil {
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
	if err := l.writePending(); err != nil {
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
	// The next checkpoint clears the mark if the log is now an Fsync log. Appends need not wait for that.
	l.e.checkpoints.request()
	return nil
}

// setUnlogging makes checkpoints mark the log as unlogged, whatever its options say.
func (a exclusiveLock) setUnlogging(on bool) {
	a.l.mu.Lock()
	a.l.ckpt.unlogging = on
	a.l.mu.Unlock()
}

// Space is preallocated in steps that grow with the segment, so that a thousand small logs do not hold gigabytes and a
// busy log does not allocate for every batch. A large segment's unused space is at most a third of its contents.
const (
	minStep = volume.MinAllocation
	maxStep = 16 << 20
)

// Each placed portion holds a file descriptor until its group is flushed. A group may place between these two numbers
// of portions, depending on the free descriptors. The process's reserve of descriptors covers the minimum.
const minPlacedPortions, maxPlacedPortions = 16, 512

// maxUnloggedWriters is how many goroutines write one unlogged group at most.
const maxUnloggedWriters = 4

// leastStagedEarly keeps tiny batches from taking a page each, however small Options.WriteOnceBytes is.
const leastStagedEarly = disk.PageSize / 4

// draftedAnyway is how many bytes of a segment go into its seal's draft although the log does not place batches yet.
const draftedAnyway = 1 << 20

// These constants steer the write-behind queue (write_behind.go).
const (
	// writeBytes is the backlog at which a log is written without waiting for more. Four times as much uses a third
	// less CPU, but occupies a processor for a millisecond on fresh pages, which raised the p99 acknowledgement latency
	// by half.
	writeBytes = 64 << 10
	// From manyLogs on, a log waits for a whole writeBackPiece instead. Its bytes then wait in the cache, and not as dirty
	// pages, which any sync would write in one burst. At 100 MB/s on 600 partitions, such a burst raises the p99 up to tenfold.
	manyLogs = 64
	// A log is written after maxWriteDelay in the queue, or writeDelaySlack later, so that idle logs share a wake-up.
	maxWriteDelay   = time.Second
	writeDelaySlack = 20 * time.Millisecond
	// minWriteBehindBytes is the soft limit if the cache is small or off.
	minWriteBehindBytes = 8 << 20
)

// defaultBurstTime is for how long a local SSD absorbs a burst. At 500 MB/s, that is about when half of the commit log is full.
const defaultBurstTime = 5 * time.Second

// These constants size the pieces of background I/O. Package pace has the rates.
const (
	// writeBackPiece is how many bytes are written back at once. One piece delays a flush by about 0.25 ms.
	writeBackPiece = 256 << 10
	// leastPiece replaces writeBackPiece for a segment whose writes are at least rareWrites apart. A volume with 125 MB/s
	// then spends at most 1,000 IOPS on the write-back of what it writes twice. The smaller piece takes a sixth off the p99
	// latency at 100 MB/s on 600 partitions.
	leastPiece = 64 << 10
	rareWrites = 100 * time.Millisecond
	// A checkpoint or a seal waits for each piece, which on a busy disk takes about pieceTime. Its pieces therefore hold
	// at least that much of the load. Otherwise it would fall behind, and become urgent.
	pieceTime = 8 * time.Millisecond
	// urgentPiece replaces these sizes while the work is urgent, so that a disk with a high latency reaches its throughput.
	urgentPiece = 64 * writeBackPiece
	// syncBytes is the least that the pacer charges for syncing a file or a directory, besides its dirty bytes.
	syncBytes = writeBackPiece / 8
	// A checkpoint spreads its syncs over the time in which appends fill 1/remainingDivisor of the commit log's free space.
	remainingDivisor = 4
	// pendingPoll is how often a checkpoint that waits for the segment writer checks its progress, and the urgency.
	pendingPoll = 10 * time.Millisecond
	// maxPendingWait is how long that checkpoint waits at most.
	maxPendingWait = 2 * maxWriteDelay

	// Space is short if less than spareBytes, plus spareSeconds of the current load, is free beyond the reserve.
	spareBytes         = 256 << 20
	spareSeconds       = 10
	spaceCheckInterval = 100 * time.Millisecond
)

// checkpointInterval bounds what a restart must replay when little is written.
const checkpointInterval = time.Minute

// A log gets another snapshot when it has grown by snapshotBytes, which a start after a crash would have to read. Beyond
// snapshotsPerCheckpoint, it waits for a later checkpoint, until it has grown by overdueSnapshotBytes.
const (
	snapshotBytes          = 1 << 20
	overdueSnapshotBytes   = 4 << 20
	snapshotsPerCheckpoint = 128
)

// A chunk is the most that a cache evicts at once, and the largest batch that it holds.
const (
	maxSmallChunk = 1 << 20
	maxLargeChunk = 8 << 20
)

// minSmallCache is how much of the small-batch cache is used unless pending batches need more.
const minSmallCache = 64 << 20

// minLargeCache is how much of the large-batch cache is used while no reader lags: a full queue and two groups.
const minLargeCache = 128 << 20

// hotBytes is the largest read that is served from memory even if the page cache has it. Measurements show that
// sendfile is cheaper than copying above this size.
const hotBytes = 32 << 10

// readAheadBytes is the most that is read ahead for one reader (read_cold.go). That much keeps a disk busy, so concurrent
// readers divide it among themselves, but each gets at least the size of one request.
const readAheadBytes = 8 << 20
