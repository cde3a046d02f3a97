package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/backups"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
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
	if b.tiering.bucket = b.o.override.Bucket; b.tiering.bucket == nil {
		if b.tiering.bucket, err = s3.Open(at, s3.Options{Credentials: credentials}); err != nil {
			return fmt.Errorf("remote.storage.url: %w", err)
		}
	}
	b.o.Logger.Info("tiered storage is configured", "bucket", at.String())
	b.tiering.manager = tier.Open(tier.Options{
		Node: int32(c.Int("node.id")), Bucket: b.tiering.bucket, Directory: at.Bucket == "", Topics: b.topics,
		FS: cmp.Or[disk.FS](b.o.FS, disk.OS{}), Dir: c.DataDir(),
		Commit: b.commitPointers, CacheBytes: b.memory.RemoteCache, Clock: b.engine.Clock(),
		Retention: max(millis(c, "log.retention.check.interval.ms"), 10*time.Millisecond), Logger: b.o.Logger,
	})
	return nil
}

// openBackups must follow openTiering.
func (b *Broker) openBackups() {
	at, _, on := b.o.Config.Bucket()
	if !on {
		return
	}
	b.backups = backups.Start(&backup.Controller{
		Store: backup.Retrying(b.tiering.bucket), Metadata: b.topics.Store(), Settings: b.topics.Live().View,
		Clock: b.engine.Clock(), Logger: b.o.Logger,
		Parallel: 8, Repair: b.repairObjects, Grace: backup.ClaimGrace, AbsentIntervals: 10,
	}, b.tiering.manager, at.String())
	b.health.Add(b.backups)
}

// bucketAPI returns the api.Bucket, or nil.
func (b *Broker) bucketAPI() api.Bucket {
	if b.backups == nil {
		return nil
	}
	return b.backups
}

// commitPointers implements tier.CommitFunc.
func (b *Broker) commitPointers(ctx context.Context, all []decisions.PointerCommit) ([]string, error) {
	result, err := b.control.commitPointers(ctx, rpc.FromPointerCommits(all))
	return result.Rejected, err
}

// suspectsPerCall bounds the size of a request.
const suspectsPerCall = 2000

// repairObjects tells all brokers of defective objects. Each picks those of the partitions that it leads.
func (b *Broker) repairObjects(ctx context.Context, defects []*backup.Defect) {
	names := make([]string, len(defects))
	for n, d := range defects {
		names[n] = d.Object
	}
	b.tiering.manager.Suspect(names...)
	var requests []rpc.Message
	for some := range slices.Chunk(names, suspectsPerCall) {
		requests = append(requests, rpc.ObjectNames{Names: some})
	}
	b.control.tellOthers(ctx, rpc.CallSuspectObjects, requests) // the next audit repeats a call that fails
}

// askOffsets implements topics.AskOffsets.
func (o *membership) askOffsets(ctx context.Context, broker int32, topic meta.UUID, n int32) (start, stable batch.Offset, err error) {
	leader := o.store.Image().Registered[broker]
	if leader == nil {
		return 0, 0, errors.New("the partition has no leader")
	}
	var out rpc.LocalOffsets
	body, err := o.cluster.Peers.Call(ctx, leader, rpc.CallLocalOffsets, rpc.TierPartition{Topic: topic, Index: n})
	if err == nil {
		err = rpc.Decode(body, &out)
	}
	return out.Start, out.Stable, err
}

// serveTier handles the calls of repairObjects and askOffsets.
func (o *membership) serveTier(call int8, body []byte) ([]byte, error) {
	local := o.local.Load()
	if local == nil {
		return nil, errStarting
	}
	if local.tier == nil {
		return nil, transport.Reject(wire.CodeBrokerNotAvailable, errors.New("the broker has no tiered storage"))
	}
	if call == rpc.CallSuspectObjects {
		return controller.Decoded(body, func(r rpc.ObjectNames) (rpc.Message, error) {
			local.tier.Suspect(r.Names...)
			return rpc.Empty{}, nil
		})
	}
	return controller.Decoded(body, func(r rpc.TierPartition) (rpc.Message, error) {
		start, stable, err := local.topics.LocalOffsets(r.Topic, r.Index)
		return rpc.LocalOffsets{Start: start, Stable: stable}, err
	})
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
		s3.Close(t.bucket)
	}
}
