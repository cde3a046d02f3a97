package commit

import "time"

// Spacing (spacing.go).
const (
	// While requests overlap, flushes start at most every overlapInterval, or overlapFlushes times their duration.
	overlapInterval = time.Millisecond
	overlapFlushes  = 4

	// placingInterval is the time between groups above the learned limit. It gives 16 logs 100 KiB each at the 80 MB/s
	// that a cloud's default volume cannot write twice.
	placingInterval = 20 * time.Millisecond
	// A limit is learned when congestedWindows of the last 8 windows had a queue.
	capacityWindow   = 250 * time.Millisecond
	congestedWindows = 5
	// A limit expires after minHold of spacing, because another program may have slowed the disk. Each time that the queue
	// returns at once, the next lasts holdGrowth times as long.
	minHold    = 15 * time.Second
	maxHold    = 16 * time.Minute
	holdGrowth = 4
)
