package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/wire"
)

// Coordinators routes admission requests to the coordinator of each transactional ID.
type Coordinators struct {
	Pool    *transport.Pool
	Locate  func(id string) dispatch.Location // locates the ID's partition of __transaction_state
	Local   coordinators.Lookup[*txn.Coordinator]
	Timeout time.Duration // of one attempt; 0 means none
}

// Admit retries during a coordinator failover for up to retryTimeout. After that the client retries.
const (
	retryTimeout = time.Second
	retryBackoff = 20 * time.Millisecond
)

// Admit is txn.Coordinator.Admit for a local or remote coordinator, and returns an error or nil per partition. The
// partition must reject an append that follows a marker. It fails only if ctx ends.
func (c *Coordinators) Admit(ctx context.Context, id string, producer txn.Producer, parts []txn.TopicPartition,
	implicit bool) ([]error, error) {
	deadline, backoff := time.Now().Add(retryTimeout), dispatch.Backoff{Min: retryBackoff}
	for {
		errs, err := c.admit(ctx, id, producer, parts, implicit)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil:
			return errs, nil
		case time.Now().After(deadline):
			return slices.Repeat([]error{fmt.Errorf("%w: %w", txn.ErrNotAvailable, err)}, len(parts)), nil
		}
		backoff.Wait(ctx, nil)
	}
}

// admit makes one attempt. The second result is a failure to reach the coordinator, not an error of the transaction.
func (c *Coordinators) admit(ctx context.Context, id string, producer txn.Producer, parts []txn.TopicPartition,
	implicit bool) ([]error, error) {
	if c.Timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	at := c.Locate(id)
	switch {
	case at.Local:
		local, err := c.Local.Get(ctx, id)
		if err != nil {
			return nil, err
		}
		admitted, err := local.Admit(id, producer, parts, implicit).Wait(ctx)
		return admitted.Errs, err
	case at.Leader.Address == "":
		return nil, errNoLeader
	}
	var resp wire.AddPartitionsToTxnResponse
	if err := c.Pool.RoundTrip(ctx, at.Leader, addPartitionsRequest(id, producer, parts, implicit), 5, &resp); err != nil {
		return nil, err
	}
	return parseResponse(&resp, parts)
}

func addPartitionsRequest(id string, producer txn.Producer, parts []txn.TopicPartition, implicit bool) *wire.AddPartitionsToTxnRequest {
	one := wire.AddPartitionsToTxnRequestTransaction{TransactionalID: id, ProducerID: int64(producer.ID),
		ProducerEpoch: int16(producer.Epoch), VerifyOnly: !implicit}
	for _, p := range parts {
		if n := len(one.Topics); n == 0 || one.Topics[n-1].Name != p.Topic {
			one.Topics = append(one.Topics, wire.AddPartitionsToTxnRequestTopic{Name: p.Topic})
		}
		last := &one.Topics[len(one.Topics)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return &wire.AddPartitionsToTxnRequest{Transactions: []wire.AddPartitionsToTxnRequestTransaction{one}}
}

var errBadResponse = errors.New("the coordinator's response does not match the request")

// parseResponse returns an error or nil per partition. It fails if the broker is not the coordinator or is still
// loading.
func parseResponse(resp *wire.AddPartitionsToTxnResponse, parts []txn.TopicPartition) ([]error, error) {
	if resp.ErrorCode != wire.CodeNone || len(resp.Transactions) != 1 {
		return nil, fmt.Errorf("%w: %v", errBadResponse, resp.ErrorCode)
	}
	codes := map[txn.TopicPartition]wire.ErrorCode{}
	for _, t := range resp.Transactions[0].Topics {
		for _, p := range t.Partitions {
			codes[txn.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.ErrorCode
		}
	}
	errs := make([]error, len(parts))
	for i, p := range parts {
		code, ok := codes[p]
		if !ok {
			return nil, errBadResponse
		}
		var known bool
		if errs[i], known = txnError(code); !known {
			return nil, fmt.Errorf("the coordinator returned %v", code)
		}
	}
	return errs, nil
}

// txnError maps the error codes that concern the transaction. For codes about the coordinator itself, known is false.
func txnError(code wire.ErrorCode) (err error, known bool) {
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
