package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transaction is an open transaction in one partition.
type transaction struct {
	route
	producer kmsg.DescribeProducersResponseTopicPartitionActiveProducer
}

// local reports whether the producer is this cluster's own.
func (x transaction) local() bool { return !batch.ProducerID(x.producer.ProducerID).Foreign() }

// orphans returns the open transactions of other clusters' producers in topics.
func (c *Cluster) orphans(ctx context.Context, topics []string) ([]transaction, error) {
	all, err := c.transactionsIn(ctx, topics)
	return slices.DeleteFunc(all, transaction.local), err
}

// transactionsIn returns the open transactions that have records in topics, in the order of their partitions.
func (c *Cluster) transactionsIn(ctx context.Context, topics []string) (all []transaction, err error) {
	now, err := c.metadata(ctx)
	if err != nil {
		return nil, err
	}
	var routes []route
	for _, name := range topics {
		for _, l := range cmp.Or(now.topics[name], &side{}).logs {
			if err = cmp.Or(err, l.err); l.err == nil {
				routes = append(routes, l.route)
			}
		}
	}
	var mu sync.Mutex
	perLeader(routes, readBatch, func(leader int32, routes []route) {
		found, failure := c.transactionsOn(ctx, leader, routes)
		mu.Lock()
		defer mu.Unlock()
		all, err = append(all, found...), cmp.Or(err, failure)
	})
	slices.SortFunc(all, func(a, b transaction) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
	})
	return all, err
}

func (c *Cluster) transactionsOn(ctx context.Context, leader int32, routes []route) (all []transaction, err error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	for name, routes := range byTopic(routes) {
		t := kmsg.DescribeProducersRequestTopic{Topic: name}
		for _, r := range routes {
			t.Partitions = append(t.Partitions, r.index)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.broker(leader))
	if err != nil {
		return nil, c.wrap(err, "look for open transactions", "")
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, c.wrap(kafka.Error(p.ErrorCode, p.ErrorMessage), "look for open transactions in "+t.Topic, "READ on topic "+t.Topic))
			for _, x := range p.ActiveProducers {
				if x.CurrentTxnStartOffset >= 0 {
					all = append(all, transaction{route{partitionID: partitionID{t.Topic, p.Partition}, leader: leader}, x})
				}
			}
		}
	}
	return all, err
}

var (
	errMarkersPending      = errors.New("a committed transaction lacks a marker")
	errNoTransactionStates = errors.New("the source does not report the state of a transaction without a marker")
)

const transactionsTopic, committing = "__transaction_state", "PrepareCommit"

// nothingCommitting reports whether every transaction coordinator is known to have written all its commit markers.
func (c *Cluster) nothingCommitting(ctx context.Context) bool {
	m, err := c.metadata(ctx, transactionsTopic)
	t := cmp.Or(m.topics[transactionsTopic], &side{})
	if err != nil || denied(t.err) || slices.ContainsFunc(t.logs, func(l partitionLog) bool { return l.err != nil }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listed, err := kadm.NewClient(c.Client).ListTransactions(ctx, nil, []string{committing})
	return err == nil && len(listed) == 0
}

// awaitMarkers waits for the transactions that the cluster is committing and that matter, and returns those that do not
// complete. For Kafka before 3.0, it returns errNoTransactionStates.
func (c *Cluster) awaitMarkers(ctx context.Context, matters func(kadm.DescribedTransaction) bool) (stuck kadm.DescribedTransactions, _ error) {
	const what, needs = "look for committed transactions", "DESCRIBE on the transactional IDs"
	ctx, cancel := context.WithTimeout(ctx, 3*c.Timeout)
	defer cancel()
	adm := kadm.NewClient(c.Client)
	if err := c.checkCoordinators(ctx, transactionsTopic, adm.FindTxnCoordinators); err != nil {
		return nil, err
	}
	listed, err := adm.ListTransactions(ctx, nil, []string{committing})
	if client.Unsupported(err) {
		return nil, errNoTransactionStates
	} else if err != nil || len(listed) == 0 {
		return nil, c.wrap(err, what, needs)
	}
	ids := listed.TransactionalIDs()
	err = retry(ctx, c.Timeout, func() error {
		now, err := adm.DescribeTransactions(ctx, ids...)
		for _, txn := range now {
			err = cmp.Or(err, txn.Err)
		}
		if err != nil {
			return err
		}
		maps.DeleteFunc(now, func(id string, txn kadm.DescribedTransaction) bool {
			// A running producer may already be committing its next transaction.
			next := stuck != nil && stuck[id].StartTimestamp != txn.StartTimestamp
			return next || txn.State != committing || !matters(txn)
		})
		stuck, ids = now, now.TransactionalIDs()
		if len(stuck) > 0 {
			return errMarkersPending
		}
		return nil
	})
	if errors.Is(err, errMarkersPending) {
		return stuck, nil
	}
	return nil, c.wrap(err, what, needs)
}

// endOrphans returns once topics that are cut over have no orphans, for which read_committed consumers would wait
// forever. Their leaders abort them.
func (c *Cluster) endOrphans(ctx context.Context, topics []string) error {
	err := retry(ctx, c.Timeout, func() error {
		open, err := c.orphans(ctx, topics)
		if len(open) == 0 {
			return err
		}
		return fmt.Errorf("%s: the leader of %s has not aborted an open transaction yet", c.Name, open[0].partitionID)
	})
	if err != nil {
		return fmt.Errorf("%w; run the cutover again to finish it", err)
	}
	return nil
}
