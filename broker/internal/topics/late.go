package topics

import (
	"log/slog"
	"slices"
)

// stallReporter logs which brokers hold back acknowledgements whenever that set changes.
type lateness struct {
	said []int32 // the brokers last logged

	// The scan in progress:
	by         []int32
	partitions int
	one        string
}

// add records the brokers that stall a partition.
func (l *lateness) add(partition string, by []int32) {
	l.partitions++
	l.by, l.one = append(l.by, by...), partition
}

// report ends a scan.
func (l *lateness) tell(log *slog.Logger) {
	slices.Sort(l.by)
	by := slices.Compact(l.by)
	switch {
	case slices.Equal(by, l.said):
	case len(by) > 0:
		log.Warn("replication is stalled and producers are waiting; check these brokers or remove them from the cluster", "brokers", by,
			"partitions", l.partitions, "one", l.one)
	default:
		log.Info("replication is no longer stalled")
	}
	*l = lateness{said: by}
}
