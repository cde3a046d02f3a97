package engine

import (
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/volume"
)

// Background I/O. Package pace has the rates.
const (
	// writeBackPiece is how many bytes are written back at once. One piece delays a flush by about 0.25 ms.
	writeBackPiece = 256 << 10
	// leastPiece replaces it for a segment whose writes are at least rareWrites apart. A volume with 125 MB/s then spends at
	// most 1,000 IOPS on the write-back of what it writes twice. It takes a sixth off the p99 at 100 MB/s on 600 partitions.
	leastPiece = 64 << 10
	rareWrites = 100 * time.Millisecond
	// A checkpoint or a seal waits for each piece, which on a busy disk takes about pieceTime. Its pieces therefore hold
	// at least that much of the load. Otherwise it would fall behind, and become urgent.
	pieceTime = 8 * time.Millisecond
	// urgentPiece replaces both while the work is urgent, so that a disk with a high latency reaches its throughput.
	urgentPiece = 64 * writeBackPiece
	// syncBytes is the least that the pacer charges for syncing a file or a directory, besides its dirty bytes.
	syncBytes = writeBackPiece / 8
	// A checkpoint spreads its syncs over the commit log's room divided by roomDivisor.
	roomDivisor = 4
	// pendingPoll is how often a checkpoint that waits for the segment writer checks its progress, and the urgency.
	pendingPoll = 10 * time.Millisecond
	// maxPendingWait is how long it waits at most.
	maxPendingWait = 2 * maxWriteDelay

	// Space is short if less than spareBytes, plus spareSeconds of the current load, is free beyond the reserve.
	spareBytes         = 256 << 20
	spareSeconds       = 10
	spaceCheckInterval = 100 * time.Millisecond
)

// defaultBurstTime is for how long a local SSD absorbs a burst. At 500 MB/s, that is about when half of the commit log is full.
const defaultBurstTime = 5 * time.Second

// Each placed portion holds a file descriptor until its group is flushed. The process's reserve covers the minimum.
const minPlacedPortions, maxPlacedPortions = 16, 512

// maxUnloggedWriters is how many goroutines write one unlogged group at most.
const maxUnloggedWriters = 4

// leastStagedEarly keeps tiny batches from taking a page each, however small Options.WriteOnceBytes is.
const leastStagedEarly = disk.PageSize / 4

// draftedAnyway is how many bytes of a segment go into its seal's draft although the log does not place batches yet.
const draftedAnyway = 1 << 20

// The write-behind queue (writebehind.go).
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

// Space is preallocated in steps that grow with the segment, so that a thousand small logs do not hold gigabytes and a
// busy log does not allocate for every batch. A large segment's unused space is at most a third of its contents.
const (
	minStep = volume.MinAllocation
	maxStep = 16 << 20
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

// readAheadBytes is the most that is read ahead for one reader (readcold.go). Beyond one request each, all readers share
// it: that much keeps a disk busy.
const readAheadBytes = 8 << 20
