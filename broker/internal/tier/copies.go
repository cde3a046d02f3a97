package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A new leader that is behind the bucket sets its log aside, and serves without waiting for the bucket (R8). This file then gathers
// the evidence that settles the old copy (reconcile.G5). That needs no leadership, because it changes no manifest: it only stores a
// missing object again, with the same name and bytes.

// settleCopies settles the copies that wait for the bucket, until ctx ends.
func (m *Manager) settleCopies(ctx context.Context) {
	interval, failures := min(m.o.Retention, time.Second), 0
	for wait := interval; m.sleep(ctx, wait) == nil; {
		var failed error
		copies, reader := m.o.Topics.TieredCopies()
		for _, c := range copies {
			evidence, err := m.evidenceFor(ctx, c, reader)
			if err != nil {
				failed = fmt.Errorf("%s: %w", c.Dir, err)
				continue
			}
			m.o.Topics.ResolveCopy(c.Copy, evidence)
		}
		if failed == nil || ctx.Err() != nil {
			wait, failures = interval, 0
			continue
		}
		if failures == 0 {
			m.logger.Warn("cannot confirm the records of an old copy in the bucket; keeping it, and retrying", "err", failed)
		}
		failures++
		wait = m.backoff(failures)
	}
}

// keepCopies leaves a partition's copies to the operator, because its download lacks records. The leader is going to upload that
// log in place of the defective objects, so the bucket will look complete.
func (m *Manager) keepCopies(key meta.TierKey) {
	copies, _ := m.o.Topics.TieredCopies()
	for _, c := range copies {
		if c.Topic == key.Topic && c.Index == key.Partition {
			m.o.Topics.ResolveCopy(c.Copy, reconcile.Missing)
		}
	}
}

// evidenceFor confirms the objects that have a copy's records, as local retention does (R10), and restores the missing ones.
func (m *Manager) evidenceFor(ctx context.Context, c reconcile.PendingCopy, reader *engine.Engine) (reconcile.Evidence, error) {
	image, t := m.image(), m.o.Topics.ByID(c.Topic)
	if t == nil || int(c.Index) >= t.Partitions || t.Refill(int(c.Index)) != nil || image.Tiers.Backup.Detached {
		return reconcile.NoEvidence, nil
	}
	if err := m.checkOwner(ctx); err != nil {
		return reconcile.NoEvidence, err
	}
	at, tiered := image.Tiers.Pointer(c.Topic, c.Index)
	start, all, err := reader.CopyExtent(c.Dir)
	switch {
	case !tiered, errors.Is(err, engine.ErrCorrupt):
		return reconcile.InDoubt, nil
	case err != nil:
		return reconcile.NoEvidence, err
	}
	contents, err := backup.ReadContents(ctx, backup.Retrying(m.store), image, meta.TierKey{Topic: c.Topic, Partition: c.Index})
	if defective(err) {
		contents = new(backup.Contents)
	} else if err != nil {
		return reconcile.NoEvidence, err
	}
	objects, evidence := objectsFor(contents, at, start, all)
	for _, o := range objects {
		err := m.confirmObject(ctx, contents.Partition, o, false)
		if errors.Is(err, bucket.ErrNotFound) {
			err = m.restoreObject(ctx, contents.Partition, o, func(f func(batch.Batch) error) error {
				return reader.ScanCopy(c.Dir, o.Base, o.End, f)
			})
		}
		if defective(err) || errors.Is(err, engine.ErrCorrupt) {
			evidence = reconcile.Missing
		} else if err != nil {
			return reconcile.NoEvidence, err
		}
	}
	// A bucket that was unmounted meanwhile seems to lack everything.
	return evidence, m.checkOwner(ctx)
}

// objectsFor returns the objects that should have the records of a copy, and the evidence provided that they all exist. The copy
// begins at start. It does no I/O.
func objectsFor(c *backup.Contents, at meta.Pointer, start batch.Offset, all engine.Prefix) ([]format.Object, reconcile.Evidence) {
	if all.End <= at.Start {
		// Retention or DeleteRecords has deleted them all.
		return nil, reconcile.Elsewhere
	}
	var objects []format.Object
	covered := max(start, at.Start)
	for _, o := range c.Objects {
		if o.End <= covered || o.Base >= all.End {
			continue
		}
		objects = append(objects, o)
		if o.Base <= covered {
			covered = o.End
		}
	}
	epoch := batch.NoEpoch
	for _, e := range c.Epochs {
		if e.Start < all.End {
			epoch = e.Epoch
		}
	}
	switch {
	case covered < min(all.End, at.End):
		return objects, reconcile.Missing
	case all.End > at.End || epoch != all.Epoch:
		return objects, reconcile.InDoubt
	}
	return objects, reconcile.Elsewhere
}

// restoreObject stores an object and its table again, if scan yields exactly the batches that the manifest's checksum describes.
// Errors: bucket.ErrNotFound if it does not, scan's, the store's.
func (m *Manager) restoreObject(ctx context.Context, p format.Partition, o format.Object, scan func(func(batch.Batch) error) error) error {
	var aborted []format.Aborted
	stored, err := tableOf(o, func() (*format.Table, error) { return fetch[*format.Table](ctx, m.Reader, m.tableSource(p, o)) })
	if err == nil {
		aborted = stored.Aborted
	} else if !errors.Is(err, bucket.ErrNotFound) {
		return err
	}
	builder, size := format.NewBuilder(o.Base), int64(0)
	if err := scan(func(b batch.Batch) error {
		builder.Add(b)
		size += int64(len(b))
		return ctx.Err()
	}); err != nil {
		return err
	}
	if size != o.Size {
		return bucket.ErrNotFound
	}
	rebuilt, table, digest := builder.Finish(o.Stamp, aborted)
	if rebuilt.CRC != o.CRC {
		return bucket.ErrNotFound
	}
	if err := m.checkOwner(ctx); err != nil {
		return err
	}
	if stored == nil {
		if err := m.store.Put(ctx, p.Chunks(o), bucket.Bytes(table)); err != nil {
			return err
		}
	}
	if err := bucket.Confirm(ctx, m.store, p.Log(o), o.Size); errors.Is(err, bucket.ErrNotFound) {
		if err := m.putBatches(ctx, p.Log(o), bucket.Body{Size: size, MD5: digest}, scan); err != nil {
			return err
		}
	}
	m.logger.Warn("an object in the bucket was missing; restored it from an old copy of the log", "object", p.Log(o))
	return m.confirmObject(ctx, p, o, true)
}

// putBatches stores the batches that scan yields, with one of them in memory at a time.
func (m *Manager) putBatches(ctx context.Context, name string, body bucket.Body, scan func(func(batch.Batch) error) error) error {
	if err := m.uploader.throttle.wait(ctx, body.Size); err != nil {
		return err
	}
	r, w := io.Pipe()
	defer r.Close()
	m.running.Go(func() {
		w.CloseWithError(scan(func(b batch.Batch) error {
			_, err := w.Write(b)
			return err
		}))
	})
	body.Reader = r
	return m.store.Put(ctx, name, body)
}
