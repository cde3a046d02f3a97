package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/internal/sleep"
)

// enableWarning is how long enabling may fail before the reason is logged. Brokers that start together need a moment.
const enableWarning = 5 * time.Second

// enable checks the store, and then, whenever this broker is the controller, raises the feature level once all brokers
// have passed that check. Then it returns, so a downgrade lasts until the next start.
func (m *Manager) enable(ctx context.Context) {
	for failures := 1; !m.image().Tiers.Backup.Detached; failures++ {
		err := m.checkStore(ctx)
		if err == nil {
			if failures > 1 {
				m.logger.Info("the bucket passed its check")
			}
			break
		}
		m.checkErr.Store(&err)
		if failures == 1 && ctx.Err() == nil {
			m.logger.Warn("the bucket failed its check; retrying. Check remote.storage.url and the credentials", "err", err)
		}
		if sleep.For(ctx, m.backoff(failures)) != nil {
			return
		}
	}
	m.checkErr.Store(nil)
	var logged string
	for since, failures := time.Now(), 0; !m.image().Tiered(); failures++ {
		if store := m.o.Topics.Store(); store.IsController() {
			err := m.checkBrokers(ctx)
			if err == nil {
				err = store.Decide(ctx, meta.EnableRemoteStorage)
			}
			if err == nil {
				m.logger.Info("enabled tiered storage", "feature", meta.RemoteStorage)
				return
			}
			if err.Error() != logged && time.Since(since) > enableWarning && ctx.Err() == nil {
				logged = err.Error()
				m.logger.Warn("tiered storage is not enabled yet, so nothing is uploaded or backed up", "reason", err)
			}
		}
		if sleep.For(ctx, m.backoff(min(failures, 6))) != nil {
			return
		}
	}
}

// CheckFailure returns why the bucket failed the check that follows a start, until it passes.
func (m *Manager) CheckFailure() error {
	if err := m.checkErr.Load(); err != nil {
		return *err
	}
	return nil
}

// awaitOwnership allows uploads once the bucket names this cluster, which the first backup causes. So a broker uploads
// nothing to another cluster's bucket, or to a directory that the other brokers do not see.
func (m *Manager) awaitOwnership(ctx context.Context) {
	if m.o.Topics.Store().Until(ctx, (*meta.Image).Tiered) != nil {
		return
	}
	for since, failures, logged := time.Now(), 0, false; ; failures++ {
		err := m.checkOwner(ctx)
		if err == nil {
			m.owner.Store(true)
			return
		}
		if !logged && time.Since(since) > enableWarning && ctx.Err() == nil {
			logged = true
			m.logger.Warn("this broker uploads nothing until it finds the cluster's ID in the bucket; check remote.storage.url", "err", err)
		}
		if sleep.For(ctx, m.backoff(min(failures, 6))) != nil {
			return
		}
	}
}

func (m *Manager) checkOwner(ctx context.Context) error {
	b, err := bucket.ReadAll(ctx, m.store, format.ClusterName, 1<<10)
	m.outage.note(err, time.Now())
	if err != nil {
		return err
	}
	found, err := format.DecodeCluster(b)
	if err == nil && found.ID != m.image().ClusterID.String() {
		return fmt.Errorf("%s names cluster %s", format.ClusterName, found.ID)
	}
	return err
}

// checkMount precedes and follows the uploads to a directory. Without its file system they would succeed on the local disk,
// where no other broker sees them and the next mount hides them.
func (m *Manager) checkMount(ctx context.Context) error {
	if !m.o.Directory {
		return nil
	}
	if err := m.checkOwner(ctx); err != nil {
		return fmt.Errorf("check that the bucket's directory is mounted: %w", err)
	}
	return nil
}

// commitChecked delays a manifest with new records until their schemas are uploaded. It rejects one whose objects may have
// gone astray, so that they are uploaded again.
func (m *Manager) commitChecked(ctx context.Context, c decisions.PointerCommit) error {
	if c.Op != decisions.AdvanceStart {
		if at, _ := m.image().Tiers.Pointer(c.Topic, c.Partition); c.Pointer.End > at.End || c.Op == decisions.Replace {
			if err := m.awaitSchemas(ctx, c.Topic, m.schemasPatience()); err != nil {
				return err
			}
		}
		if err := m.checkMount(ctx); err != nil {
			return fmt.Errorf("%w: %v", decisions.ErrPointer, err)
		}
	}
	return m.commits.commit(ctx, c)
}

// brokerObject is what a broker's store check leaves. It names the incarnation, so one from an earlier run proves
// nothing.
func brokerObject(i *meta.Image, node int32) []byte {
	var incarnation meta.UUID
	if b := i.Registered[node]; b != nil {
		incarnation = b.Incarnation
	}
	return fmt.Appendf(nil, `{"cluster":%q,"node":%d,"incarnation":%q}`+"\n", i.ClusterID, node, incarnation)
}

func (m *Manager) checkStore(ctx context.Context) error {
	warning, err := bucket.Check(ctx, m.store, format.BrokerName(m.o.Node), brokerObject(m.image(), m.o.Node))
	if warning != "" && err == nil {
		m.logger.Warn("the bucket passed its check with a flaw", "flaw", warning)
	}
	return err
}

// checkBrokers returns nil if the store check of every registered broker is visible here. That also detects a directory
// that the brokers do not share.
func (m *Manager) checkBrokers(ctx context.Context) error {
	image := m.image()
	if _, err := meta.EnableRemoteStorage(image); err != nil {
		return err
	}
	var missing []int32
	for node := range image.Registered {
		got, err := bucket.ReadAll(ctx, m.store, format.BrokerName(node), 1<<10)
		if err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		if !bytes.Equal(got, brokerObject(image, node)) {
			missing = append(missing, node)
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		return fmt.Errorf("brokers %v have not written to this bucket; give all brokers the same remote.storage.url", missing)
	}
	return nil
}
