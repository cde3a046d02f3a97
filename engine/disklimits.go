package engine

import (
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
)

// DiskLimits is what the disk sustains for writes. The engine estimates a limit that is 0.
type DiskLimits struct {
	BytesPerSecond int64
	IOPS           int64
}

// DiskStatus compares the load of the Fsync logs with the disk's limits.
type DiskStatus struct {
	Limits    DiskLimits // configured or estimated; 0 if unknown
	Estimated bool       // Limits.BytesPerSecond is

	LoadBytesPerSecond int64
	// the throughput at which that load would not wait for the disk; 0 unless it has waited for several seconds
	NeededBytesPerSecond int64
	Interval             time.Duration // between group commits while logs take turns to be written once; otherwise 0
}

// SetDiskLimits replaces Options.Disk. A negative limit counts as 0.
func (e *Engine) SetDiskLimits(l DiskLimits) {
	e.committer.SetLimits(diskmodel.Limits{Throughput: max(l.BytesPerSecond, 0), IOPS: max(l.IOPS, 0)})
}

// DiskStatus never blocks.
func (e *Engine) DiskStatus() DiskStatus {
	s := e.committer.Disk()
	return DiskStatus{Limits: DiskLimits{s.Throughput, s.IOPS}, Estimated: s.Estimated,
		LoadBytesPerSecond: s.Load, NeededBytesPerSecond: s.Needed, Interval: s.Interval}
}

func (e *Engine) logDiskChange(old, now diskmodel.Status) {
	switch {
	case now.Estimated && !old.Estimated:
		e.o.Logger.Info("disk throughput is estimated from congestion", "dir", e.o.Dir, "bytes_per_second", now.Throughput)
	case old.Estimated && now.Throughput == 0:
		e.o.Logger.Info("testing whether the disk has become faster than estimated", "dir", e.o.Dir, "bytes_per_second", old.Throughput)
	}
	switch {
	case now.Needed > 0 && old.Needed == 0:
		e.o.Logger.Warn("disk throughput limits the load, so writes wait", "dir", e.o.Dir,
			"load_bytes_per_second", now.Load, "needed_bytes_per_second", now.Needed)
	case now.Needed == 0 && old.Needed > 0:
		e.o.Logger.Info("disk throughput no longer limits the load", "dir", e.o.Dir)
	}
}
