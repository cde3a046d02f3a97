package broker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/dispatch"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	txnremote "github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine/disk"
)

// coordination holds the group and transaction coordinators: one for each partition of the internal topics that this
// broker leads.
type coordination struct {
	tier    *tier.Reader // nil without tiered storage
	config  *config.Config
	logger  *slog.Logger
	topics  *topics.Manager
	clock   clock.Clock
	budgets memory.States
	fs      disk.FS

	restored atomic.Bool // while a standalone broker opens a copy of its data directory

	leaders dispatch.Locator
	peers   *transport.Pool // nil on a standalone broker
	waits   peerWaits

	clockLead func() time.Duration // share.Options.ClockLead

	groups      *coordinators.Directory[*group.Coordinator]
	txns        *coordinators.Directory[*txn.Coordinator]
	markers     *markers           // writes to the partitions that this broker leads
	allMarkers  *txnremote.Markers // routes to any leader
	levels      map[string]int16   // api.Options.Levels
	shareServer remote.Server
	shareState  *remote.Store                 // how share partitions reach their groups' coordinators
	shares      *share.Manager                // the share partitions that this broker leads
	probed      atomic.Pointer[share.Manager] // shares, for other brokers' calls, which may come before it is set
}

// peerWaits bound how long the coordinators wait for other brokers. A standalone broker has the zero value: it waits for
// its disk without a limit.
type peerWaits struct {
	commit  time.Duration // group.Limits.CommitTimeout
	verify  time.Duration // txnremote.Coordinators.Timeout
	markers time.Duration // txn.Limits.AdmitWait
	lease   time.Duration // share.Options.Lease
}

// open opens the transaction coordinators last, because they immediately write markers to topics and groups. m is nil on
// a standalone broker.
func (c *coordination) open(ctx context.Context, m *membership) error {
	c.leaders = dispatch.Locator{Store: c.topics.Store(), Node: int32(c.config.Int("node.id")), Standalone: m == nil}
	if m != nil {
		c.peers, c.clockLead = &m.calls, m.cluster.Lifecycle.ClockLead
		c.waits = peerWaits{commit: group.DefaultCommitTimeout, verify: txnremote.RequestTimeout, markers: markerWait,
			lease: share.Lease}
		defer m.shares.Store(&c.shareServer)
	} else { // a higher transaction.version takes effect at the next start
		c.levels = map[string]int16{txnVersion: c.topics.Store().Image().Level(txnVersion)}
		c.restored.Store(isRestored(c.fs, c.config.DataDir()))
	}
	err := c.openGroups(ctx)
	if c.openShareState(); err != nil {
		return err
	}
	if err = c.openTransactions(ctx); err == nil && m == nil {
		c.settleIdentity(ctx)
	}
	return err
}

// drain precedes the closing of the clients' connections.
func (c *coordination) drain() {
	if c.shares != nil {
		c.shares.Drain()
	}
}

// close fails the requests that wait for a coordinator, and returns when no marker is being written.
func (c *coordination) close() {
	if c.shares != nil {
		c.shares.Close()
	}
	if c.shareState != nil {
		c.shareState.Close()
	}
	if c.groups != nil {
		c.groups.Close()
	}
	if c.txns != nil {
		c.txns.Close()
		c.allMarkers.Close() // the next coordinator resends pending markers
		c.markers.workers.Wait()
	}
}

// newDirectory returns the directory of an internal topic's coordinators. It starts none until followLeadership.
func newDirectory[C coordinators.Coordinator](c *coordination, topic string, o coordinators.Options[C]) *coordinators.Directory[C] {
	o.Logger, o.IsCoordinator, o.LedPartitions = c.logger, c.leaders.IsCoordinator(topic), c.leaders.LedPartitions(topic)
	if c.leaders.Standalone { // its clients need not ask which broker is the coordinator
		o.CreateTopic = func(ctx context.Context) error {
			_, err := c.topics.EnsureInternal(ctx, topic)
			return err
		}
	}
	return coordinators.New(o)
}

// followLeadership starts and stops coordinators as this broker gains and loses the partitions of an internal topic. A
// cluster member loads them in the background. A standalone broker has no replica to fall back on, so it loads them
// before it serves clients, and does not start without them.
func followLeadership[C coordinators.Coordinator](ctx context.Context, c *coordination, topic string, d *coordinators.Directory[C]) error {
	var loadErr error
	_, err := c.topics.Watch(ctx, func(e topics.Event) {
		if e.Topic.Name != topic {
			return
		}
		if assign(d, e); e.Kind == topics.Created && c.leaders.Standalone {
			loadErr = cmp.Or(d.AwaitLoaded(), checkOnline(e.Topic))
		}
	})
	return cmp.Or(err, loadErr)
}

// checkOnline returns the error of a topic's first partition that is not open.
func checkOnline(t *topics.Topic) error {
	for i := range int32(t.Partitions) {
		if _, err := t.Partition(i); err != nil {
			return fmt.Errorf("%s-%d: %w", t.Name, i, err)
		}
	}
	return nil
}

// assign updates a coordinator directory after an event on its internal topic.
func assign[C coordinators.Coordinator](d *coordinators.Directory[C], e topics.Event) {
	first, end := int32(0), int32(e.Topic.Partitions)
	switch e.Kind {
	case topics.Deleted:
		d.SetPartitionCount(0)
	case topics.RoleChanged:
		first, end = e.Partition, e.Partition+1
	default:
		d.SetPartitionCount(e.Topic.Partitions)
	}
	for i := first; i < end; i++ {
		p, err := e.Topic.Partition(i)
		if err != nil || e.Kind == topics.Deleted { // the partition is on other brokers, or offline
			p = nil
		}
		d.Update(i, p)
	}
}
