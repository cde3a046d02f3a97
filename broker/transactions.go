package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/dispatch"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/broker/internal/txn/remote"
)

// openTransactions loads a standalone broker's transaction coordinator from __transaction_state.
func (c *coordination) openTransactions(ctx context.Context) error {
	all, err := txn.Open(ctx, c.txnOptions(logsOf[txn.Log](c.topics, topics.TransactionsTopic), c.markers))
	if err != nil {
		return err
	}
	c.txns = coordinators.Standalone(all)
	return nil
}

// markerWait is how long a transaction's first records wait for the previous transaction's markers to reach other
// brokers. Waiting beats a retriable error: Java retries at once, but franz-go first refreshes its metadata, which may
// take 5 s.
const markerWait = 3 * time.Second

// openClusterTransactions runs a coordinator for each partition of __transaction_state that this broker leads.
func (c *coordination) openClusterTransactions(ctx context.Context) error {
	o, leaders := c.membership, c.leaders()
	o.markers = remote.NewMarkers(&o.calls, func(p txn.TopicPartition) dispatch.Location {
		return leaders.Leader(p.Topic, p.Partition)
	}, c.markers)
	c.txns = coordinators.New(coordinators.Options[*txn.Coordinator]{Logger: c.logger,
		IsCoordinator: leaders.IsCoordinator(topics.TransactionsTopic), LedPartitions: leaders.LedPartitions(topics.TransactionsTopic),
		Open: func(ctx context.Context, log partition.Leadership) (*txn.Coordinator, error) {
			t := c.txnOptions(func(context.Context, bool) ([]txn.Log, error) { return []txn.Log{log}, nil }, o.markers)
			t.AdmitWait = markerWait
			t.FeatureLevel = c.txnVersion // dynamic, because all brokers advertise a new level at once
			return txn.Open(ctx, t)
		}})
	_, err := c.topics.Watch(ctx, func(e topics.Event) { assign(c.txns, topics.TransactionsTopic, e) })
	return err
}

func (c *coordination) txnOptions(logs txn.Logs, sink txn.Sink) txn.Options {
	s := c.config
	return txn.Options{
		Limits: txn.Limits{
			MaxTimeout: millis(s, "transaction.max.timeout.ms"), Expiration: millis(s, "transactional.id.expiration.ms"),
			AbortInterval:  millis(s, "transaction.abort.timed.out.transaction.cleanup.interval.ms"),
			ExpireInterval: millis(s, "transaction.remove.expired.transaction.cleanup.interval.ms"),
			Version:        c.txnVersion(), Now: c.now, Steady: c.steady, Budget: c.budgets.Transactions,
		},
		Logs: logs, Sink: sink, IDs: c.topics.Store(), OffsetsPartition: c.offsetsOf, Logger: c.logger,
		IDBudget: c.budgets.TransactionalIDs,
	}
}

func (c *coordination) txnVersion() int16 {
	return c.topics.Store().Image().Level("transaction.version")
}

// levels returns api.Options.Levels. A standalone broker's coordinator keeps the transaction.version that it started
// with.
func (c *coordination) levels() map[string]int16 {
	if c.membership != nil {
		return nil
	}
	return map[string]int16{"transaction.version": c.txnVersion()}
}

// remoteCoordinators returns the client for other brokers' transaction coordinators, or nil on a standalone broker.
func (c *coordination) remoteCoordinators() *remote.Coordinators {
	if c.membership == nil {
		return nil
	}
	leaders := c.leaders()
	return &remote.Coordinators{Pool: &c.membership.calls, Local: c.txns,
		Locate: func(id string) dispatch.Location { return leaders.Coordinator(topics.TransactionsTopic, id) }}
}

// offsetsOf returns a group's partition of __consumer_offsets, creating the topic if necessary.
func (c *coordination) offsetsOf(ctx context.Context, id string) (at txn.TopicPartition, err error) {
	t := c.topics.Topic(topics.OffsetsTopic)
	if t == nil {
		if t, err = c.topics.EnsureInternal(ctx, topics.OffsetsTopic); err != nil {
			return at, err
		}
	}
	return txn.TopicPartition{Topic: topics.OffsetsTopic, Partition: int32(partition.ForKey(id, t.Partitions))}, nil
}
