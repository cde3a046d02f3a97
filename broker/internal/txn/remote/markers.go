package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/wire"
)

// Place is where a partition is led.
type Place struct {
	Exists bool        // there is such a partition
	Here   bool        // by this broker
	Leader peer.Target // zero if there is no leader
}

// errNoLeader: the marker waits.
var errNoLeader = errors.New("nobody leads the partition")

// Limits of what is under way to one broker. A marker whose partition waits for its replicas is answered late, and holds up those that left with it,
// though not for as long as a call lasts.
const (
	atOnce    = 4
	perCall   = 5000
	callLasts = 5 * time.Second // for a broker that does not answer, and is not fenced
)

// Markers is the txn.Sink of a broker that has others.
type Markers struct {
	calls *peer.Pool
	where func(txn.TopicPartition) Place
	here  txn.Sink

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	number atomic.Int64 // of the newest marker, or request, that was sent

	mu    sync.Mutex
	lines map[peer.Target]*line
}

// line is the markers for one broker.
type line struct {
	waiting []sent
	calls   int
}

type sent struct {
	txn.Marker
	done func(error)
}

// NewMarkers makes a Markers. here writes markers where this broker leads. The caller must call Close.
func NewMarkers(calls *peer.Pool, where func(txn.TopicPartition) Place, here txn.Sink) *Markers {
	m := &Markers{calls: calls, where: where, here: here, lines: map[peer.Target]*line{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.number.Store(time.Now().UnixNano()) // above those of this broker's last start, should an epoch ever come again
	return m
}

// Close gives up what is under way.
func (m *Markers) Close() {
	m.cancel()
	m.wg.Wait()
}

// WriteMarker implements txn.Sink. A marker without an answer is given here again, and the first one may still arrive: at a broker that hung, or that leads
// the partition again. So each has a number, by which the partition's log knows that it is too late to end anything.
func (m *Markers) WriteMarker(x txn.Marker, done func(error)) {
	switch at := m.where(x.TopicPartition); {
	case !at.Exists:
		done(nil)
	case at.Here:
		x.Number = m.number.Add(1)
		m.here.WriteMarker(x, done)
	case at.Leader.Address == "":
		done(errNoLeader)
	default:
		m.send(at.Leader, sent{x, done})
	}
}

func (m *Markers) send(leader peer.Target, s sent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.lines[leader]
	if l == nil {
		l = new(line)
		m.lines[leader] = l
	}
	if l.waiting = append(l.waiting, s); l.calls < atOnce {
		l.calls++
		m.wg.Go(func() { m.run(leader, l) })
	}
}

// run sends what waits, until nothing does.
func (m *Markers) run(leader peer.Target, l *line) {
	for {
		m.mu.Lock()
		n := min(len(l.waiting), perCall)
		some := l.waiting[:n:n]
		if l.waiting = l.waiting[n:]; n == 0 {
			l.waiting = nil
			l.calls--
			m.mu.Unlock()
			return
		}
		m.mu.Unlock()
		some = slices.DeleteFunc(some, func(s sent) bool {
			moved := m.where(s.TopicPartition).Leader != leader // while it waited
			if moved {
				m.WriteMarker(s.Marker, s.done)
			}
			return moved
		})
		if len(some) > 0 {
			m.call(leader, some)
		}
	}
}

// call has another broker write markers, and tells what became of each.
func (m *Markers) call(leader peer.Target, all []sent) {
	ctx, cancel := context.WithTimeout(m.ctx, callLasts)
	defer cancel()
	var answer wire.WriteTxnMarkersResponse
	req := request(all)
	req.Number = m.number.Add(1)
	err := m.calls.RoundTrip(ctx, leader, req, 2, &answer)
	codes := map[place]wire.ErrorCode{}
	for _, x := range answer.Markers {
		for _, t := range x.Topics {
			for _, p := range t.Partitions {
				codes[place{x.ProducerID, t.Name, p.PartitionIndex}] = p.ErrorCode
			}
		}
	}
	for _, s := range all {
		code, told := codes[place{int64(s.ID), s.Topic, s.Partition}]
		switch {
		case err != nil:
			s.done(fmt.Errorf("the broker at %s has not answered: %w", leader.Address, err))
		case !told:
			s.done(fmt.Errorf("the broker at %s says nothing of it", leader.Address))
		default:
			s.done(outcome(code))
		}
	}
}

// place is one marker in an answer: a producer ends one transaction at a time.
type place struct {
	producer  int64
	topic     string
	partition int32
}

func outcome(code wire.ErrorCode) error {
	switch code {
	case wire.CodeNone:
		return nil
	case wire.CodeInvalidProducerEpoch, wire.CodeTransactionCoordinatorFenced:
		return fmt.Errorf("%w: %v", txn.ErrMarkerFenced, code)
	default:
		return fmt.Errorf("the partition's leader says %v", code)
	}
}

// request has one marker for each transaction.
func request(all []sent) *wire.WriteTxnMarkersRequest {
	req := &wire.WriteTxnMarkersRequest{}
	at := map[txn.Marker]int{} // without the partition
	for _, s := range all {
		key := s.Marker
		key.TopicPartition = txn.TopicPartition{}
		i, there := at[key]
		if !there {
			i = len(req.Markers)
			at[key] = i
			one := wire.WriteTxnMarkersRequestMarker{
				ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch), TransactionResult: s.Commit, CoordinatorEpoch: int32(s.CoordinatorEpoch),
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
