package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// txnOffsetCommit writes a group's offsets in a transaction. They take effect when it commits (KIP-98, KIP-447).
func txnOffsetCommit(r *request) (listen.Pending, error) {
	var req wire.TxnOffsetCommitRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	denied := r.authorize(acl.Write, acl.TransactionalID, req.TransactionalID)
	if denied == nil {
		denied = r.authorize(acl.Read, acl.Group, req.GroupID)
	}
	if denied != nil {
		return r.respond(refusedTxnCommit(&req, r.s.codeOf(denied))), nil
	}

	resp, all := prepareTxnCommit(r, &req)
	done := partition.NewFuture()
	if err := txnCommit(r, &req, all, done); err != nil {
		txnCommitFailed(r, resp, err)
		return r.respond(resp), nil
	}
	return r.respondAfterWrite(done, func(err error) wire.Message {
		if err != nil {
			txnCommitFailed(r, resp, err)
		}
		return resp
	}), nil
}

// txnCommit verifies the transaction with its coordinator, then commits to the group. After an error, done is not
// completed.
func txnCommit(r *request, req *wire.TxnOffsetCommitRequest, all []group.Committed, done *partition.Future) error {
	if err := checkGroupID(req.GroupID); err != nil {
		return err
	}
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return err
	}

	// The transaction must include the group's partition of __consumer_offsets.
	producer := txn.Producer{ID: batch.ProducerID(req.ProducerID), Epoch: batch.ProducerEpoch(req.ProducerEpoch)}
	at, err := r.s.Txns.OffsetsOf(r.ctx, req.GroupID)
	if err != nil {
		return group.ErrNotAvailable
	}
	t := r.s.Topics.Topic(at.Topic)
	if t == nil {
		return coordinators.ErrNotCoordinator
	}
	p, err := t.Partition(at.Partition)
	if err != nil {
		return err
	}

	// The guard refuses the commit if a marker ends the transaction between the verification and the append. From
	// version 5, the coordinator adds the partition to the transaction instead of only verifying it.
	guard := partition.Leader{Partition: p}.StartVerification(producer.ID, producer.Epoch)
	defer guard.Release()
	if !guard.Ongoing() {
		errs, err := r.s.Txns.Any.Admit(r.ctx, req.TransactionalID, producer, []txn.TopicPartition{at}, r.version >= 5)
		if err == nil {
			err = errs[0]
		}
		if err != nil {
			return txn.ErrorForVersion(txn.OpTxnOffsetCommit, r.version, err)
		}
	}

	commit := group.CommitRequest{
		Holder: r.holder, Group: req.GroupID, Identity: group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)},
		Generation: group.Generation(req.GenerationID),
		Producer:   &group.Producer{ID: producer.ID, Epoch: producer.Epoch}, Epochs: r.version >= 6, Offsets: all,
	}
	r.bindCommit(g, commit)
	return guard.Do(func() error { return g.CommitOffsets(commit, done) })
}

// refusedTxnCommit returns a response with code in every partition.
func refusedTxnCommit(req *wire.TxnOffsetCommitRequest, code wire.ErrorCode) *wire.TxnOffsetCommitResponse {
	resp := &wire.TxnOffsetCommitResponse{}
	for _, t := range req.Topics {
		out := wire.TxnOffsetCommitResponseTopic{Name: t.Name, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions,
				wire.TxnOffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// prepareTxnCommit builds the response with its per-partition errors, and lists the valid commits.
func prepareTxnCommit(r *request, req *wire.TxnOffsetCommitRequest) (*wire.TxnOffsetCommitResponse, []group.Committed) {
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
			out.Partitions[j].ErrorCode = checkCommit(topic, c, maxMetadata)
			if out.Partitions[j].ErrorCode == wire.CodeNone {
				all = append(all, c)
			}
		}
	}
	return resp, all
}

// txnCommitFailed sets err in every partition that has no error yet, mapped as Kafka's coordinator does.
func txnCommitFailed(r *request, resp *wire.TxnOffsetCommitResponse, err error) {
	code := r.s.groupCode(err)
	switch {
	case errors.Is(err, group.ErrRebalanceInProgress):
		// Clients do not expect REBALANCE_IN_PROGRESS here.
		code = wire.CodeCoordinatorLoadInProgress
	case errors.Is(err, group.ErrStaleEpoch) && r.version < 6:
		// Before KIP-1319, clients do not expect STALE_MEMBER_EPOCH here.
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
