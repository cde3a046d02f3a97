package broker

import "context"

// DecideAlone is the former name of ForceNewQuorum.
//
// Deprecated: use ForceNewQuorum.
func DecideAlone(ctx context.Context, dir string) (stale []StalePartition, err error) {
	return ForceNewQuorum(ctx, dir)
}

// RenewMetadata is the former name of RebuildMetadata.
//
// Deprecated: use RebuildMetadata.
func RenewMetadata(ctx context.Context, dir string) (found []FoundTopic, err error) {
	return RebuildMetadata(ctx, dir)
}
