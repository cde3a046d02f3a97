package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// admission is the transaction coordinator's permission to append the batches of one produce request. The zero value is
// for a non-transactional request.
type admission struct {
	local *txn.Admission
	all   []batchAdmission // per partition, in request order
}

// batchAdmission is the verification result of one batch.
type batchAdmission struct {
	err   error                        // why the batch may not join its transaction
	guard *partition.VerificationGuard // must be used for the append; nil on a standalone broker
}

// release signals that the appends are done.
func (a admission) release() {
	if a.local != nil {
		a.local.Release()
	}
	for _, one := range a.all {
		if one.guard != nil {
			one.guard.Release()
		}
	}
}

func (a admission) of(i int) batchAdmission {
	if a.all == nil {
		return batchAdmission{}
	}
	return a.all[i]
}

// admitAll verifies a request's transactional batches (KIP-890). Under transaction version 2 it may wait for the
// partitions to be added durably. The connection's later requests wait too, since a producer's batches must stay in
// order.
func admitAll(r *request, req *wire.ProduceRequest) (a admission, err error) {
	if req.TransactionalID == nil {
		return a, nil
	}
	if err := r.session.order.awaitChanges(r.ctx); err != nil { // they may change this transaction
		return a, err
	}
	var parts []txn.TopicPartition
	var at []int // their indexes in a.all
	var producer txn.Producer
	first := true
	n := 0
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			part := &req.Topics[i].Partitions[j]
			// for a batch that becomes appendable only after this check
			a.all = append(a.all, batchAdmission{err: txn.ErrTryAgain})
			topic, to, err := produceTarget(r, &req.Topics[i], part.PartitionIndex)
			if err == nil && !r.allowed(acl.Write, acl.Topic, topic.Name) {
				err = errTopicDenied // appendAll reports it; the partition must not join the transaction
			}
			if err == nil && !to.Role().Leads() {
				err = partition.ErrNotLeader
				a.all[n].err = err
			}
			if b, bad := batch.First(part.Records); err == nil && bad == nil && b.Transactional() {
				this := txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
				if first {
					producer, first = this, false
				}
				if this == producer && r.s.Txns.Remote != nil {
					a.all[n].guard = partition.Leader{Partition: to}.StartVerification(producer.ID, producer.Epoch)
				}
				if l := a.all[n].guard; l != nil && l.Ongoing() {
					a.all[n].err = nil
				} else if this == producer {
					parts, at = append(parts, txn.TopicPartition{Topic: topic.Name, Partition: part.PartitionIndex}), append(at, n)
				} else {
					a.all[n].err = fmt.Errorf("%w: a transactional request has batches of two producers, %d and %d",
						errRecords, producer.ID, this.ID)
				}
			}
			n++
		}
	}
	if len(parts) == 0 {
		return a, nil
	}
	errs, err := a.verify(r, string(req.TransactionalID), producer, parts)
	if err != nil {
		a.release()
		return admission{}, err
	}
	for i, err := range errs {
		a.all[at[i]].err = txn.ErrorForVersion(txn.OpProduce, r.version, err)
	}
	return a, nil
}

// verify asks the coordinator. A local coordinator delays its markers until the admission is released.
func (a *admission) verify(r *request, id string, producer txn.Producer, parts []txn.TopicPartition) ([]error, error) {
	implicit := r.version >= 12
	if r.s.Txns.Remote != nil {
		return r.s.Txns.Remote.Admit(r.ctx, id, producer, parts, implicit)
	}
	c, err := r.s.Txns.Local.Get(r.ctx, id)
	if err != nil {
		return nil, err
	}
	a.local = c.Admit(id, producer, parts, implicit)
	return a.local.Wait(r.ctx)
}
