package topics

import (
	"log/slog"
	"slices"
)

// stallReporter logs which brokers hold back acknowledgements whenever that set changes.
type stallReporter struct {
	logged []int32 // the brokers last logged

	// The scan in progress:
	brokers    []int32
	partitions int
	example    string
}

// add records the brokers that stall a partition.
func (l *stallReporter) add(partition string, by []int32) {
	l.partitions++
	l.brokers, l.example = append(l.brokers, by...), partition
}

// report ends a scan.
func (l *stallReporter) report(log *slog.Logger) {
	slices.Sort(l.brokers)
	by := slices.Compact(l.brokers)
	switch {
	case slices.Equal(by, l.logged):
	case len(by) > 0:
		log.Warn("replication is stalled and producers are waiting; check these brokers or remove them from the cluster", "brokers", by,
			"partitions", l.partitions, "example", l.example)
	default:
		log.Info("replication is no longer stalled")
	}
	*l = stallReporter{logged: by}
}
