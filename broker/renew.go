package broker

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

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// journalName is the log of the metadata.
const journalName = topics.MetadataTopic + "-0"

// lostMetadata says what can be done without the metadata, which is what says which topics there are.
func lostMetadata(dir string, err error) error {
	folder := filepath.Join(dir, journalName)
	what := fmt.Sprintf("%s is missing", folder)
	if _, missing := os.Stat(folder); missing == nil {
		what = fmt.Sprintf("%v; try `streambus log repair %s`", err, dir)
	}
	return fmt.Errorf("%w: the broker's own metadata is lost: %s; put the folder back from a copy, or have the topics found by their folders: `streambus log repair --new-metadata %s`",
		engine.ErrCorrupt, what, dir)
}

// openStopped opens the engine of a broker that does not run, with files of the size that there are.
func openStopped(ctx context.Context, dir string) (*engine.Engine, error) {
	return engine.Open(ctx, engine.Options{Dir: dir, IO: "sync", CommitFileBytes: engine.CommitFileBytes(disk.OS{}, dir), ReserveBytes: -1})
}

// FoundTopic is a topic that RenewMetadata has found.
type FoundTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
}

// RenewMetadata makes the metadata of a data directory anew that is lost or damaged, from the folders of the topics. Their settings are lost
// with it, so retention deletes nothing until somebody sets it. Nobody may use the directory. Errors: that there is metadata,
// engine.ErrLocked, those of the disk.
func RenewMetadata(ctx context.Context, dir string) (found []FoundTopic, err error) {
	e, err := openStopped(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	journal, err := partition.Open(e, journalName, 0, meta.LogOptions())
	if errors.Is(err, engine.ErrCorrupt) {
		if err := e.Drop(journalName); err != nil {
			return nil, err
		}
		journal, err = partition.Open(e, journalName, 0, meta.LogOptions())
	}
	if err != nil {
		return nil, err
	}
	store, err := meta.Open(ctx, journal)
	if err != nil {
		return nil, err
	}
	if n := store.Image().Topics.Len(); n > 0 {
		return nil, fmt.Errorf("%s/%s is whole and knows %d topics: it is not made anew", dir, journalName, n)
	}
	found, newest := foundTopics(e)
	for _, t := range found {
		if _, err := store.Topics().Create(ctx, t.Topic, t.Partitions, keepAll(t.Topic)); err != nil {
			return nil, err
		}
	}
	// Ids that were given out are not known. They grow by far less than one in a millisecond, so the time is above all of them.
	return found, store.Resume(ctx, int(newest)+1, time.Now().UnixMilli())
}

// keepAll are settings by which nothing is deleted.
func keepAll(topic string) map[string]string {
	if strings.HasPrefix(topic, "__") {
		return map[string]string{"cleanup.policy": "compact", "compression.type": "producer"}
	}
	return map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}
}

// foundTopics are the topics whose logs there are, and the newest leader epoch in them.
func foundTopics(e *engine.Engine) (found []FoundTopic, newest batch.Epoch) {
	partitions := map[string]int{}
	for _, name := range e.Names() {
		at := strings.LastIndexByte(name, '-')
		i, err := strconv.Atoi(name[at+1:])
		if at < 1 || err != nil || i < 0 || i >= meta.MaxPartitions || name == journalName {
			continue
		}
		partitions[name[:at]] = max(partitions[name[:at]], i+1)
		if l, err := e.OpenLog(name, engine.LogOptions{}); err == nil { // else it is offline
			if epoch, _, ok := l.EpochEnd(math.MaxInt32); ok && epoch < math.MaxInt32 { // which an empty log gives back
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
