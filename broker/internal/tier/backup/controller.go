package backup

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/internal/sleep"
)

// Metadata is the cluster's metadata. meta.Store implements it.
type Metadata interface {
	Image() *meta.Image
	IsController() bool
	Decide(ctx context.Context, decide func(*meta.Image) ([]meta.Change, error)) error
}

// Controller writes backups and collects garbage while its broker is the active controller. The exported fields must be
// set before the first call. It is safe for concurrent use.
type Controller struct {
	Store    bucket.Store // must set deadlines: see Retrying
	Metadata Metadata
	Settings func() *config.View
	Clock    clock.Clock
	Logger   *slog.Logger
	Parallel int // as in Verifier
	// Repair may be nil. It passes defects on to their partitions' leaders.
	Repair func(context.Context, []*Defect)
	// Grace is how long a new owner of the bucket deletes nothing, so that the operator can still choose another backup.
	Grace time.Duration
	// AbsentIntervals is for how many backup intervals the cluster's backups must be missing before it detaches.
	AbsentIntervals int

	round            sync.Mutex // held for a backup round
	absentSince      time.Time  // of the cluster's backups, or zero; guarded by round
	defects          atomic.Int64
	repairing        atomic.Bool // the last audit has found new defects
	backupErr, gcErr atomic.Pointer[string]
}

var (
	// ErrDetached means that the cluster does not own its bucket.
	ErrDetached = errors.New("the cluster is detached from its bucket")
	// errChanged means that another backup round has run in the middle of this one.
	errChanged = errors.New("the backup state has changed meanwhile")
)

const (
	// collectEvery is the number of backup intervals between two collections.
	collectEvery = 60
	// pollInterval bounds how late a broker notices that it has become the controller, or that an interval has changed.
	pollInterval = 100 * time.Millisecond
)

// Run writes backups and collects garbage until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { c.repeat(ctx, "garbage collection", collectEvery, &c.gcErr, c.Collect) })
	c.repeat(ctx, "backup", 1, &c.backupErr, func(ctx context.Context) error {
		_, err := c.Backup(ctx)
		return err
	})
}

// repeat runs a job when this broker begins to act for the owner, and then every so many backup intervals. After a
// failure, or to see the result of a repair, it waits a tenth as long.
func (c *Controller) repeat(ctx context.Context, name string, intervals int, failure *atomic.Pointer[string],
	job func(context.Context) error) {
	var last time.Time
	for {
		interval := c.Settings().Remote().BackupInterval
		pause := interval * time.Duration(intervals)
		if failure.Load() != nil || failure == &c.gcErr && c.repairing.Load() {
			pause /= 10
		}
		if !c.active() {
			last = time.Time{}
			failure.Store(nil)
		} else if time.Since(last) >= pause {
			last = time.Now()
			if err := job(ctx); ctx.Err() == nil && !errors.Is(err, ErrDetached) && !errors.Is(err, meta.ErrNotController) {
				c.report(name, failure, err)
			}
		}
		if sleep.For(ctx, min(interval, pollInterval)) != nil {
			return
		}
	}
}

func (c *Controller) active() bool {
	i := c.Metadata.Image()
	return i.Tiered() && !i.Tiers.Backup.Detached && c.Metadata.IsController()
}

// report logs the beginning and the end of a series of failures.
func (c *Controller) report(name string, failure *atomic.Pointer[string], err error) {
	if err == nil {
		if failure.Swap(nil) != nil {
			c.Logger.Info(name + " has recovered")
		}
	} else if failure.Swap(new(name+" failed: "+err.Error())) == nil {
		c.Logger.Warn(name+" failed; retrying", "err", err)
	}
}

// Health is what only the active controller knows about the bucket.
type Health struct {
	Defects  int64    // missing or corrupt objects, as of the last collection
	Failures []string // of the last backup and the last collection
}

// Health returns the zero value unless this broker is the controller of the bucket's owner.
func (c *Controller) Health() (h Health) {
	if !c.active() {
		return h
	}
	for _, failure := range []*string{c.backupErr.Load(), c.gcErr.Load()} {
		if failure != nil {
			h.Failures = append(h.Failures, *failure)
		}
	}
	h.Defects = c.defects.Load()
	return h
}

// Backup writes one backup and returns its image, or detaches the cluster. Errors: ErrDetached, meta.ErrNotController, the
// store's.
func (c *Controller) Backup(ctx context.Context) (image *meta.Image, err error) {
	c.round.Lock()
	defer c.round.Unlock()
	state, listed, err := c.checkOwner(ctx)
	if err != nil {
		return nil, err
	}
	if len(listed) == 0 {
		if err := c.initialize(ctx, state); err != nil {
			return nil, err
		}
	}
	attempt, now := next(state, listed, randomLink()), c.Clock.Stamp()
	// The image is the one at the commit. A later one could be newer than a successor's next backup (K3).
	if image, err = c.replace(ctx, state, attempt); err != nil {
		return nil, err
	}
	id := format.BackupID{Number: attempt.Number, Nonce: attempt.Nonce, Time: now.UnixMilli()}
	if err := write(ctx, c.Store, id, image, c.Settings(), format.Backup{Retry: attempt.Nonce == state.Nonce}); err != nil {
		return nil, err
	}
	done := attempt
	done.Time = id.Time
	if _, err = c.replace(ctx, attempt, done); err == nil && state.Time == 0 {
		c.Logger.Info("wrote the first backup", "backup", id.Name())
	}
	return image, err
}

func randomLink() uint32 {
	var b [4]byte
	rand.Read(b[:])
	return max(binary.BigEndian.Uint32(b[:]), 1)
}

// checkOwner lists the backups, and detaches the cluster unless it owns the bucket. The caller holds c.round.
func (c *Controller) checkOwner(ctx context.Context) (state meta.Backup, listed []format.BackupID, err error) {
	if state = c.Metadata.Image().Tiers.Backup; state.Detached {
		return state, nil, ErrDetached
	}
	if listed, err = List(ctx, c.Store); err != nil {
		return state, nil, err
	}
	reason := disowned(state, listed)
	if reason == "" {
		c.absentSince = time.Time{}
		return state, listed, nil
	}
	if !superseded(state, listed) {
		if err := c.confirmAbsence(ctx, state); err != nil {
			return state, nil, err
		}
	}
	c.absentSince = time.Time{}
	return state, nil, c.detach(ctx, state, reason)
}

// confirmAbsence returns nil once the cluster's last backup is missing for certain (K6). The caller holds c.round.
func (c *Controller) confirmAbsence(ctx context.Context, state meta.Backup) error {
	last := format.BackupID{Number: state.Number, Nonce: state.Nonce, Time: state.Time}.Name()
	switch err := bucket.ReadAt(ctx, c.Store, last, make([]byte, 1), 0); {
	case err == nil:
		c.absentSince = time.Time{}
		return fmt.Errorf("the store's listing lacks %s, which exists", last)
	case !errors.Is(err, bucket.ErrNotFound):
		return err
	case c.absentSince.IsZero():
		c.absentSince = c.Clock.Stamp()
	}
	if c.Clock.Age(c.absentSince) < time.Duration(c.AbsentIntervals)*c.Settings().Remote().BackupInterval {
		return errors.New("the bucket lacks this cluster's backups: check that it is mounted, and is the right one")
	}
	return nil
}

// detach returns ErrDetached if it succeeds.
func (c *Controller) detach(ctx context.Context, state meta.Backup, reason string) error {
	detached := state
	detached.Detached = true
	if _, err := c.replace(ctx, state, detached); err != nil {
		return err
	}
	c.Logger.Error("this cluster does not own its bucket; detaching: it uploads, backs up and deletes nothing there. "+
		"See `streambus bucket claim --help`", "why", reason)
	return ErrDetached
}

// initialize writes the cluster's ID to a bucket without backups, unless another cluster came first.
func (c *Controller) initialize(ctx context.Context, state meta.Backup) error {
	own := format.Cluster{ID: c.Metadata.Image().ClusterID.String()}
	switch found, err := readCluster(ctx, c.Store); {
	case errors.Is(err, bucket.ErrNotFound):
		return c.Store.Put(ctx, format.ClusterName, bucket.Bytes(own.Encode()))
	case err == nil && found != own:
		return c.detach(ctx, state, format.ClusterName+" names cluster "+found.ID)
	default:
		return err
	}
}

// replace commits a new backup state on top of the expected one, and returns the image before that.
func (c *Controller) replace(ctx context.Context, old, state meta.Backup, more ...func(*meta.Image) meta.Change) (
	before *meta.Image, err error) {
	err = c.Metadata.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		before = i
		if i.Tiers.Backup != old || !i.Tiered() {
			return nil, errChanged
		}
		changes := []meta.Change{meta.SetBackup(state)}
		for _, f := range more {
			changes = append(changes, f(i))
		}
		return changes, nil
	})
	return before, err
}

// write completes a backup from the image and the settings, stores it, and confirms it.
func write(ctx context.Context, s bucket.Store, id format.BackupID, i *meta.Image, v *config.View, b format.Backup) error {
	b.IntervalMs, b.State = v.Remote().BackupInterval.Milliseconds(), i.State()
	b.Defaults, b.Static = carriedSettings(v)
	body := bucket.Bytes(b.Encode(id))
	if err := s.Put(ctx, id.Name(), body); err != nil {
		return err
	}
	return bucket.Confirm(ctx, s, id.Name(), body.Size)
}
