package broker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/httpd"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"golang.org/x/sync/singleflight"
)

// backups runs the controller's backups, and reports on the bucket. It is nil without tiered storage.
type backups struct {
	controller *backup.Controller
	uploads    *tier.Manager
	url        string
	opened     time.Time

	ctx    context.Context // ends with the broker
	cancel context.CancelFunc
	claims singleflight.Group
	using  sync.RWMutex // read-locked by whatever uses the metadata in the background
}

// openBackups must follow openTiering.
func (b *Broker) openBackups() {
	at, _, on := b.o.Config.Bucket()
	if !on {
		return
	}
	x := &backups{uploads: b.tiering.manager, url: at.String(), opened: time.Now(), controller: &backup.Controller{
		Store: backup.Retrying(b.tiering.bucket), Metadata: b.topics.Store(), Settings: b.topics.Live().View,
		Clock: b.engine.Clock(), Logger: b.o.Logger,
		Parallel: 8, Repair: b.repairObjects, Grace: backup.ClaimGrace, AbsentIntervals: 10,
	}}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	if b.topics.Store().Image().Tiers.Backup.Detached {
		b.o.Logger.Warn(detachedMessage, "bucket", x.url)
	}
	x.using.RLock()
	go func() {
		defer x.using.RUnlock()
		x.controller.Run(x.ctx)
	}()
	b.backups = x
	b.health.backups.Store(x)
}

func (x *backups) close() {
	if x != nil {
		x.cancel()
		x.using.Lock()
		defer x.using.Unlock()
	}
}

const detachedMessage = "the cluster is detached from its bucket, because another cluster owns it, its backups are gone, or " +
	"this is a read-only restore: nothing is uploaded or backed up; see `streambus bucket claim --help`"

// api returns the api.Bucket, or nil.
func (x *backups) api() api.Bucket {
	if x == nil {
		return nil
	}
	return x
}

// state returns this broker's view. Without a backup, its age counts from this broker's start, so that alerts fire.
func (x *backups) state() status.Broker {
	c := x.controller
	image, settings, health := c.Metadata.Image(), c.Settings().Remote(), c.Health()
	s := status.Broker{
		URL: x.url, State: status.Owner, BackupMs: image.Tiers.Backup.Time, BackupAgeMs: time.Since(x.opened).Milliseconds(),
		BackupIntervalMs: settings.BackupInterval.Milliseconds(), UploadIntervalMs: settings.UploadInterval.Milliseconds(),
		MissingObjects: health.Defects, Failures: health.Failures,
	}
	if s.BackupMs != 0 {
		s.BackupAgeMs = max(c.Clock.Stamp().UnixMilli()-s.BackupMs, 0)
	}
	if !image.Tiered() {
		s.State = status.Enabling
	} else if image.Tiers.Backup.Detached {
		s.State = status.Detached
	}
	return s
}

// Status implements api.Bucket.
func (x *backups) Status() (status.Broker, map[string]status.Topic) {
	topics := map[string]status.Topic{}
	for name, t := range x.uploads.Stats().Topics {
		topics[name] = status.Topic{RemoteBytes: t.RemoteBytes, LagBytes: t.LagBytes, LagMs: t.Lag.Milliseconds(), Hold: t.Hold,
			UntieredBytes: t.UntieredBytes}
	}
	return x.state(), topics
}

// claimWait is how long one request waits for a claim.
const claimWait = 3 * time.Second

// Claim implements api.Bucket. Checking a large bucket outlasts a request, so it runs in the background.
func (x *backups) Claim(ctx context.Context, force bool) error {
	result := x.claims.DoChan(strconv.FormatBool(force), func() (any, error) {
		x.using.RLock()
		defer x.using.RUnlock()
		if x.ctx.Err() != nil {
			return nil, meta.ErrNotController
		}
		return nil, x.controller.Claim(x.ctx, force)
	})
	select {
	case r := <-result:
		if r.Err != nil && !errors.Is(r.Err, meta.ErrNotController) {
			return fmt.Errorf("%w: %v", api.ErrClaim, r.Err)
		}
		return r.Err
	case <-time.After(claimWait):
	case <-ctx.Done():
	}
	return api.ErrClaiming
}

func (x *backups) metrics() *metrics.Backups {
	if x == nil {
		return nil
	}
	s := x.state()
	return &metrics.Backups{Age: time.Duration(s.BackupAgeMs) * time.Millisecond, Detached: s.State == status.Detached,
		MissingObjects: s.MissingObjects, Failing: len(s.Failures), CheckFailed: x.uploads.CheckFailure() != nil}
}

// problems reports a bucket that has not passed this broker's check.
func (x *backups) problems() []problem.Problem {
	if x == nil {
		return nil
	}
	if err := x.uploads.CheckFailure(); err != nil {
		return []problem.Problem{{Code: "bucket_check_failed",
			Message: fmt.Sprintf("the bucket has not passed its check since the broker started: %v; check remote.storage.url and the credentials", err)}}
	}
	return nil
}

// degradations lists the problems with the bucket, which all leave the broker ready.
func (x *backups) degradations() (all []httpd.Reason) {
	if x == nil {
		return nil
	}
	s := x.state()
	if s.State == status.Detached {
		all = append(all, httpd.Reason{Code: "bucket_detached", Message: detachedMessage})
	}
	if s.MissingObjects > 0 {
		all = append(all, httpd.Reason{Code: "bucket_objects_missing",
			Message: fmt.Sprintf("%d objects in the bucket are missing or corrupt; `streambus bucket verify` lists them", s.MissingObjects)})
	}
	for _, f := range s.Failures {
		all = append(all, httpd.Reason{Code: "bucket_failing", Message: f})
	}
	return all
}
