package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// maxRefills bounds the logs that are downloaded at a time.
const maxRefills = 8

// refill downloads a new leader's compacted log, however long the bucket is down, and then brings the replica online.
func (m *Manager) refill(ctx context.Context, t *topics.Topic, n int32, r *partition.Refill) {
	logger, warned := m.logger.With("topic", t.Name, "partition", n), false
	for failures, defects := 1, 0; ; failures++ {
		err := m.downloadLog(ctx, meta.TierKey{Topic: t.ID, Partition: n}, r, defects == attempts, logger)
		if err == nil {
			err = m.o.Topics.Refilled(ctx, t.ID)
		}
		if err == nil || r.Cancelled() || ctx.Err() != nil {
			return
		}
		if _, ok := errors.AsType[*backup.Defect](err); ok {
			defects = min(defects+1, attempts)
		}
		if !warned {
			warned = true
			logger.Warn("cannot download the compacted log; retrying. The partition is offline until then", "err", err)
		}
		if m.sleep(ctx, m.backoff(failures)) != nil {
			return
		}
	}
}

// confirmDefect returns err, but no *backup.Defect unless the bucket names this cluster. An unmounted directory or a wrong
// URL lacks every object, and a log that settled for that would replace its own backup.
func (m *Manager) confirmDefect(ctx context.Context, err error) error {
	if _, ok := errors.AsType[*backup.Defect](err); ok {
		if err := m.checkOwner(ctx); err != nil {
			return fmt.Errorf("check that the bucket is mounted, and is the right one: %w", err)
		}
	}
	return err
}

// downloadLog replaces a log with the bucket's. It reads the objects twice, so that it gives up no local record for a copy
// that turns out to be corrupt. With settle it accepts defects: a log with records wins, and an empty one gets the rest.
func (m *Manager) downloadLog(ctx context.Context, key meta.TierKey, r *partition.Refill, settle bool, logger *slog.Logger) error {
	if err := m.refills.acquire(ctx); err != nil {
		return err
	}
	defer m.refills.release()
	store, image := backup.Retrying(m.o.Bucket), m.image()
	var defect error
	tolerate := func(err error) error {
		err = m.confirmDefect(ctx, err)
		if _, ok := errors.AsType[*backup.Defect](err); ok && settle {
			defect = err
			m.keepCopies(key)
			return nil
		}
		return err
	}
	contents, err := backup.ReadContents(ctx, store, image, key)
	if err != nil {
		contents = new(backup.Contents)
	} else if len(contents.Defects) > 0 {
		err = contents.Defects[0]
	}
	if err = tolerate(err); err != nil {
		return err
	}
	scan := func(f func(batch.Batch) error) error {
		for _, o := range contents.Objects {
			if err := tolerate(contents.Scan(ctx, store, o, func(b batch.Batch, _ []format.Aborted) error { return f(b) })); err != nil {
				return err
			}
		}
		return nil
	}
	if !r.Empty() {
		if err := scan(func(batch.Batch) error { return nil }); err != nil {
			return err
		}
		if defect != nil {
			logger.Error("the bucket's copy of the compacted log is incomplete; keeping the local log, which lacks later records", "err", defect)
			r.KeepLocal()
			return nil
		}
	}
	at := image.Tiers.Pointers.Get(key)
	var markers []batch.Batch
	for _, t := range contents.Open {
		markers = append(markers, t.Marker(0, m.o.Clock.Stamp()))
	}
	if err := r.Replace(ctx, partition.RemoteLog{Start: at.Start, End: at.End, LastEpoch: at.LastEpoch, Scan: scan, Markers: markers}); err != nil {
		return err
	}
	if defect != nil {
		logger.Error("the downloaded compacted log lacks the records of missing or corrupt objects", "err", defect)
	}
	logger.Info("downloaded the compacted log from the bucket", "end_offset", at.End, "bytes", at.Bytes)
	return nil
}
