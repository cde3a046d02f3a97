package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// admission is the leave of the transaction coordinator for the batches of one produce request. The zero value is for a request
// without a transaction.
type admission struct {
	leave *txn.Admission
	all   []admitted // of each partition in turn
}

// admitted is what was said of one batch.
type admitted struct {
	err   error                        // why it may not be part of its transaction
	leave *partition.VerificationGuard // to be used if the coordinator may be another broker; else nil
}

// release says that what was to be appended is.
func (a admission) release() {
	if a.leave != nil {
		a.leave.Release()
	}
	for _, one := range a.all {
		if one.leave != nil {
			one.leave.Release()
		}
	}
}

func (a admission) of(i int) admitted {
	if a.all == nil {
		return admitted{}
	}
	return a.all[i]
}

// admitAll asks for leave to append what is part of a transaction (KIP-890). With protocol 2 that may wait for the partitions to be added,
// durably; the connection's next requests wait with it, since the batches of a producer must stay in order.
func admitAll(r *request, req *wire.ProduceRequest) (a admission, err error) {
	if req.TransactionalID == nil {
		return a, nil
	}
	if err := r.session.order.changed(r.ctx); err != nil { // to the transaction, perhaps
		return a, err
	}
	var parts []txn.TopicPartition
	var at []int // their places
	var who txn.Producer
	first := true
	n := 0
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			part := &req.Topics[i].Partitions[j]
			a.all = append(a.all, admitted{err: txn.ErrTryAgain}) // of what turns out right only after this look
			topic, to, err := targetOf(r, &req.Topics[i], part.PartitionIndex)
			if err == nil && !r.sees(acl.Write, acl.Topic, topic.Name) {
				err = errTopicDenied // it says so itself, and adds nothing to the transaction
			}
			if err == nil && !to.Role().Leads() {
				err = partition.ErrNotLeader
				a.all[n].err = err
			}
			if b, bad := batch.First(part.Records); err == nil && bad == nil && b.Transactional() {
				this := txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
				if first {
					who, first = this, false
				}
				if this == who && r.s.Txns.Afar != nil {
					a.all[n].leave = partition.Leader{Partition: to}.StartVerification(who.ID, who.Epoch)
				}
				if l := a.all[n].leave; l != nil && l.Ongoing() {
					a.all[n].err = nil
				} else if this == who {
					parts, at = append(parts, txn.TopicPartition{Topic: topic.Name, Partition: part.PartitionIndex}), append(at, n)
				} else {
					a.all[n].err = fmt.Errorf("%w: a request of one transaction has batches of producers %d and %d", errRecords, who.ID, this.ID)
				}
			}
			n++
		}
	}
	if len(parts) == 0 {
		return a, nil
	}
	errs, err := a.ask(r, string(req.TransactionalID), who, parts)
	if err != nil {
		a.release()
		return admission{}, err
	}
	for i, err := range errs {
		a.all[at[i]].err = txn.ErrorForVersion(txn.OpProduce, r.version, err)
	}
	return a, nil
}

// ask asks the coordinator. One that is here waits with its markers until the admission is released.
func (a *admission) ask(r *request, id string, who txn.Producer, parts []txn.TopicPartition) ([]error, error) {
	implicit := r.version >= 12
	if r.s.Txns.Afar != nil {
		return r.s.Txns.Afar.Admit(r.ctx, id, who, parts, implicit)
	}
	c, err := r.s.Txns.Here.Get(r.ctx, id)
	if err != nil {
		return nil, err
	}
	a.leave = c.Admit(id, who, parts, implicit)
	return a.leave.Wait(r.ctx)
}
