package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/wire"
)

// Coordinators asks the coordinators of transactional ids.
type Coordinators struct {
	Calls *peer.Pool
	Where func(id string) Place // of the partition that has an id's state
	Here  *coordinators.Directory[*txn.Coordinator]
}

// How long a coordinator is looked for while it moves from one broker to another, and how often. Then the client asks again.
const (
	patience = time.Second
	pause    = 20 * time.Millisecond
)

// Admit asks whether records of a transaction may be appended to partitions, as txn.Coordinator.Admit does, and gives an error or nil for each.
// What comes behind the end of the transaction all the same is the log's to refuse. Errors: the context's.
func (c *Coordinators) Admit(ctx context.Context, id string, who txn.Producer, parts []txn.TopicPartition, implicit bool) ([]error, error) {
	until := time.Now().Add(patience)
	for {
		errs, err := c.admit(ctx, id, who, parts, implicit)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil:
			return errs, nil
		case time.Now().After(until):
			return slices.Repeat([]error{fmt.Errorf("%w: %w", txn.ErrNotAvailable, err)}, len(parts)), nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// admit asks once. An error is of who was asked, not of the transaction.
func (c *Coordinators) admit(ctx context.Context, id string, who txn.Producer, parts []txn.TopicPartition, implicit bool) ([]error, error) {
	ctx, cancel := context.WithTimeout(ctx, callLasts)
	defer cancel()
	at := c.Where(id)
	switch {
	case at.Here:
		here, err := c.Here.Get(ctx, id)
		if err != nil {
			return nil, err
		}
		leave := here.Admit(id, who, parts, implicit)
		defer leave.Release()
		return leave.Wait(ctx)
	case at.Leader.Address == "":
		return nil, errNoLeader
	}
	var answer wire.AddPartitionsToTxnResponse
	if err := c.Calls.RoundTrip(ctx, at.Leader, question(id, who, parts, implicit), 5, &answer); err != nil {
		return nil, err
	}
	return answers(&answer, parts)
}

func question(id string, who txn.Producer, parts []txn.TopicPartition, implicit bool) *wire.AddPartitionsToTxnRequest {
	one := wire.AddPartitionsToTxnRequestTransaction{TransactionalID: id, ProducerID: int64(who.ID), ProducerEpoch: int16(who.Epoch), VerifyOnly: !implicit}
	for _, p := range parts {
		if n := len(one.Topics); n == 0 || one.Topics[n-1].Name != p.Topic {
			one.Topics = append(one.Topics, wire.AddPartitionsToTxnRequestTopic{Name: p.Topic})
		}
		last := &one.Topics[len(one.Topics)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return &wire.AddPartitionsToTxnRequest{Transactions: []wire.AddPartitionsToTxnRequestTransaction{one}}
}

var errNoAnswer = errors.New("the coordinator's answer does not fit the question")

// answers gives an error or nil for each partition, or the error of a broker that does not coordinate the id, or not yet.
func answers(answer *wire.AddPartitionsToTxnResponse, parts []txn.TopicPartition) ([]error, error) {
	if answer.ErrorCode != wire.CodeNone || len(answer.Transactions) != 1 {
		return nil, fmt.Errorf("%w: %v", errNoAnswer, answer.ErrorCode)
	}
	codes := map[txn.TopicPartition]wire.ErrorCode{}
	for _, t := range answer.Transactions[0].Topics {
		for _, p := range t.Partitions {
			codes[txn.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.ErrorCode
		}
	}
	errs := make([]error, len(parts))
	for i, p := range parts {
		code, told := codes[p]
		if !told {
			return nil, errNoAnswer
		}
		var known bool
		if errs[i], known = said(code); !known {
			return nil, fmt.Errorf("the coordinator says %v", code)
		}
	}
	return errs, nil
}

// said is what a coordinator says of a transaction. Other codes are of the coordinator itself.
func said(code wire.ErrorCode) (err error, known bool) {
	switch code {
	case wire.CodeNone:
		return nil, true
	case wire.CodeConcurrentTransactions:
		return txn.ErrConcurrent, true
	case wire.CodeProducerFenced:
		return txn.ErrFenced, true
	case wire.CodeInvalidProducerEpoch:
		return txn.ErrInvalidEpoch, true
	case wire.CodeInvalidTxnState:
		return txn.ErrInvalidState, true
	case wire.CodeInvalidProducerIDMapping:
		return txn.ErrInvalidMapping, true
	case wire.CodeTransactionAbortable:
		return txn.ErrAbortable, true
	case wire.CodeUnsupportedVersion:
		return txn.ErrUnsupported, true
	}
	return nil, false
}
