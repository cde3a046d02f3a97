package api

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/alarm"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// followerConn is the leader's state for one follower's connection. It is the shell around a replication.Session, and
// that session's replication.Host.
//
// The field reader is not the connection's reader goroutine. The partitions signal it when they have records to send, and
// the connection's writer waits for that in replicaFetch.poll.
type followerConn struct {
	s      *Server
	reader *partition.Reader
	alarm  *alarm.Alarm // wakes reader; set by the connection's writer
	open   atomic.Int32 // fetches awaiting a response

	// mu guards session, in which the connection's reader records positions, and from which its writer fills responses.
	mu      sync.Mutex
	session *replication.Session[*partition.Partition]
}

func (f *followerConn) Lookup(topic wire.UUID, index int32) (*partition.Partition, error) {
	return f.s.metadata.partition(topic, index)
}

func (f *followerConn) RecordFetch(p *partition.Partition, at partition.Position, eligible partition.EligibleFunc) (*partition.Diverged, error) {
	return partition.Leader{Partition: p}.RecordFetch(at, eligible)
}

func (f *followerConn) Await(p *partition.Partition, from batch.Offset) {
	partition.Leader{Partition: p}.Await(f.reader, from)
}

func (f *followerConn) CancelAwait(p *partition.Partition) { p.CancelAwait(f.reader) }

func (f *followerConn) TakeReady(n int) []*partition.Partition { return f.reader.TakeReady(n) }

func (f *followerConn) Code(err error) wire.ErrorCode {
	if errors.Is(err, errTopicID) {
		return wire.CodeUnknownTopicID
	}
	return f.s.codeOf(err)
}

func (f *followerConn) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.session.Close()
	f.alarm.Stop()
}

// replicaFetch is a follower's fetch that waits for records.
type replicaFetch struct {
	s        *Server
	follower *followerConn
	corr     int32
	version  int16
	deadline time.Time
	maxBytes int
	resp     wire.FetchResponse
	cuts     []wire.Cut
	spans    []engine.Span
	cold     bool // the last span came from the disk
}

var _ replication.Prefetcher[*partition.Partition] = (*replicaFetch)(nil)

// replicate serves a follower's fetch. It records the follower's positions at once, in the connection's reader. The
// writer reads the records later, in Finish.
func replicate(r *request, req *wire.FetchRequest) (listen.Pending, error) {
	f := r.session.follower
	if f == nil || req.SessionEpoch == 0 {
		f = &followerConn{s: r.s, reader: partition.NewReader()}
		f.alarm = alarm.New(f.reader.Wake)
		f.session = replication.NewSession[*partition.Partition](r.s.NodeID, f)
		r.session.follower = f
		context.AfterFunc(r.ctx, f.close)
	}

	// If too many fetches are waiting, the oldest one must respond now.
	if f.open.Add(1) > replication.MaxWaitingFetches {
		f.reader.Wake()
	}

	eligible := r.s.Store.Image().EligibleForISR
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.session.Fetch(req, eligible) {
		f.reader.Wake()
	}
	return &replicaFetch{
		s: r.s, follower: f, corr: r.corr, version: r.version, maxBytes: min(int(req.MaxBytes), r.s.Limits.FetchBytes),
		deadline: r.began.Add(time.Duration(req.MaxWaitMs) * time.Millisecond),
	}, nil
}

// Ready implements listen.Pending.
func (x *replicaFetch) Ready() bool { return false }

func (x *replicaFetch) throttle(time.Duration) {}

// Finish implements listen.Pending.
func (x *replicaFetch) Finish(ctx context.Context, o *listen.Out) error {
	defer x.follower.open.Add(-1)
	if err := x.poll(ctx); err != nil {
		return err
	}

	var buf []byte
	buf, x.cuts = wire.AppendFetchFrame(o.Bytes(), nil, x.corr, &x.resp, x.version)
	o.SetBytes(buf)
	x.s.Requests.Response(wire.KeyFetch, &x.resp)
	for i := range x.spans {
		x.s.Requests.Followers.Sent.Add(uint64(x.spans[i].Size()))
		o.Splice(x.cuts[i].At, &x.spans[i])
	}
	return nil
}

// poll fills the response, and waits while it is empty. Error: the context's.
func (x *replicaFetch) poll(ctx context.Context) error {
	// until is the end of the current wait. It precedes the deadline if the follower's consumers need high watermarks.
	until := x.deadline
	for {
		x.fill()
		if len(x.resp.Topics) > 0 {
			return nil
		}

		if x.follower.open.Load() > replication.MaxWaitingFetches || draining(x.s) {
			x.addHighWatermarks()
			return nil
		}

		// When a wait has ended without records, new high watermarks are worth a response of their own.
		now := time.Now()
		if !now.Before(until) {
			x.addHighWatermarks()
			if len(x.resp.Topics) > 0 || !now.Before(x.deadline) {
				return nil
			}
			until = x.deadline
		}

		if end := x.waitEnd(now); end.Before(until) {
			until = end
		}
		x.follower.alarm.Set(now, until)
		select {
		case <-x.follower.reader.C:
		case <-x.s.Draining:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// highWatermarkDelay is how long a high watermark that a follower's consumers need may wait for a response with records.
const highWatermarkDelay = 10 * time.Millisecond

// waitEnd returns until when to wait for records before checking for high watermark updates.
func (x *replicaFetch) waitEnd(now time.Time) time.Time {
	x.follower.mu.Lock()
	defer x.follower.mu.Unlock()
	if x.follower.session.ConsumersWait() {
		return now.Add(min(x.deadline.Sub(now), highWatermarkDelay))
	}
	return x.deadline
}

func draining(s *Server) bool {
	select {
	case <-s.Draining:
		return true
	default:
		return false
	}
}

func (x *replicaFetch) fill() {
	x.follower.mu.Lock()
	defer x.follower.mu.Unlock()
	x.follower.session.Fill(&x.resp, x, x.maxBytes)
}

func (x *replicaFetch) addHighWatermarks() {
	x.follower.mu.Lock()
	defer x.follower.mu.Unlock()
	x.follower.session.AddHighWatermarks(&x.resp)
}

// Read implements replication.Records.
func (x *replicaFetch) Read(p *partition.Partition, epoch batch.Epoch, from batch.Offset, maxBytes int) (int, batch.Offset, error) {
	span, err := partition.Leader{Partition: p}.ReadForFollower(epoch, from, maxBytes)
	x.cold = span.Cold()
	if err == nil && span.Size() > 0 {
		x.spans = append(x.spans, span)
	}
	return span.Size(), span.Next(), err
}

// Cold implements replication.Prefetcher.
func (x *replicaFetch) Cold() bool { return x.cold }

// Prefetch implements replication.Prefetcher.
func (x *replicaFetch) Prefetch(p *partition.Partition, from batch.Offset, maxBytes int) int {
	return p.Log().Prefetch(from, math.MaxInt64, maxBytes)
}
