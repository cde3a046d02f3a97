package broker

import (
	"context"

	"github.com/streambus/streambus/broker/internal/recovery/metalog"
)

// StalePartition is a partition whose latest records are only on other brokers.
type StalePartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Whole     []int32 `json:"whole"` // the brokers with all committed records: the ISR and the eligible leaders
	Here      bool    `json:"here"`  // this broker has an out-of-sync replica
}

// ForceNewQuorum makes the broker of a data directory the only voter of its cluster's metadata quorum, after a majority
// of the voters is permanently lost. It returns the partitions that this broker cannot lead without data loss. The
// broker must be stopped. It fails if the directory belongs to no cluster, with engine.ErrLocked, or with a disk error.
func ForceNewQuorum(ctx context.Context, dir string) (stale []StalePartition, err error) {
	all, err := metalog.ForceNewQuorum(ctx, dir)
	for _, p := range all {
		stale = append(stale, StalePartition(p))
	}
	return stale, err
}

// FoundTopic is a topic that RebuildMetadata has found.
type FoundTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
}

// RebuildMetadata rebuilds a data directory's lost or corrupt metadata from its partition directories. Topic settings
// cannot be recovered, so it disables retention until the operator sets it again. The broker must be stopped. It fails
// if the metadata is intact, with engine.ErrLocked, or with a disk error.
func RebuildMetadata(ctx context.Context, dir string) (found []FoundTopic, err error) {
	all, err := metalog.RebuildMetadata(ctx, dir)
	for _, t := range all {
		found = append(found, FoundTopic(t))
	}
	return found, err
}
