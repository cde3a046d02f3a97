package kclient

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// EndOffsets returns the end offset of each partition of a topic.
func EndOffsets(ctx context.Context, admin *kadm.Client, topic string, partitions int32) ([]int64, error) {
	found, err := ListOffsets(ctx, admin.ListEndOffsets, map[string]int32{topic: partitions}, nil)
	return found[topic], err
}

// StartOffsets returns the log start offset of each partition of a topic.
func StartOffsets(ctx context.Context, admin *kadm.Client, topic string, partitions int32) ([]int64, error) {
	found, err := ListOffsets(ctx, admin.ListStartOffsets, map[string]int32{topic: partitions}, nil)
	return found[topic], err
}

// ListOffsets returns an offset for each partition of the topics, which are given with their partition counts. It
// retries retriable errors, such as a leader change, until ctx ends. progress, if not nil, receives the number of
// offsets found so far.
func ListOffsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error),
	topics map[string]int32, progress func(known int)) (map[string][]int64, error) {
	names := slices.Sorted(maps.Keys(topics))
	for pause := MinBackoff; ; pause = NextBackoff(pause) {
		listed, err := list(ctx, names...)
		if err == nil {
			found, known := map[string][]int64{}, 0
			for _, name := range names {
				some, n, e := lookup(listed, name, topics[name])
				found[name], known = some, known+n
				if err == nil || e != nil && !kerr.IsRetriable(e) {
					err = e
				}
			}
			if err == nil {
				return found, nil
			}
			if progress != nil {
				progress(known)
			}
		}
		if !kerr.IsRetriable(err) || pace.Sleep(ctx, pause) != nil {
			return nil, err
		}
	}
}

// lookup returns a topic's offsets, how many were found, and the error of a missing one.
func lookup(listed kadm.ListedOffsets, topic string, partitions int32) (list []int64, known int, err error) {
	list = make([]int64, partitions)
	for p := range partitions {
		o, ok := listed.Lookup(topic, p)
		switch {
		case !ok && known > 0: // a broker's metadata may list only some partitions yet
			err = fmt.Errorf("no offset listed for %s/%d: %w", topic, p, kerr.UnknownTopicOrPartition)
		case !ok:
			return list, known, fmt.Errorf("no offset listed for %s/%d", topic, p)
		case o.Err != nil:
			err = fmt.Errorf("offset of %s/%d: %w", topic, p, o.Err)
		default:
			list[p] = o.Offset
			known++
		}
	}
	return list, known, err
}
