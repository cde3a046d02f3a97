package engine

import "time"

// Background I/O. Package pace has the rates.
const (
	// writeBackPiece is how many bytes are written back at once. One piece delays a flush by about 0.25 ms.
	writeBackPiece = 256 << 10
	// urgentPiece replaces it while the work is urgent, so that a disk with a high latency reaches its full throughput.
	urgentPiece = 64 * writeBackPiece
	// syncBytes is what the pacer charges for syncing a file or a directory, besides its dirty bytes.
	syncBytes = writeBackPiece / 8

	// Space is short if less than spareBytes, plus spareSeconds of the current load, is free beyond the reserve.
	spareBytes         = 256 << 20
	spareSeconds       = 10
	spaceCheckInterval = 100 * time.Millisecond
)

// Placing (place.go). The divisors apply to Options.WriteOnceBytes.
const (
	continuedDivisor   = 5 // gives the smallest portion that is placed right after a placed one
	leastPlacedDivisor = 8 // gives the smallest threshold under heavy load
	leastBatchDivisor  = 4 // gives the smallest mean size of placed batches, up to leastBatchBytes
	leastBatchBytes    = 8 << 10
)
