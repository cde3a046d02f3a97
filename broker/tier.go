package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/tier"
)

// errNoBucket stops a broker that could neither read the remote records nor tell which local ones it may delete.
var errNoBucket = errors.New("the cluster has records in tiered storage, and this broker has no remote.storage.url: set the " +
	"cluster's. To stop using tiered storage, first set remote.storage.enable=false and remote.log.delete.on.disable=true " +
	"on all topics, including the internal ones")

// tiering is this broker's tiered storage. Its fields are nil if that is off.
type tiering struct {
	bucket  bucket.Store
	manager *tier.Manager
}

// remoteCacheBytes is the memory for downloads, if the limit allows.
func remoteCacheBytes(c *config.Config) int64 {
	if _, _, on := c.Bucket(); !on {
		return 0
	}
	return 256 << 20
}

// checkBucket refuses metadata that needs a bucket on a broker without one. It must precede opening the topics.
func checkBucket(c *config.Config, i *meta.Image) error {
	if _, _, on := c.Bucket(); !on && i.Tiers.InUse() {
		return errNoBucket
	}
	return nil
}

// openTiering starts tiered storage if it is configured. It sends no request to the bucket.
func (b *Broker) openTiering() (err error) {
	c := b.o.Config
	at, credentials, on := c.Bucket()
	if !on {
		return nil
	}
	if b.tiering.bucket = b.o.bucket; b.o.bucket == nil {
		if b.tiering.bucket, err = bucket.Open(at, bucket.Options{Credentials: credentials}); err != nil {
			return fmt.Errorf("remote.storage.url: %w", err)
		}
	}
	b.o.Logger.Info("tiered storage is configured", "bucket", at.String())
	b.tiering.manager = tier.Open(tier.Options{
		Node: int32(c.Int("node.id")), Bucket: b.tiering.bucket, Directory: at.Bucket == "", Topics: b.topics,
		Commit: b.commitPointers, CacheBytes: b.memory.RemoteCache, Now: b.engine.SteadyTime,
		Retention: max(millis(c, "log.retention.check.interval.ms"), 10*time.Millisecond), Logger: b.o.Logger,
	})
	return nil
}

// commitPointers implements tier.CommitFunc.
func (b *Broker) commitPointers(ctx context.Context, all []control.PointerCommit) ([]string, error) {
	store, request := b.topics.Store(), rpc.FromPointerCommits(all)
	if b.membership == nil {
		result, err := controller.CommitPointers(ctx, store, request)
		return result.Rejected, err
	}
	var result rpc.PointerResults
	if err := b.membership.cluster.Peers.CallController(ctx, rpc.CallCommitPointers, request, &result); err != nil {
		return nil, err
	}
	return result.Rejected, store.Await(ctx, result.Index)
}

// reader returns the reader of remote records, or nil.
func (t *tiering) reader() *tier.Reader {
	if t.manager == nil {
		return nil
	}
	return t.manager.Reader
}

func (t *tiering) close() {
	if t.manager != nil {
		t.manager.Close()
		bucket.Close(t.bucket)
	}
}
