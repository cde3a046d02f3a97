package commit

import (
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
)

// Spacing (spacing.go).
const (
	// While requests overlap, flushes start overlapFlushes times their duration apart, but at most overlapInterval
	// apart.
	overlapInterval = time.Millisecond
	overlapFlushes  = 4
)

// Groups (group.go).
const (
	// groupTime is how long the flush of a group should take at most while light logs are written, because each of their
	// batches waits for the group in flight and then for its own. bulkGroupTime applies after mixedGroups groups without
	// one: a larger group spreads the cost of its syncs over more bytes.
	groupTime     = 5 * time.Millisecond
	bulkGroupTime = 60 * time.Millisecond
	mixedGroups   = 16
	// minBudget is the floor of a group's size under load. Smaller groups would not make a disk with slow syncs any
	// faster.
	minBudget = 4 << 20
	// smallGroup is the size below which a queue becomes a group as it is.
	smallGroup = minBudget / 16
	// lightBytes is how much a log may have in each group to count as light: one batch of the Java client's default size.
	lightBytes = 16 << 10
	// tinyBatch is the size up to which a batch may use the whole queue.
	tinyBatch = 4 << 10
)

// An unlogged queue takes batches of LargeBatch or more only up to unloggedLargeBytes (admit.go). They gain nothing from a
// larger group, and would leave the CPU's cache before they are written. That would cost a bulk load up to a fifth more CPU
// time.
const (
	LargeBatch         = 256 << 10
	unloggedLargeBytes = 4 << 20
)

// HeavyGroup is the size from which a group indicates that the disk is the bottleneck.
const HeavyGroup = diskmodel.HeavyGroup

// maxPlugTime is how long a group waits for requests that are being queued (plug.go). Validating 1 MiB takes less.
const maxPlugTime = time.Millisecond

// markDelay is how long the last frame may go without a mark. A mark lets recovery distinguish corruption of that frame
// from a torn write (C2). The next frame overwrites it, so writing one after every frame would be wasted work.
const markDelay = 20 * time.Millisecond

// A direct frame is copied to aligned memory and written a piece at a time, so the disk starts while the rest is copied.
const (
	pieceBytes   = 1 << 20
	stagedPieces = 4
)

// CheapFlush is the flush time below which each write gets its own sync (linked.go). It is a variable only so that
// engine/proof can force either strategy.
var CheapFlush = 500 * time.Microsecond

// Zeros (fill.go).
const (
	fillChunk = 256 << 10
	// Beside commits, the fill rests fillRest times as long as each chunk took, so it takes an eighth of the disk's time.
	// Otherwise it writes a chunk at most every idleChunkTime, which is 64 MB/s.
	fillRest      = 7
	idleChunkTime = 4 * time.Millisecond
	// A fill pauses for fillPause after a heavy group, and while more than maxFillLoad bytes are appended per second. Such
	// a load needs the disk, and writes the files faster than the fill would.
	fillPause   = time.Second
	maxFillLoad = 16 << 20
)

// Wiping (wipe.go).
const (
	// A frame expires after one to two periods. After wipeGrace, that leaves three hours of a day for its wipe.
	wipePeriod = 10 * time.Hour
	wipeGrace  = time.Hour
	// The wipe acts once per wipeStep, and rotates only if the log has stayed in one file for that long.
	wipeStep = 10 * time.Second
)

// Bursts (burst.go).
const (
	// Commits count as queueing while a group and the entries behind it have at least burstQueue bytes. Background
	// writes begin to yield when commits have queued for the fraction queueingFrom of the last queueingTime, and
	// stop altogether at the fraction queueingTo.
	burstQueue               = 512 << 10
	queueingTime             = 100 * time.Millisecond
	queueingFrom, queueingTo = 0.3, 0.6
	// Once burst.demand reaches absorbingDemand, the log may grow, and the disk model places few batches.
	absorbingDemand = 0.5
	// The background gets its share back while a burst grows from absorbedFrom to absorbedTo of the log's capacity.
	absorbedFrom, absorbedTo = 0.47, 0.55
	// A burst is forgotten over burstPause without a queue.
	burstPause = time.Second
	// Write-back follows a burst at least at the disk's speed, averaged over speedTime, divided by catchUpDivisor. Five seconds of a burst
	// are then on the disk within the 30 s after which Linux by default writes dirty pages back at full speed.
	speedTime      = time.Second
	catchUpDivisor = 5
	// The log grows to at most burstFiles of the largest size, maxBurstLog, and the free space divided by growthHeadroom.
	burstFiles  = 16
	maxBurstLog = 4 << 30
)

// File sizes (growth.go).
const (
	growthFactor = 4
	growthWindow = 10 * time.Second
	// growthHeadroom is how many files of the new size must fit into the free space for the log to grow with the load.
	growthHeadroom = 8
)
