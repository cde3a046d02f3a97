package coordination

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

const txnVersion = "transaction.version"

// markerWait is how long a transaction's first records wait for the previous transaction's markers to reach other
// brokers. Waiting beats a retriable error: Java retries at once, but franz-go first refreshes its metadata, which may
// take 5 s.
const markerWait = 3 * time.Second

// openTransactions runs a coordinator for each partition of __transaction_state that this broker leads.
func (c *Coordinators) openTransactions(ctx context.Context) error {
	c.Markers = &markers{topics: c.Topics.Catalog, groups: c.Groups, clock: c.Clock}
	c.allMarkers = remote.NewMarkers(c.Peers, func(p txn.TopicPartition) dispatch.Location {
		return c.leaders.Leader(p.Topic, p.Partition)
	}, c.Markers)
	c.Txns = newDirectory(c, topics.TransactionsTopic, coordinators.Options[*txn.Coordinator]{
		Open: func(_ context.Context, log partition.Leadership) (*txn.Coordinator, error) {
			return txn.Open(c.txnOptions(log))
		}})
	return followLeadership(ctx, c, topics.TransactionsTopic, c.Txns)
}

func (c *Coordinators) txnOptions(log txn.Log) txn.Options {
	s := c.Config
	return txn.Options{
		Limits: txn.Limits{
			MaxTimeout: config.Millis(s.Long("transaction.max.timeout.ms")), Expiration: config.Millis(s.Long("transactional.id.expiration.ms")),
			AbortInterval:  config.Millis(s.Long("transaction.abort.timed.out.transaction.cleanup.interval.ms")),
			ExpireInterval: config.Millis(s.Long("transaction.remove.expired.transaction.cleanup.interval.ms")),
			AdmitWait:      c.waits.markers,
			Version:        c.txnLevel(), Clock: c.Clock, Budget: c.Budget,
			Ambiguous: meta.Ambiguous,
		},
		Log: log, Sink: c.allMarkers, IDs: c.Topics.Store(), OffsetsPartition: c.OffsetsOf, Logger: c.Logger,
		FeatureLevel: c.txnLevel, Restored: c.restored.Load(),
	}
}

// txnLevel returns the transaction.version for the coordinators. In a cluster it is dynamic, because all brokers advertise
// a new level at once.
func (c *Coordinators) txnLevel() int16 {
	if level, fixed := c.Levels[txnVersion]; fixed {
		return level
	}
	return c.Topics.Store().Image().Level(txnVersion)
}

// AnyTxnCoordinator returns the client for the transaction coordinators of all brokers.
func (c *Coordinators) AnyTxnCoordinator() *remote.Coordinators {
	return &remote.Coordinators{Pool: c.Peers, Local: c.Txns, Timeout: c.waits.verify,
		Locate: func(id string) dispatch.Location { return c.leaders.Coordinator(topics.TransactionsTopic, id) }}
}

// OffsetsOf returns a group's partition of __consumer_offsets, creating the topic if necessary.
func (c *Coordinators) OffsetsOf(ctx context.Context, id string) (at txn.TopicPartition, err error) {
	t := c.Topics.Topic(topics.OffsetsTopic)
	if t == nil {
		if t, err = c.Topics.EnsureInternal(ctx, topics.OffsetsTopic); err != nil {
			return at, err
		}
	}
	return txn.TopicPartition{Topic: topics.OffsetsTopic, Partition: int32(partition.ForKey(id, t.Partitions))}, nil
}
