// Package backups runs a broker's backups in the background, and reports on its bucket to operators.
package backups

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
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"golang.org/x/sync/singleflight"
)

// Service runs the controller's backups, and reports on the bucket. It is nil without tiered storage.
type Service struct {
	controller *backup.Controller
	uploads    *tier.Manager
	url        string
	opened     time.Time

	ctx    context.Context // ends with the broker
	cancel context.CancelFunc
	claims singleflight.Group
	using  sync.RWMutex // read-locked by whatever uses the metadata in the background
}

// Start returns a Service, which the caller must Close. url names the bucket.
func Start(controller *backup.Controller, uploads *tier.Manager, url string) *Service {
	x := &Service{controller: controller, uploads: uploads, url: url, opened: time.Now()}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	if controller.Metadata.Image().Tiers.Backup.Detached {
		controller.Logger.Warn(detachedMessage, "bucket", url)
	}
	x.using.RLock()
	go func() {
		defer x.using.RUnlock()
		controller.Run(x.ctx)
	}()
	return x
}

// Close waits for the background work.
func (x *Service) Close() {
	if x != nil {
		x.cancel()
		x.using.Lock()
		defer x.using.Unlock()
	}
}

const detachedMessage = "the cluster is detached from its bucket, because another cluster owns it, its backups are gone, or " +
	"this is a read-only restore: nothing is uploaded or backed up; see `streambus bucket claim --help`"

// state returns this broker's view. Without a backup, its age counts from this broker's start, so that alerts fire.
func (x *Service) state() status.Broker {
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
func (x *Service) Status() (status.Broker, map[string]status.Topic) {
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
func (x *Service) Claim(ctx context.Context, force bool) error {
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

// Metrics returns nil without tiered storage.
func (x *Service) Metrics() *metrics.Backups {
	if x == nil {
		return nil
	}
	s := x.state()
	return &metrics.Backups{Age: time.Duration(s.BackupAgeMs) * time.Millisecond, Detached: s.State == status.Detached,
		MissingObjects: s.MissingObjects, Failing: len(s.Failures), CheckFailed: x.uploads.CheckFailure() != nil}
}

// Problems implements problem.Reporter.
func (x *Service) Problems() (all []problem.Problem) {
	if err := x.uploads.CheckFailure(); err != nil {
		all = append(all, problem.Problem{Code: problem.BucketCheckFailed,
			Message: fmt.Sprintf("the bucket has not passed its check since the broker started: %v; check remote.storage.url and the credentials", err)})
	}
	s := x.state()
	if s.State == status.Detached {
		all = append(all, problem.Problem{Code: problem.BucketDetached, Message: detachedMessage})
	}
	if s.MissingObjects > 0 {
		all = append(all, problem.Problem{Code: problem.BucketObjectsMissing,
			Message: fmt.Sprintf("%d objects in the bucket are missing or corrupt; `streambus bucket verify` lists them", s.MissingObjects)})
	}
	for _, f := range s.Failures {
		all = append(all, problem.Problem{Code: problem.BucketFailing, Message: f})
	}
	return all
}
