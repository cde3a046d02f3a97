package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/dispatch"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

const txnVersion = "transaction.version"

// markerWait is how long a transaction's first records wait for the previous transaction's markers to reach other
// brokers. Waiting beats a retriable error: Java retries at once, but franz-go first refreshes its metadata, which may
// take 5 s.
const markerWait = 3 * time.Second

// openTransactions runs a coordinator for each partition of __transaction_state that this broker leads.
func (c *coordination) openTransactions(ctx context.Context) error {
	c.markers = &markers{topics: c.topics.Catalog, groups: c.groups, clock: c.clock}
	c.allMarkers = remote.NewMarkers(c.peers, func(p txn.TopicPartition) dispatch.Location {
		return c.leaders.Leader(p.Topic, p.Partition)
	}, c.markers)
	c.txns = newDirectory(c, topics.TransactionsTopic, coordinators.Options[*txn.Coordinator]{
		Open: func(_ context.Context, log partition.Leadership) (*txn.Coordinator, error) {
			return txn.Open(c.txnOptions(log))
		}})
	return followLeadership(ctx, c, topics.TransactionsTopic, c.txns)
}

func (c *coordination) txnOptions(log txn.Log) txn.Options {
	s := c.config
	return txn.Options{
		Limits: txn.Limits{
			MaxTimeout: millis(s, "transaction.max.timeout.ms"), Expiration: millis(s, "transactional.id.expiration.ms"),
			AbortInterval:  millis(s, "transaction.abort.timed.out.transaction.cleanup.interval.ms"),
			ExpireInterval: millis(s, "transaction.remove.expired.transaction.cleanup.interval.ms"),
			AdmitWait:      c.waits.markers,
			Version:        c.txnLevel(), Clock: c.clock, Budget: c.budgets.Transactions,
			Ambiguous: meta.Ambiguous,
		},
		Log: log, Sink: c.allMarkers, IDs: c.topics.Store(), OffsetsPartition: c.offsetsOf, Logger: c.logger,
		IDBudget: c.budgets.TransactionalIDs, FeatureLevel: c.txnLevel, Restored: c.restored.Load(),
	}
}

// txnLevel returns the transaction.version for the coordinators. In a cluster it is dynamic, because all brokers advertise
// a new level at once.
func (c *coordination) txnLevel() int16 {
	if level, fixed := c.levels[txnVersion]; fixed {
		return level
	}
	return c.topics.Store().Image().Level(txnVersion)
}

// anyTxnCoordinator returns the client for the transaction coordinators of all brokers.
func (c *coordination) anyTxnCoordinator() *remote.Coordinators {
	return &remote.Coordinators{Pool: c.peers, Local: c.txns, Timeout: c.waits.verify,
		Locate: func(id string) dispatch.Location { return c.leaders.Coordinator(topics.TransactionsTopic, id) }}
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
