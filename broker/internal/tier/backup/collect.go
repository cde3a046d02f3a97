package backup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// maxStrays bounds the memory of a collection. The next one deletes the rest.
const maxStrays = 100_000

// Collect deletes expired backups and the objects that no backup needs, and counts missing objects. Errors: as for Backup.
func (c *Controller) Collect(ctx context.Context) error {
	if c.Metadata.Image().Tiers.Backup.Time == 0 {
		return nil
	}
	horizon, err := c.expireBackups(ctx)
	// A copy of the cluster that was made between two attempts has the same nonce, so a retry may be that copy's backup.
	if err == nil && horizon != nil && !horizon.Retry {
		err = c.sweep(ctx, horizon)
	}
	if _, defect := errors.AsType[*Defect](err); err != nil && !defect {
		return err
	}
	return errors.Join(err, c.audit(ctx))
}

func (c *Controller) confirmOwner(ctx context.Context) (meta.Backup, []format.BackupID, error) {
	c.round.Lock()
	defer c.round.Unlock()
	return c.checkOwner(ctx)
}

// expireBackups deletes the backups that are no longer needed, and returns the horizon, or nil if there is none yet.
func (c *Controller) expireBackups(ctx context.Context) (*Backup, error) {
	state, listed, err := c.confirmOwner(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := readCluster(ctx, c.Store); errors.Is(err, format.ErrVersion) {
		return nil, err
	}
	if claimedSince(state, listed, c.Clock, c.Grace) {
		return nil, nil
	}
	doomed, id, ok := expire(state, listed, c.Clock, c.Settings().Remote().BackupRetention)
	var horizon *Backup
	if ok {
		if horizon, err = Read(ctx, c.Store, id); err != nil {
			return nil, err
		}
	}
	for _, id := range doomed {
		if err := c.delete(ctx, id.Name()); err != nil {
			return nil, err
		}
	}
	// K4. If the cluster has lost and reclaimed the bucket meanwhile, there are foreign backups again.
	if now, _, err := c.confirmOwner(ctx); err != nil || now.First != state.First {
		return nil, err
	}
	return horizon, nil
}

func (c *Controller) delete(ctx context.Context, name string) error {
	if c.Metadata.Image().Tiers.Backup.Detached {
		return ErrDetached
	}
	return c.Store.Delete(ctx, name)
}

// A sweep deletes what the horizon makes unnecessary.
type sweep struct {
	*Controller
	horizon *Backup
	strays  []entry // by an image from before the listing, so not for certain

	mu             sync.Mutex
	objects, bytes int64 // deleted
}

func (c *Controller) sweep(ctx context.Context, horizon *Backup) error {
	s, before := &sweep{Controller: c, horizon: horizon}, c.Metadata.Image()
	jobs, jobCtx := newJobs(ctx, c.Parallel)
	err := walk(jobCtx, c.Store, func(o bucket.Object) error { return s.other(jobCtx, o) }, func(at meta.TierKey, all []entry) error {
		var candidates []entry
		for _, e := range all {
			if settled(horizon.Image, e.parsed) {
				candidates = append(candidates, e)
			} else if stray(horizon.Image, before, e.parsed) && len(s.strays) < maxStrays {
				s.strays = append(s.strays, e)
			}
		}
		return jobs.run(func() error { return s.partition(jobCtx, at, candidates) })
	})
	if err = jobs.wait(err); err == nil {
		err = s.removeTombstones(ctx)
	}
	if err == nil {
		err = s.deleteStrays(ctx)
	}
	if s.objects > 0 {
		c.Logger.Info("collected garbage in the bucket", "objects", s.objects, "bytes", s.bytes, "horizon", horizon.ID.At())
	}
	return err
}

func (s *sweep) remove(ctx context.Context, o bucket.Object) error {
	if err := s.delete(ctx, o.Name); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects, s.bytes = s.objects+1, s.bytes+o.Size
	return nil
}

// other deletes the remains of interrupted backups. It leaves alone whatever it does not know.
func (s *sweep) other(ctx context.Context, o bucket.Object) error {
	final, partial := bucket.Partial(o.Name)
	if id, ok := format.ParseBackupName(final); partial && ok && id.Number < s.horizon.ID.Number {
		return s.remove(ctx, o)
	}
	return nil
}

// partition deletes those settled objects that the horizon does not reference.
func (s *sweep) partition(ctx context.Context, at meta.TierKey, candidates []entry) error {
	if len(candidates) == 0 {
		return nil
	}
	contents, err := ReadContents(ctx, s.Store, s.horizon.Image, at)
	if err == nil && len(contents.Defects) > 0 {
		err = contents.Defects[0]
	}
	if d, ok := errors.AsType[*Defect](err); ok { // any of the objects may be needed
		s.Logger.Error("cannot collect a partition's garbage", "object", d.Object, "err", d.Err)
		return nil
	} else if err != nil {
		return err
	}
	for _, e := range candidates {
		if _, referenced := contents.sizes[e.Name]; !referenced {
			if err := s.remove(ctx, e.Object); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeTombstones forgets the deleted topics whose objects are now gone.
func (s *sweep) removeTombstones(ctx context.Context) error {
	return s.Metadata.Decide(ctx, func(i *meta.Image) (changes []meta.Change, err error) {
		for id := range s.horizon.Image.Tiers.Tombstones.Keys() {
			if _, ok := i.Tiers.Tombstones.Lookup(id); ok {
				changes = append(changes, meta.RemoveTombstone(id))
			}
		}
		return changes, nil
	})
}

// deleteStrays first writes a backup. That proves that this cluster has owned the bucket since the listing, and yields an
// image that has every topic and leader epoch of that time (K5).
func (s *sweep) deleteStrays(ctx context.Context) error {
	if len(s.strays) == 0 {
		return nil
	}
	current, err := s.Backup(ctx)
	if err != nil {
		return err
	}
	if current.Tiers.Backup.First > s.horizon.ID.Number { // as in expireBackups
		return nil
	}
	for _, e := range slices.DeleteFunc(s.strays, func(e entry) bool { return !stray(s.horizon.Image, current, e.parsed) }) {
		if err := s.remove(ctx, e.Object); err != nil {
			return err
		}
	}
	return nil
}

// audit checks that the objects of the current image exist, and has the leaders replace those that do not.
func (c *Controller) audit(ctx context.Context) error {
	r, err := Verifier{Store: c.Store, Parallel: c.Parallel}.Verify(ctx, c.Metadata.Image())
	if err != nil {
		return err
	}
	count := int64(len(r.Defects))
	c.repairing.Store(c.defects.Swap(count) != count && count > 0)
	if count == 0 {
		return nil
	}
	c.Logger.Error("objects in the bucket are missing or corrupt; the leaders upload again what they still have, and "+
		"`streambus bucket verify` lists the rest", "objects", count, "first", r.Defects[0])
	if c.Repair != nil {
		c.Repair(ctx, r.Defects)
	}
	return nil
}
