package tier

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/sleep"
)

const (
	checkpointName     = "checkpoint.remote"
	checkpointInterval = 250 * time.Millisecond // between writes, at least
	maxCheckpointBytes = 1 << 28
)

// checkpoint keeps what the broker knows about its replicas' remote records in the data directory, for a restart during an
// outage. It is safe for concurrent use.
type checkpoint struct {
	dirty chan struct{}

	mu  sync.Mutex
	all map[meta.TierKey]format.Known
}

func newCheckpoint() *checkpoint {
	return &checkpoint{dirty: make(chan struct{}, 1), all: map[meta.TierKey]format.Known{}}
}

func (c *checkpoint) get(at meta.TierKey) format.Known {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all[at]
}

// update changes a partition's entry. change must not block.
func (c *checkpoint) update(at meta.TierKey, change func(*format.Known)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.all[at]
	next := old
	change(&next)
	if next.Times != old.Times || !slices.Equal(next.Suspects, old.Suspects) {
		next.Topic, next.Partition = at.Topic, at.Partition
		c.all[at] = next
		c.markDirty()
	}
}

func (c *checkpoint) markDirty() {
	select {
	case c.dirty <- struct{}{}:
	default:
	}
}

// dropDeleted forgets deleted topics.
func (c *checkpoint) dropDeleted(i *meta.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.all, func(at meta.TierKey, _ format.Known) bool { return i.ByID.Get(at.Topic) == nil })
}

// load reads the file, if there is one, and removes what a crash has left of a write.
func (c *checkpoint) load(fsys disk.FS, dir string) error {
	_ = fsys.Remove(path.Join(dir, checkpointName+disk.TmpSuffix)) // else the next write does
	b, err := disk.ReadFile(fsys, path.Join(dir, checkpointName), maxCheckpointBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	all, err := format.DecodeKnown(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range all {
		c.all[meta.TierKey{Topic: k.Topic, Partition: k.Partition}] = k
	}
	return err
}

func (c *checkpoint) save(fsys disk.FS, dir string) error {
	c.mu.Lock()
	all := slices.Collect(maps.Values(c.all))
	c.mu.Unlock()
	if err := disk.ReplaceFile(fsys, path.Join(dir, checkpointName), format.EncodeKnown(all)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// run saves the changes until ctx ends. It retries after an error, such as that of a full disk.
func (c *checkpoint) run(ctx context.Context, fsys disk.FS, dir string, logger *slog.Logger) {
	for failing := false; ; _ = sleep.For(ctx, checkpointInterval) {
		select {
		case <-c.dirty:
		case <-ctx.Done():
			return
		}
		err := c.save(fsys, dir)
		if err != nil {
			c.markDirty()
			if !failing {
				logger.Warn("cannot write the checkpoint of tiered storage; retrying", "err", err)
			}
		}
		failing = err != nil
		if ctx.Err() != nil {
			return
		}
	}
}

// flush saves the changes that run has left.
func (c *checkpoint) flush(fsys disk.FS, dir string) error {
	select {
	case <-c.dirty:
		return c.save(fsys, dir)
	default:
		return nil
	}
}
