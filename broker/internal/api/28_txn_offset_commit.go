package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// txnOffsetCommit writes a group's offsets as part of a transaction: they count when it commits (KIP-98, KIP-447).
func txnOffsetCommit(r *request) (listen.Pending, error) {
	var req wire.TxnOffsetCommitRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	denied := r.may(acl.Write, acl.TransactionalID, req.TransactionalID)
	if denied == nil {
		denied = r.may(acl.Read, acl.Group, req.GroupID)
	}
	if denied != nil {
		return r.answer(refusedTxnCommit(&req, r.s.codeOf(denied))), nil
	}
	resp, all := txnCommitShape(r, &req)
	done := partition.NewFuture()
	if err := txnCommit(r, &req, all, done); err != nil {
		txnCommitFailed(r, resp, err)
		return r.answer(resp), nil
	}
	return r.recorded(done, func(err error) wire.Message {
		if err != nil {
			txnCommitFailed(r, resp, err)
		}
		return resp
	}), nil
}

// txnCommit asks the transaction's coordinator, then the group, and appends. On an error done is not called.
func txnCommit(r *request, req *wire.TxnOffsetCommitRequest, all []group.Committed, done *partition.Future) error {
	if err := errGroup(req.GroupID); err != nil {
		return err
	}
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return err
	}
	who := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
	at, err := r.s.Txns.OffsetsOf(r.ctx, req.GroupID)
	if err != nil {
		return group.ErrNotAvailable
	}
	commit := func() error {
		return g.CommitOffsets(r.ctx, group.CommitRequest{
			Group: req.GroupID, Identity: group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)}, Generation: group.Generation(req.GenerationID),
			Producer: &group.Producer{ID: who.ID, Epoch: who.Epoch}, Epochs: r.version >= 6, Offsets: all,
		}, done)
	}
	if r.s.Txns.Afar != nil {
		return txnCommitAfar(r, req.TransactionalID, who, at, commit)
	}
	c, err := r.s.Txns.Here.Get(r.ctx, req.TransactionalID)
	if err != nil {
		return err
	}
	leave := c.Admit(req.TransactionalID, who, []txn.TopicPartition{at}, r.version >= 5)
	defer leave.Release()
	errs, err := leave.Wait(r.ctx)
	if err == nil {
		err = errs[0]
	}
	if err != nil {
		return txn.ErrorForVersion(txn.OpTxnOffsetCommit, r.version, err)
	}
	return commit()
}

// txnCommitAfar is the part of txnCommit that asks and appends, where the transaction's coordinator may be another broker.
func txnCommitAfar(r *request, id string, who txn.Producer, at txn.TopicPartition, commit func() error) error {
	t := r.s.Topics.Topic(at.Topic)
	if t == nil {
		return coordinators.ErrNotCoordinator
	}
	p, err := t.Partition(at.Partition)
	if err != nil {
		return err
	}
	leave := partition.Leader{Partition: p}.StartVerification(who.ID, who.Epoch)
	defer leave.Release()
	if !leave.Ongoing() {
		errs, err := r.s.Txns.Afar.Admit(r.ctx, id, who, []txn.TopicPartition{at}, r.version >= 5)
		if err == nil {
			err = errs[0]
		}
		if err != nil {
			return txn.ErrorForVersion(txn.OpTxnOffsetCommit, r.version, err)
		}
	}
	return leave.Do(commit)
}

// refusedTxnCommit has the same code in every partition.
func refusedTxnCommit(req *wire.TxnOffsetCommitRequest, code wire.ErrorCode) *wire.TxnOffsetCommitResponse {
	resp := &wire.TxnOffsetCommitResponse{}
	for _, t := range req.Topics {
		out := wire.TxnOffsetCommitResponseTopic{Name: t.Name, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, wire.TxnOffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// txnCommitShape makes the response, with the errors of single partitions, and lists the commits that can be taken.
func txnCommitShape(r *request, req *wire.TxnOffsetCommitRequest) (*wire.TxnOffsetCommitResponse, []group.Committed) {
	resp := &wire.TxnOffsetCommitResponse{Topics: make([]wire.TxnOffsetCommitResponseTopic, len(req.Topics))}
	var all []group.Committed
	maxMetadata := maxOffsetMetadata(r.s)
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = make([]wire.TxnOffsetCommitResponsePartition, len(t.Partitions))
		topic, err := commitTopic(r, t.Name, t.TopicID, r.version >= 6)
		for j, p := range t.Partitions {
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			if err != nil {
				out.Partitions[j].ErrorCode = r.s.codeOf(err)
				continue
			}
			c := group.Committed{
				TopicPartition: group.TopicPartition{Topic: topic.Name, Partition: p.PartitionIndex}, TopicID: topic.ID,
				Offset: batch.Offset(p.CommittedOffset), Epoch: batch.Epoch(p.CommittedLeaderEpoch), Metadata: deref(p.CommittedMetadata),
			}
			if out.Partitions[j].ErrorCode = uncommittable(topic, c, maxMetadata); out.Partitions[j].ErrorCode == wire.CodeNone {
				all = append(all, c)
			}
		}
	}
	return resp, all
}

// txnCommitFailed puts err in every partition that had no error of its own, as Kafka's coordinator names it.
func txnCommitFailed(r *request, resp *wire.TxnOffsetCommitResponse, err error) {
	code := r.s.groupCode(err)
	switch {
	case errors.Is(err, group.ErrRebalanceInProgress): // clients of this request know no such thing
		code = wire.CodeCoordinatorLoadInProgress
	case errors.Is(err, group.ErrStaleEpoch) && r.version < 6: // nor member epochs, before KIP-1319
		code = wire.CodeIllegalGeneration
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if p := &resp.Topics[i].Partitions[j]; p.ErrorCode == wire.CodeNone {
				p.ErrorCode = code
			}
		}
	}
}
