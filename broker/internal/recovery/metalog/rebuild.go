package metalog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Name is the engine's name for the metadata log.
const Name = topics.MetadataTopic + "-0"

// LostError returns the error for a missing or corrupt metadata log, with the ways to recover.
func LostError(dir string, err error) error {
	path := filepath.Join(dir, Name)
	what := fmt.Sprintf("%s is missing", path)
	if _, missing := os.Stat(path); missing == nil {
		what = fmt.Sprintf("%v; try `streambus log repair %s`", err, dir)
	}
	return fmt.Errorf("%w: the broker's metadata is lost: %s; restore that directory from a backup, or rebuild the metadata from the partition directories: `streambus log repair --new-metadata %s`",
		engine.ErrCorrupt, what, dir)
}

// openStopped opens the engine of a stopped broker, keeping the size of its commit log files.
func openStopped(ctx context.Context, dir string) (*engine.Engine, error) {
	return engine.Open(ctx, engine.Options{Dir: dir, IO: "sync", CommitFileBytes: engine.CommitFileBytes(disk.OS{}, dir), ReserveBytes: -1})
}

// FoundTopic is a topic that RebuildMetadata has found.
type FoundTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
}

// RebuildMetadata implements broker.RebuildMetadata.
func RebuildMetadata(ctx context.Context, dir string) (found []FoundTopic, err error) {
	e, err := openStopped(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	metadataLog, err := partition.Open(e, Name, 0, meta.LogOptions())
	if errors.Is(err, engine.ErrCorrupt) {
		if err := e.Drop(Name); err != nil {
			return nil, err
		}
		metadataLog, err = partition.Open(e, Name, 0, meta.LogOptions())
	}
	if err != nil {
		return nil, err
	}
	store, err := meta.Open(ctx, metadataLog)
	if err != nil {
		return nil, err
	}
	if n := store.Image().Topics.Len(); n > 0 {
		return nil, fmt.Errorf("%s/%s is intact and has %d topics; refusing to rebuild it", dir, Name, n)
	}
	found, newest := foundTopics(e)
	for _, t := range found {
		if _, err := store.Topics().Create(ctx, t.Topic, t.Partitions, keepAll(t.Topic)); err != nil {
			return nil, err
		}
	}
	// The allocated producer IDs are unknown. They grow by far less than one per millisecond, so the Unix time exceeds
	// them all.
	return found, store.SkipAhead(ctx, int(newest)+1, time.Now().UnixMilli())
}

// keepAll returns topic settings under which retention deletes nothing.
func keepAll(topic string) map[string]string {
	if strings.HasPrefix(topic, "__") {
		return map[string]string{"cleanup.policy": "compact", "compression.type": "producer"}
	}
	return map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}
}

// foundTopics returns the topics that have logs, and the highest leader epoch in those logs.
func foundTopics(e *engine.Engine) (found []FoundTopic, newest batch.Epoch) {
	partitions := map[string]int{}
	for _, name := range e.Names() {
		at := strings.LastIndexByte(name, '-')
		i, err := strconv.Atoi(name[at+1:])
		if at < 1 || err != nil || i < 0 || i >= meta.MaxPartitions || name == Name {
			continue
		}
		partitions[name[:at]] = max(partitions[name[:at]], i+1)
		if l, err := e.OpenLog(name, engine.LogOptions{}); err == nil { // otherwise it is offline
			// an empty log returns the epoch asked for
			if epoch, _, ok := l.EpochEnd(math.MaxInt32); ok && epoch < math.MaxInt32 {
				newest = max(newest, epoch)
			}
		}
	}
	for topic, n := range partitions {
		if topics.CheckName(topic) == nil {
			found = append(found, FoundTopic{topic, n})
		}
	}
	slices.SortFunc(found, func(a, b FoundTopic) int { return strings.Compare(a.Topic, b.Topic) })
	return found, newest
}
