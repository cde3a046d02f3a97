package api

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// markerTimeout is how long markers may wait for replication before the response is sent. It is shorter than the
// coordinator's timeout for the whole request (txn/remote).
const markerTimeout = 3 * time.Second

// writeTxnMarkers writes commit or abort markers to partitions. Coordinators on other brokers send it, and so does
// kafka-transactions to abort a hanging transaction.
func writeTxnMarkers(r *request) (listen.Pending, error) {
	var req wire.WriteTxnMarkersRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	var denied error
	if !r.allowed(acl.Alter, acl.Cluster, acl.ClusterName) {
		denied = r.authorizeCluster(acl.ClusterAction)
	}

	// All markers are started before any is awaited, so that they are written concurrently.
	type written struct {
		done *partition.Future
		code *wire.ErrorCode
	}
	var all []written
	resp := &wire.WriteTxnMarkersResponse{Markers: make([]wire.WriteTxnMarkersResponseMarker, len(req.Markers))}
	for i, m := range req.Markers {
		out := &resp.Markers[i]
		out.ProducerID = m.ProducerID
		out.Topics = make([]wire.WriteTxnMarkersResponseTopic, len(m.Topics))
		for j, t := range m.Topics {
			parts := make([]wire.WriteTxnMarkersResponsePartition, len(t.PartitionIndexes))
			out.Topics[j] = wire.WriteTxnMarkersResponseTopic{Name: t.Name, Partitions: parts}
			topic := r.s.Topics.Topic(t.Name)
			for k, p := range t.PartitionIndexes {
				parts[k].PartitionIndex = p
				if denied != nil {
					parts[k].ErrorCode = r.s.codeOf(denied)
					continue
				}
				if topic == nil || p < 0 || int(p) >= topic.Partitions {
					parts[k].ErrorCode = wire.CodeUnknownTopicOrPartition
					continue
				}

				done := partition.NewFuture()
				all = append(all, written{done, &parts[k].ErrorCode})
				r.s.Txns.Markers.WriteMarker(txn.Marker{
					TopicPartition: txn.TopicPartition{Topic: t.Name, Partition: p},
					Producer:       txn.Producer{ID: batch.ProducerID(m.ProducerID), Epoch: batch.ProducerEpoch(m.ProducerEpoch)},
					Commit:         m.TransactionResult, CoordinatorEpoch: batch.Epoch(m.CoordinatorEpoch),
					EpochBumped: m.TransactionVersion >= 2, Number: req.Number,
				}, done.Done)
			}
		}
	}

	ready := func() bool {
		for _, w := range all {
			if !w.done.Ready() {
				return false
			}
		}
		return true
	}

	// In a cluster, markerTimeout fails the markers that are not yet complete, and has no effect on the others. A
	// standalone broker waits only for its disk.
	timeout := time.AfterFunc(markerTimeout, func() {
		for _, w := range all {
			w.done.Done(errTimedOut)
		}
	})
	if r.s.Cluster == nil {
		timeout.Stop()
	}

	return r.respondLater(ready, func(ctx context.Context) (wire.Message, error) {
		defer timeout.Stop()
		for _, w := range all {
			err := w.done.Wait(ctx)
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			switch {
			case errors.Is(err, coordinators.ErrNotCoordinator), errors.Is(err, coordinators.ErrLoading):
				// These errors come from a partition of __consumer_offsets. Clients expect no coordinator errors here.
				*w.code = wire.CodeNotLeaderOrFollower
			case errors.Is(err, errTimedOut):
				*w.code = wire.CodeRequestTimedOut
			default:
				*w.code = r.s.codeOf(err)
			}
		}
		return resp, nil
	}), nil
}
