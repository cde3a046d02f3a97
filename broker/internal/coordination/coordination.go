// Package coordination runs a broker's coordinators, and connects them with its partitions and with other brokers.
package coordination

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	txnremote "github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine/disk"
)

// Options configure Coordinators.
type Options struct {
	Config *config.Config
	Logger *slog.Logger
	Topics *topics.Manager
	Clock  clock.Clock
	Budget *memory.State
	FS     disk.FS
	Tier   *tier.Reader // nil without tiered storage

	// UnrecordedLoss is set if a standalone broker could not write the meta.Loss of this start. It selects the topics.
	UnrecordedLoss func(*meta.Topic) bool

	// These are nil on a standalone broker.
	Peers     *transport.Pool
	ClockLead func() time.Duration // share.Options.ClockLead
}

// Coordinators holds the group and transaction coordinators: one for each partition of the internal topics that this
// broker leads.
type Coordinators struct {
	Options
	Groups      *coordinators.Directory[*group.Coordinator]
	Txns        *coordinators.Directory[*txn.Coordinator]
	Markers     *markers         // writes to the partitions that this broker leads
	Levels      map[string]int16 // api.Options.Levels
	ShareServer remote.Server
	Shares      *share.Manager // the share partitions that this broker leads; see OpenShares

	leaders     dispatch.Locator
	epochEnds   *epochEnds
	unverified  *verifyQueue
	waits       peerWaits
	restored    atomic.Bool        // while a standalone broker opens a copy of its data directory
	allMarkers  *txnremote.Markers // routes to any leader
	shareState  *remote.Store      // how share partitions reach their groups' coordinators
	deadLetters deadLetterMonitor
}

// peerWaits bound how long the coordinators wait for other brokers. A standalone broker has the zero value: it waits for
// its disk without a limit.
type peerWaits struct {
	commit  time.Duration // group.Limits.CommitTimeout
	verify  time.Duration // txnremote.Coordinators.Timeout
	markers time.Duration // txn.Limits.AdmitWait
	lease   time.Duration // share.Options.Lease
}

// Open starts the coordinators, those of transactions last, because they immediately write markers to topics and groups. The
// caller must call Close, even after an error.
func (c *Coordinators) Open(ctx context.Context) error {
	standalone := c.Peers == nil
	c.leaders = dispatch.Locator{Store: c.Topics.Store(), Node: int32(c.Config.Int("node.id")), Standalone: standalone}
	if !standalone {
		c.waits = peerWaits{commit: group.DefaultCommitTimeout, verify: txnremote.RequestTimeout, markers: markerWait,
			lease: share.Lease}
	} else { // a higher transaction.version takes effect at the next start
		c.Levels = map[string]int16{txnVersion: c.Topics.Store().Image().Level(txnVersion)}
		c.restored.Store(IsRestored(c.FS, c.Config.DataDir()))
	}
	err := c.openGroups(ctx)
	c.openShareState()
	if err != nil {
		return err
	}
	if err = c.openTransactions(ctx); err == nil && standalone {
		c.finishRestore(ctx)
	}
	return err
}

// Start schedules the background work, after OpenShares.
func (c *Coordinators) Start(tasks *periodic.Tasks) {
	c.deadLetters.Coordinators = c
	tasks.EveryWithContext(deadLettersInterval, c.deadLetters.round)
	tasks.Run((&foreignTransactions{topics: c.Topics, clock: c.Clock, log: c.Logger}).run)
	tasks.Run(c.verifyOffsets)
	tasks.EveryWithContext(probeInterval, (&shareProber{Coordinators: c}).round)
}

// DeadLetterFaults returns the reason of topics.DeadLetterFault for each share group that has one. The map is immutable.
func (c *Coordinators) DeadLetterFaults() map[string]string { return c.deadLetters.faults() }

// Drain precedes the closing of the clients' connections.
func (c *Coordinators) Drain() {
	if c.Shares != nil {
		c.Shares.Drain()
	}
}

// Close fails the requests that wait for a coordinator, and returns when no marker is being written.
func (c *Coordinators) Close() {
	if c.Shares != nil {
		c.Shares.Close()
	}
	if c.shareState != nil {
		c.shareState.Close()
	}
	if c.Groups != nil {
		c.Groups.Close()
	}
	if c.Txns != nil {
		c.Txns.Close()
		c.allMarkers.Close() // the next coordinator resends pending markers
		c.Markers.workers.Wait()
	}
}

// newDirectory returns the directory of an internal topic's coordinators. It starts none until followLeadership.
func newDirectory[C coordinators.Coordinator](c *Coordinators, topic string, o coordinators.Options[C]) *coordinators.Directory[C] {
	o.Logger, o.IsCoordinator, o.LedPartitions = c.Logger, c.leaders.IsCoordinator(topic), c.leaders.LedPartitions(topic)
	if c.leaders.Standalone { // its clients need not ask which broker is the coordinator
		o.CreateTopic = func(ctx context.Context) error {
			_, err := c.Topics.EnsureInternal(ctx, topic)
			return err
		}
	}
	return coordinators.New(o)
}

// followLeadership starts and stops coordinators as this broker gains and loses the partitions of an internal topic. A
// cluster member loads them in the background. A standalone broker has no replica to fall back on, so it loads them
// before it serves clients, and does not start without them.
func followLeadership[C coordinators.Coordinator](ctx context.Context, c *Coordinators, topic string, d *coordinators.Directory[C]) error {
	var loadErr error
	_, err := c.Topics.Watch(ctx, func(e topics.Event) {
		if e.Topic.Name != topic {
			return
		}
		assign(d, e)
		if e.Kind == topics.Created && c.leaders.Standalone {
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
