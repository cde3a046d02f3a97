package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/wire"
)

// errNoLeader makes the coordinator retry the marker.
var errNoLeader = errors.New("partition has no leader")

// Limits on the requests to one broker. A marker whose partition waits for its replicas delays the others in its
// request, but for less than RequestTimeout.
const (
	maxInFlight          = 4
	maxMarkersPerRequest = 5000
)

// RequestTimeout limits a request to a broker that is unresponsive but not fenced.
const RequestTimeout = 5 * time.Second

// Markers is the txn.Sink that routes each marker to its partition's leader.
type Markers struct {
	pool   *transport.Pool
	locate func(txn.TopicPartition) dispatch.Location
	local  txn.Sink

	ctx    context.Context
	cancel context.CancelFunc
	queues dispatch.Batcher[transport.Target, queuedMarker]

	number atomic.Int64 // the number of the latest marker or request
}

type queuedMarker struct {
	txn.Marker
	done func(error)
}

// NewMarkers returns a Markers that passes markers for partitions led by this broker to local. pool is nil if there
// are no other brokers. The caller must call Close.
func NewMarkers(pool *transport.Pool, locate func(txn.TopicPartition) dispatch.Location, local txn.Sink) *Markers {
	m := &Markers{pool: pool, locate: locate, local: local}
	m.queues = dispatch.Batcher[transport.Target, queuedMarker]{Send: m.send, MaxCalls: maxInFlight, MaxSize: maxMarkersPerRequest}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.number.Store(time.Now().UnixNano()) // above the previous process's numbers, in case a coordinator epoch repeats
	return m
}

// Close cancels the requests in flight.
func (m *Markers) Close() {
	m.cancel()
	m.queues.Close()
}

// WriteMarker implements txn.Sink. The coordinator retries a marker that got no response, yet the original may still
// arrive at a broker that hung or that leads the partition again. Markers are therefore numbered, and the log ignores a
// stale one.
func (m *Markers) WriteMarker(x txn.Marker, done func(error)) {
	switch at := m.locate(x.TopicPartition); {
	case !at.Exists:
		done(nil)
	case at.Local:
		if m.pool != nil { // otherwise no marker can arrive twice
			x.Number = m.number.Add(1)
		}
		m.local.WriteMarker(x, done)
	case at.Leader.Address == "":
		done(errNoLeader)
	case !m.queues.Add(at.Leader, queuedMarker{x, done}):
		done(context.Canceled)
	}
}

// send sends a batch, without the markers whose leader has changed while they were queued.
func (m *Markers) send(leader transport.Target, markers []queuedMarker) {
	markers = slices.DeleteFunc(markers, func(s queuedMarker) bool {
		moved := m.locate(s.TopicPartition).Leader != leader
		if moved {
			m.WriteMarker(s.Marker, s.done)
		}
		return moved
	})
	if len(markers) > 0 {
		m.call(leader, markers)
	}
}

// call sends markers to their leader and completes each with its result.
func (m *Markers) call(leader transport.Target, all []queuedMarker) {
	ctx, cancel := context.WithTimeout(m.ctx, RequestTimeout)
	defer cancel()
	var resp wire.WriteTxnMarkersResponse
	req := markersRequest(all)
	req.Number = m.number.Add(1)
	err := m.pool.RoundTrip(ctx, leader, req, 2, &resp)
	codes := map[markerKey]wire.ErrorCode{}
	for _, x := range resp.Markers {
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				codes[markerKey{x.ProducerID, t.Name, p.PartitionIndex}] = p.ErrorCode
			}
		}
	}
	for _, s := range all {
		code, ok := codes[markerKey{int64(s.ID), s.Topic, s.Partition}]
		switch {
		case err != nil:
			s.done(fmt.Errorf("WriteTxnMarkers to %s: %w", leader.Address, err))
		case !ok:
			s.done(fmt.Errorf("the WriteTxnMarkers response from %s omits the marker", leader.Address))
		default:
			s.done(markerError(code))
		}
	}
}

// markerKey identifies a marker in a response. A producer ends one transaction at a time.
type markerKey struct {
	producer  int64
	topic     string
	partition int32
}

func markerError(code wire.ErrorCode) error {
	switch code {
	case wire.CodeNone:
		return nil
	case wire.CodeInvalidProducerEpoch, wire.CodeTransactionCoordinatorFenced:
		return fmt.Errorf("%w: %v", txn.ErrMarkerFenced, code)
	default:
		return fmt.Errorf("the partition leader returned %v", code)
	}
}

// markersRequest groups the markers by transaction.
func markersRequest(all []queuedMarker) *wire.WriteTxnMarkersRequest {
	req := &wire.WriteTxnMarkersRequest{}
	at := map[txn.Marker]int{} // without the partition
	for _, s := range all {
		key := s.Marker
		key.TopicPartition = txn.TopicPartition{}
		i, ok := at[key]
		if !ok {
			i = len(req.Markers)
			at[key] = i
			one := wire.WriteTxnMarkersRequestMarker{
				ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch), TransactionResult: s.Commit,
				CoordinatorEpoch: int32(s.CoordinatorEpoch),
			}
			if s.EpochBumped {
				one.TransactionVersion = 2
			}
			req.Markers = append(req.Markers, one)
		}
		topics := &req.Markers[i].Topics
		if n := len(*topics); n == 0 || (*topics)[n-1].Name != s.Topic {
			*topics = append(*topics, wire.WriteTxnMarkersRequestTopic{Name: s.Topic})
		}
		last := &(*topics)[len(*topics)-1]
		last.PartitionIndexes = append(last.PartitionIndexes, s.Partition)
	}
	return req
}
