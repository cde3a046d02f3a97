package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/dispatch"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/share"
	"github.com/streambus/streambus/broker/internal/share/remote"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/txn"
)

// coordination holds the group and transaction coordinators. A standalone broker has one of each; a cluster member has
// one for each partition of the internal topics that it leads.
type coordination struct {
	tier       *tier.Reader // nil without tiered storage
	config     *config.Config
	logger     *slog.Logger
	topics     *topics.Manager
	membership *membership      // nil on a standalone broker
	now        func() time.Time // the wall clock
	steady     func() time.Time // engine.Engine.SteadyTime
	budgets    memory.States

	groups     *coordinators.Directory[*group.Coordinator]
	txns       *coordinators.Directory[*txn.Coordinator]
	markers    *markers
	shareState *remote.Store                 // how share partitions reach their groups' coordinators
	shares     *share.Manager                // the share partitions that this broker leads
	probed     atomic.Pointer[share.Manager] // shares, for other brokers' calls, which may come before it is set
}

// open opens the transaction coordinators last, because they immediately write markers to topics and groups.
func (c *coordination) open(ctx context.Context) error {
	openGroups, openTransactions := c.openGroups, c.openTransactions
	if c.membership != nil {
		openGroups, openTransactions = c.openClusterGroups, c.openClusterTransactions
	}
	if err := openGroups(ctx); err != nil {
		return err
	}
	c.openShareState()
	c.markers = &markers{topics: c.topics.Catalog, groups: c.groups, clustered: c.membership != nil, now: c.now}
	return openTransactions(ctx)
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
		c.markers.workers.Wait()
	}
}

func (c *coordination) leaders() dispatch.Locator {
	return dispatch.Locator{Store: c.topics.Store(), Node: int32(c.config.Int("node.id"))}
}

// assign updates a coordinator directory after an event on its internal topic.
func assign[C coordinators.Coordinator](d *coordinators.Directory[C], topic string, e topics.Event) {
	if e.Topic.Name != topic {
		return
	}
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

// logsOf returns a function that gives an internal topic's partitions as logs of type L. That function returns none if
// the topic does not exist and create is false.
func logsOf[L any](k *topics.Manager, name string) func(ctx context.Context, create bool) ([]L, error) {
	return func(ctx context.Context, create bool) (logs []L, err error) {
		t := k.Topic(name)
		if t == nil && create {
			if t, err = k.EnsureInternal(ctx, name); err != nil {
				return nil, err
			}
		}
		if t == nil {
			return nil, nil
		}
		for i := range int32(t.Partitions) {
			p, err := t.Partition(i)
			if err != nil {
				return nil, fmt.Errorf("%s-%d: %w", name, i, err)
			}
			logs = append(logs, any(p).(L))
		}
		return logs, nil
	}
}
