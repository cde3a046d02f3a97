package diskmodel

import "time"

// HeavyGroup is the size from which a group indicates that the disk is the bottleneck.
const HeavyGroup = 2 << 20

// The load (model.go).
const (
	// The model decides once in each window.
	window = 125 * time.Millisecond
	// loadTime is the time constant of the load that the plan follows. A shorter burst is absorbed by the commit log.
	loadTime = 200 * time.Millisecond
	// shareTime is that of each log's share, and of the load that is reported.
	shareTime = 2 * time.Second
	// noticeAfter is how long the disk must be the limit before that is reported, and how long the report outlasts it.
	noticeAfter = 5 * time.Second
)

// Thresholds. The divisors apply to the configured size from which portions are placed.
const (
	continuedDivisor  = 5  // gives the smallest portion that is placed right after a placed one
	heavyDivisor      = 2  // gives the smallest threshold of a heavy group
	overloadDivisor   = 8  // replaces it while logs take turns
	plannedDivisor    = 32 // gives the threshold of the logs that the plan writes once
	leastBatchDivisor = 4  // gives the smallest mean size of placed batches, up to leastBatchBytes
	leastBatchBytes   = 8 << 10

	// absorbedFactor times the size is the threshold while the commit log absorbs a burst. A second write then costs the
	// burst nothing, but a sync does.
	absorbedFactor = 4

	// continuedTime is how long the lower threshold outlasts a log's last large portion.
	continuedTime = time.Second
)

// The plan (plan.go). Shares are of the disk's limits; the rest is left to checkpoints, reads and bursts.
const (
	trackAbove   = 0.5 // of the throughput: each log's load is tracked
	planAbove    = 0.9 // a plan begins
	plannedShare = 0.8 // what a plan aims to use, and below which it ends
	spareShare   = 0.1 // must be spare before a log returns to the commit log

	// A plan ends after endingTime below plannedShare, because producers behind a backlog send in waves.
	endingTime = 500 * time.Millisecond

	opsShare        = 0.85 // of the IOPS: what a plan uses
	groupShare      = 0.15 // what the groups themselves use, at the longest interval
	leastTurnsShare = 0.25 // what portions get even on a disk that seeks

	// groupOps is what a group costs besides its portions: the frame, and a commit of the file system's journal.
	groupOps = 4.0
	// portionOverhead is what a placed portion writes besides its batches: two partial pages, and on ext4 a page of the
	// journal or two.
	portionOverhead = 12 << 10

	// longestInterval bounds the wait of the logs that are not written once, and longestCycle that of the others.
	longestInterval = 20 * time.Millisecond
	longestCycle    = 500 * time.Millisecond

	// A log with less than the mean load divided by lightDivisor saves too little to wait for its turn.
	lightDivisor = 8
	// A log is forgotten when its decayed count of batches falls below forgottenBatches.
	forgottenBatches = 0.1
)

// The limits of a disk for which none are configured (estimate.go).
const (
	// A queue is a backlog if it has backlogBytes, and takes the disk backlogTime and backlogFlushes of its fastest flushes.
	backlogBytes   = 1 << 20
	backlogTime    = 16 * time.Millisecond
	backlogFlushes = 8
	// A backlog that stands for backlogWindows starts an estimate, unless it shrinks by one in shrinkDivisor of the flushed
	// bytes, or fewer than one byte in smallDivisor is in batches that a plan could save a write.
	backlogWindows = 8
	shrinkDivisor  = 16
	smallDivisor   = 8
	// The throughput is at least leastShare of what the flushed bytes would take if written twice, because the syncs of large
	// portions take time too.
	leastShare = 0.75
	// backoff is the least that remains of the throughput when a backlog stands in spite of the estimate.
	backoff = 0.85

	// An estimate lasts for firstTerm. If the backlog returns for confirmingWindows, with a throughput that differs by at
	// most confirmingShare, the next lasts termGrowth times as long.
	firstTerm         = 2 * time.Second
	termGrowth        = 8
	longestTerm       = 20 * time.Minute
	confirmingWindows = 2
	confirmingShare   = 0.2
	// refutedAfter is how long the disk must meet the demand before the backlog is forgotten. The second writes of a
	// thousand logs begin only after some seconds.
	refutedAfter = 4 * time.Second

	// fastDisk is the throughput, in bytes per second, above which only busy logs take turns. It is more than twice that of a
	// default cloud volume, which can show that much until the second writes begin.
	fastDisk = 256 << 20

	// Network volumes rarely exceed fastestVolume bytes per second, or flush within fastestVolumeFlush.
	fastestVolume      = 1 << 30
	fastestVolumeFlush = 400 * time.Microsecond

	// assumedOpBytes is the throughput divided by the IOPS. It is that of the default volumes of clouds: 125 MB/s and 3,000
	// IOPS. Their bursts make syncs seem several times as costly as they are, so the measured cost replaces it only from
	// seekBytes on, as on a disk that seeks.
	assumedOpBytes = 40 << 10
	seekBytes      = 384 << 10
)

// The cost of a sync (synccost.go).
const (
	averaged = 16 // groups
	// A group has few syncs if it has at least this many bytes for each. That also caps a measurement, so that one stall
	// of the disk is soon forgotten.
	bytesPerSync = 1 << 20
	// secondWrite is what writing a byte again costs, relative to perByte. That includes some of it already, because
	// checkpoints compete with the groups for the disk.
	secondWrite = 0.75
	// forgetAfter is the time in which the cost halves. Only placed portions yield measurements, so without that, one
	// slow moment would stop placing for good.
	forgetAfter = 2 * time.Second
)
