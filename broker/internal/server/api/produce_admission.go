package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// admission is the transaction coordinator's permission to append the batches of one produce request. The zero value is
// for a non-transactional request.
type admission []batchAdmission // per partition, in request order

// batchAdmission is the verification result of one batch.
type batchAdmission struct {
	err   error                        // why the batch may not join its transaction
	guard *partition.VerificationGuard // must be used for the append; nil unless the batch is transactional
}

// release signals that the appends are done.
func (a admission) release() {
	for _, one := range a {
		if one.guard != nil {
			one.guard.Release()
		}
	}
}

func (a admission) of(i int) batchAdmission {
	if a == nil {
		return batchAdmission{}
	}
	return a[i]
}

// admitAll verifies a request's transactional batches (KIP-890). Under transaction version 2 it may wait for the
// partitions to be added durably. The connection's later requests wait too, since a producer's batches must stay in
// order.
func admitAll(r *request, req *wire.ProduceRequest) (a admission, err error) {
	if req.TransactionalID == nil {
		return a, nil
	}

	// The connection's earlier requests may change this transaction, so they must complete first.
	if err := r.session.order.awaitChanges(r.ctx); err != nil {
		return a, err
	}

	// Collect the partitions that the coordinator must verify, and their indexes in a.
	var parts []txn.TopicPartition
	var at []int
	var producer txn.Producer
	first := true
	n := 0
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			part := &req.Topics[i].Partitions[j]

			// A partition that fails the checks below may pass them in appendBatch a moment later. Its batch is
			// unverified then, so the default makes the producer retry.
			a = append(a, batchAdmission{err: txn.ErrTryAgain})
			topic, to, err := produceTarget(r, &req.Topics[i], part.PartitionIndex)
			if err == nil && !r.allowed(acl.Write, acl.Topic, topic.Name) {
				// appendAll reports the denial. Here it only keeps the partition out of the transaction.
				err = errTopicDenied
			}
			// In a mirror topic, the transaction's marker would take an offset that belongs to a record of the source.
			if err == nil && topic.Mirror {
				err = errMirrored
			}
			if err == nil && !to.Role().Leads() {
				err = partition.ErrNotLeader
				a[n].err = err
			}

			// The coordinator is not asked about a partition in which the transaction is already open.
			if b, bad := batch.First(part.Records); err == nil && bad == nil && b.Transactional() {
				this := txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
				if first {
					producer, first = this, false
				}
				if this == producer {
					a[n].guard = partition.Leader{Partition: to}.StartVerification(producer.ID, producer.Epoch)
				}
				if l := a[n].guard; l != nil && l.Ongoing() {
					a[n].err = nil
				} else if this == producer {
					parts = append(parts, txn.TopicPartition{Topic: topic.Name, Partition: part.PartitionIndex})
					at = append(at, n)
				} else {
					a[n].err = fmt.Errorf("%w: a transactional request has batches of two producers, %d and %d",
						errRecords, producer.ID, this.ID)
				}
			}
			n++
		}
	}
	if len(parts) == 0 {
		return a, nil
	}

	// From version 12 on, the coordinator adds the partitions to the transaction. Before that, it only verifies them.
	errs, err := r.s.Txns.Any.Admit(r.ctx, string(req.TransactionalID), producer, parts, r.version >= 12)
	if err != nil {
		a.release()
		return nil, err
	}
	for i, err := range errs {
		a[at[i]].err = txn.ErrorForVersion(txn.OpProduce, r.version, err)
	}
	return a, nil
}
