package remote

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeBroker serves requests with respond, and closes the connection when respond returns nil.
func fakeBroker(t *testing.T, respond func(wire.RequestHeader, []byte) wire.Message) (address string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { ln.Close(); wg.Wait() })
	serve := func(c net.Conn) {
		defer c.Close()
		for {
			frame, err := wire.ReadFrame(c, 1<<20, nil)
			if err != nil {
				return
			}
			var h wire.RequestHeader
			body, err := h.Decode(frame)
			if err != nil {
				t.Error(err)
				return
			}
			m := respond(h, body)
			if m == nil {
				return
			}
			if _, err := c.Write(wire.AppendResponseFrame(nil, h.CorrelationID, m, h.Version)); err != nil {
				return
			}
		}
	}
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { serve(c) })
		}
	})
	return ln.Addr().String()
}

func newPool(t *testing.T) *transport.Pool {
	overdue.Watch(t)
	c := &transport.Pool{Dialer: &transport.Dialer{Timeout: time.Minute}}
	t.Cleanup(c.Close)
	return c
}

func at(topic string, partition int32) txn.TopicPartition {
	return txn.TopicPartition{Topic: topic, Partition: partition}
}

// TestMarkersAreBatched blocks the first requests and checks that one request carries the markers queued meanwhile.
func TestMarkersAreBatched(t *testing.T) {
	var mu sync.Mutex
	var markers []int // in each request
	hold := make(chan struct{})
	address := fakeBroker(t, func(h wire.RequestHeader, body []byte) wire.Message {
		<-hold
		var req wire.WriteTxnMarkersRequest
		if err := wire.Decode(&req, h.Version, body); err != nil {
			t.Error(err)
		}
		mu.Lock()
		markers = append(markers, len(req.Markers))
		mu.Unlock()
		resp := &wire.WriteTxnMarkersResponse{}
		for _, m := range req.Markers {
			out := wire.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
			for _, tp := range m.Topics {
				one := wire.WriteTxnMarkersResponseTopic{Name: tp.Name}
				for _, p := range tp.PartitionIndexes {
					code := wire.CodeNone
					switch p {
					case 1:
						code = wire.CodeNotLeaderOrFollower
					case 2:
						code = wire.CodeTransactionCoordinatorFenced
					}
					one.Partitions = append(one.Partitions, wire.WriteTxnMarkersResponsePartition{PartitionIndex: p, ErrorCode: code})
				}
				out.Topics = append(out.Topics, one)
			}
			resp.Markers = append(resp.Markers, out)
		}
		return resp
	})
	m := NewMarkers(newPool(t), func(p txn.TopicPartition) dispatch.Location {
		return dispatch.Location{Exists: p.Topic != "gone", Leader: transport.Target{Address: map[string]string{"t": address}[p.Topic]}}
	}, nil)
	defer m.Close()
	var left sync.WaitGroup
	write := func(id int64, p txn.TopicPartition, want error) {
		left.Add(1)
		m.WriteMarker(txn.Marker{TopicPartition: p, Producer: txn.Producer{ID: 1, Epoch: batch.ProducerEpoch(id)},
			Commit: true}, func(err error) {
			defer left.Done()
			if want == errAny && err != nil && !errors.Is(err, txn.ErrMarkerFenced) {
				return
			}
			if !errors.Is(err, want) {
				t.Errorf("%v: %v, want %v", p, err, want)
			}
		})
	}
	write(0, at("gone", 0), nil)
	write(0, at("nobody's", 0), errNoLeader)
	for i := range maxInFlight {
		write(int64(i), at("t", int32(10+i)), nil)
	}
	write(100, at("t", 0), nil)
	write(100, at("t", 1), errAny)
	write(100, at("t", 2), txn.ErrMarkerFenced)
	close(hold)
	left.Wait()
	mu.Lock()
	defer mu.Unlock()
	if len(markers) > maxInFlight+1 {
		t.Errorf("%d requests", len(markers))
	}
}

// TestMarkersFollowLeaderChanges checks that markers queued for a hung broker are rerouted to the new leader.
func TestMarkersFollowLeaderChanges(t *testing.T) {
	came, hold := make(chan struct{}, 100), make(chan struct{})
	var late atomic.Int32
	hangs := fakeBroker(t, func(_ wire.RequestHeader, _ []byte) wire.Message {
		came <- struct{}{}
		<-hold
		return nil
	})
	next := fakeBroker(t, func(h wire.RequestHeader, body []byte) wire.Message {
		var req wire.WriteTxnMarkersRequest
		if err := wire.Decode(&req, h.Version, body); err != nil {
			t.Error(err)
		}
		for _, m := range req.Markers {
			late.Add(int32(len(m.Topics[0].PartitionIndexes)))
		}
		return nil
	})
	var address atomic.Value
	address.Store(hangs)
	m := NewMarkers(newPool(t), func(txn.TopicPartition) dispatch.Location {
		return dispatch.Location{Exists: true, Leader: transport.Target{Address: address.Load().(string)}}
	}, nil)
	defer m.Close()
	var left sync.WaitGroup
	write := func(i int) {
		left.Add(1)
		m.WriteMarker(txn.Marker{TopicPartition: at("t", int32(i)), Commit: true}, func(error) { left.Done() })
	}
	for i := range maxInFlight {
		write(i)
		<-came
	}
	for i := range 10 {
		write(maxInFlight + i)
	}
	address.Store(next)
	close(hold)
	left.Wait()
	if late.Load() != 10 {
		t.Errorf("%d of 10 markers reached the new leader", late.Load())
	}
}

var errAny = errors.New("any retriable error")

// TestAdmitRetriesDuringFailover calls a coordinator that has just moved.
func TestAdmitRetriesDuringFailover(t *testing.T) {
	asked := 0
	address := fakeBroker(t, func(h wire.RequestHeader, body []byte) wire.Message {
		var req wire.AddPartitionsToTxnRequest
		if err := wire.Decode(&req, h.Version, body); err != nil || len(req.Transactions) != 1 || req.Transactions[0].VerifyOnly {
			t.Errorf("%+v, %v", req, err)
		}
		code := func(of wire.ErrorCode) wire.ErrorCode {
			if asked == 1 {
				return wire.CodeNotCoordinator
			}
			return of
		}
		asked++
		return &wire.AddPartitionsToTxnResponse{Transactions: []wire.AddPartitionsToTxnResponseTransaction{{TransactionalID: "id",
			Topics: []wire.AddPartitionsToTxnResponseTopic{
				{Name: "t", Partitions: []wire.AddPartitionsToTxnResponsePartition{{PartitionIndex: 0,
					ErrorCode: code(wire.CodeNone)}, {PartitionIndex: 3, ErrorCode: code(wire.CodeTransactionAbortable)}}},
			}}}}
	})
	nowhere := true
	c := &Coordinators{Pool: newPool(t), Timeout: RequestTimeout, Locate: func(string) dispatch.Location {
		if nowhere {
			nowhere = false
			return dispatch.Location{}
		}
		return dispatch.Location{Exists: true, Leader: transport.Target{Address: address}}
	}}
	asked = 1
	errs, err := c.Admit(t.Context(), "id", txn.Producer{ID: 1}, []txn.TopicPartition{at("t", 0), at("t", 3)}, true)
	if err != nil || len(errs) != 2 || errs[0] != nil || !errors.Is(errs[1], txn.ErrAbortable) {
		t.Errorf("%v, %v", errs, err)
	}
	c.Locate = func(string) dispatch.Location { return dispatch.Location{} }
	if errs, err := c.Admit(t.Context(), "id", txn.Producer{ID: 1}, []txn.TopicPartition{at("t", 0)},
		true); err != nil || !slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, txn.ErrNotAvailable) }) {
		t.Errorf("without a coordinator: %v, %v", errs, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Admit(ctx, "id", txn.Producer{ID: 1}, []txn.TopicPartition{at("t", 0)}, true); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled request: %v", err)
	}
}

// localSink is a txn.Sink that reports marker numbers.
type localSink chan int64

func (h localSink) WriteMarker(m txn.Marker, done func(error)) {
	h <- m.Number
	done(nil)
}

// TestMarkersAreNumbered checks that a retried marker has a higher number than the original, which may still arrive,
// even if this broker has become the leader.
func TestMarkersAreNumbered(t *testing.T) {
	numbers := make(localSink, 1)
	address := fakeBroker(t, func(h wire.RequestHeader, body []byte) wire.Message {
		var req wire.WriteTxnMarkersRequest
		if err := wire.Decode(&req, h.Version, body); err != nil {
			t.Error(err)
		}
		numbers <- req.Number
		return nil
	})
	var place atomic.Value
	m := NewMarkers(newPool(t), func(txn.TopicPartition) dispatch.Location { return place.Load().(dispatch.Location) }, numbers)
	defer m.Close()
	last := int64(0)
	for _, at := range []dispatch.Location{{Exists: true, Leader: transport.Target{Address: address}},
		{Exists: true, Leader: transport.Target{Address: address}}, {Exists: true, Local: true}} {
		place.Store(at)
		done := make(chan error, 1)
		m.WriteMarker(txn.Marker{}, func(err error) { done <- err })
		number := <-numbers
		if err := <-done; number <= last || (err == nil) != at.Local {
			t.Errorf("number %d after %d, %v", number, last, err)
		}
		last = number
	}
}
