package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/broker/internal/txn/remote"
)

// openTransactions opens the coordinator over what it finds in __transaction_state.
func (c *coordination) openTransactions(ctx context.Context) error {
	all, err := txn.Open(ctx, c.txnOptions(logsOf[txn.Log](c.topics, topics.TransactionsTopic), c.markers))
	if err != nil {
		return err
	}
	c.txns = coordinators.Standalone(all)
	return nil
}

// markersTake is how long the first records of a transaction wait for the markers of the last one, on their way to other brokers. A producer that is
// told to try again does so at once (Java), or after a look at the metadata, which may take 5 s (franz-go).
const markersTake = 3 * time.Second

// shareTransactions has a coordinator for each partition of __transaction_state that this broker leads.
func (c *coordination) shareTransactions(ctx context.Context) error {
	o, leaders := c.others, c.leaders()
	o.markers = remote.NewMarkers(&o.calls, leaders.of, c.markers)
	c.txns = coordinators.New(coordinators.Options[*txn.Coordinator]{Logger: c.logger, IsCoordinator: leaders.due(topics.TransactionsTopic), LedPartitions: leaders.led(topics.TransactionsTopic), Open: func(ctx context.Context, log partition.Leadership) (*txn.Coordinator, error) {
		t := c.txnOptions(func(context.Context, bool) ([]txn.Log, error) { return []txn.Log{log}, nil }, o.markers)
		t.AdmitWait = markersTake
		t.FeatureLevel = c.txnVersion // clients hear of it from all brokers at once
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
			Version:        c.txnVersion(), Now: c.now, Steady: c.steady,
		},
		Logs: logs, Sink: sink, IDs: c.topics.Store(), OffsetsPartition: c.offsetsOf, Logger: c.logger,
	}
}

func (c *coordination) txnVersion() int16 {
	return c.topics.Store().Image().Level("transaction.version")
}

// levels are api.Options.Levels: of a broker that is alone, the coordinator keeps the transaction.version that it has begun with.
func (c *coordination) levels() map[string]int16 {
	if c.others != nil {
		return nil
	}
	return map[string]int16{"transaction.version": c.txnVersion()}
}

// askers asks the coordinators of transactions; nil: all are here.
func (c *coordination) askers() *remote.Coordinators {
	if c.others == nil {
		return nil
	}
	leaders := c.leaders()
	return &remote.Coordinators{Calls: &c.others.calls, Here: c.txns, Where: func(id string) remote.Place { return leaders.coordinator(topics.TransactionsTopic, id) }}
}

// offsetsOf is where a group's offsets lie, which it makes if need be.
func (c *coordination) offsetsOf(ctx context.Context, id string) (at txn.TopicPartition, err error) {
	t := c.topics.Topic(topics.OffsetsTopic)
	if t == nil {
		if t, err = c.topics.EnsureInternal(ctx, topics.OffsetsTopic); err != nil {
			return at, err
		}
	}
	return txn.TopicPartition{Topic: topics.OffsetsTopic, Partition: int32(partition.ForKey(id, t.Partitions))}, nil
}
