// Package lag defines a group's lag in a partition, so that the commands, the metrics, the console, the Kafka API and
// loadscript compute it in the same way.
package lag

// Position is where a group is in a partition.
type Position struct {
	Committed int64 // of a share group, its start offset; negative if there is none
	Finished  int64 // offsets above Committed that a share group has finished
	Reset     int64 // where the group would start without a committed offset
	End       int64 // the high watermark
}

// Offsets returns the lag, which includes transaction markers and deleted records. It is never negative, although the high
// watermark may have been read before the commit, and a reset may go beyond the log's end.
func (p Position) Offsets() int64 {
	if p.Committed < 0 {
		return max(p.End-p.Reset, 0)
	}
	return max(p.End-p.Committed-p.Finished, 0)
}
