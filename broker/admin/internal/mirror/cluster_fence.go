package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/text"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// fencePlans returns the plans that make topics refuse producers.
func fencePlans(topics []string) map[string]settingsPlan {
	plans := map[string]settingsPlan{}
	for _, name := range topics {
		plans[name] = mirrorPlan(true)
	}
	return plans
}

// fence returns once topics refuse producers.
func (c *Cluster) fence(ctx context.Context, topics []string) error {
	if err := joined(c.alterState(ctx, fencePlans(topics), false)); err != nil {
		return err
	}
	return retry(ctx, c.Timeout, func() error { return c.checkFenced(ctx, topics) })
}

// checkFenced returns nil once the leader of every partition treats the topics as mirror topics, and has committed all that
// it accepted before. A mirror's write without batches succeeds exactly then, except below min ISR.
func (c *Cluster) checkFenced(ctx context.Context, topics []string) error {
	m, err := c.metadata(ctx)
	if err != nil {
		return err
	}
	var probes []payload
	for _, name := range topics {
		for _, l := range cmp.Or(m.topics[name], &side{}).logs {
			if l.err != nil {
				return l.err
			}
			probes = append(probes, payload{l.route, []byte{}})
		}
	}
	var degraded []*partitionLog
	for id, p := range c.produce(ctx, probes, true) {
		if errors.Is(p.err, kerr.PolicyViolation) {
			return fmt.Errorf("%s: the leader of %s still accepts producers", c.Name, id)
		} else if errors.Is(p.err, kerr.NotEnoughReplicas) {
			degraded = append(degraded, &m.topics[id.topic].logs[id.index])
		} else if p.err != nil {
			return p.err
		}
	}
	// A leader checks the fence before its ISR, so these are fenced. Their offsets tell whether all is committed.
	c.listOffsets(ctx, degraded)
	failures := c.listLogEnds(ctx, degraded)
	for _, l := range degraded {
		if err := failures[l.partitionID]; err != nil || l.logEnd > l.end {
			return cmp.Or(err, fmt.Errorf("%s: %s is below min ISR, and %w", c.Name, l.partitionID, errUncommitted))
		}
	}
	return nil
}

// openTransactions names the cluster's own transactions that will yet write a marker to one of the topics. Coordinators know
// those without records, and leaders those whose transactional IDs the principal may not describe.
func (c *Cluster) openTransactions(ctx context.Context, topics []string) (open []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	const what = "look for open transactions"
	if hidden, err := c.hiddenTransactionalIDs(ctx); err != nil && !denied(err) { // checkTargetACLs reports a refusal
		return nil, err
	} else if len(hidden) > 0 {
		return nil, c.wrap(kerr.TransactionalIDAuthorizationFailed, what, "DESCRIBE on transactional ID "+text.Abridge(hidden, 5, ", "))
	}
	adm, known := kadm.NewClient(c.Client), map[int64]bool{}
	listed, err := adm.ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	var described kadm.DescribedTransactions
	if err == nil && len(listed) > 0 {
		described, err = adm.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	}
	for _, txn := range described.Sorted() {
		err = cmp.Or(err, txn.Err)
		if slices.ContainsFunc(topics, func(name string) bool { return len(txn.Topics[name]) > 0 }) {
			open, known[txn.ProducerID] = append(open, txn.TxnID), true
		}
	}
	if err != nil {
		return nil, c.wrap(err, what, "DESCRIBE on the transactional IDs")
	}
	written, err := c.transactionsIn(ctx, topics)
	for _, x := range written {
		if id := x.producer.ProducerID; x.local() && !known[id] {
			open, known[id] = append(open, fmt.Sprintf("that of producer %d", id)), true
		}
	}
	return open, err
}
