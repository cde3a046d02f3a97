package health

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/engine"
)

// The settings that state the limits of the volume.
const (
	DiskThroughputKey = "disk.throughput.bytes.per.second"
	DiskIOPSKey       = "disk.iops"
)

// diskLimitProblems says that the disk is too slow for the load, and what would be enough.
func diskLimitProblems(s engine.DiskStatus) []problem.Problem {
	if s.NeededBytesPerSecond == 0 {
		return nil
	}
	message := fmt.Sprintf("writes wait for the disk: low latency at the current %s needs a disk throughput of at least %s",
		megabytesPerSecond(s.LoadBytesPerSecond), megabytesPerSecond(s.NeededBytesPerSecond))
	const remedy = "; provision more throughput or add brokers, and "
	switch has := megabytesPerSecond(s.Limits.BytesPerSecond); {
	case s.Limits.BytesPerSecond == 0:
		message += remedy + "set " + DiskThroughputKey + " and " + DiskIOPSKey + " as `preflight` prints them"
	case s.Estimated:
		message += ", and the disk has about " + has + remedy + "set " + DiskThroughputKey + " and " + DiskIOPSKey + " as `preflight` prints them"
	case s.NeededBytesPerSecond > s.Limits.BytesPerSecond:
		message += ", and the disk has " + has + remedy + "keep " + DiskThroughputKey + " up to date"
	default:
		message += "; " + DiskThroughputKey + " states " + has + ", so check it and " + DiskIOPSKey +
			" with `preflight`, and look for reads or other programs that use the disk"
	}
	return []problem.Problem{{Code: problem.DiskLimited, Message: message}}
}

// megabytesPerSecond uses the unit in which volumes are sold.
func megabytesPerSecond(bytes int64) string {
	if bytes < 10e6 {
		return fmt.Sprintf("%.1f MB/s", float64(bytes)/1e6)
	}
	return fmt.Sprintf("%.0f MB/s", float64(bytes)/1e6)
}
