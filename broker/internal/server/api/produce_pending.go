package api

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// pendingProduce is a produce request whose batches are not all committed yet. The partitions complete its acks, in any
// order and from any goroutine. The last one signals done, and Finish then encodes the response.
type pendingProduce struct {
	s            *Server
	corr         int32
	version      int16
	order        *requestOrder         // the connection's; counts this request until it completes or times out
	work         *listen.Work          // the connection's
	buffer       *listen.RequestBuffer // backs the names in resp
	lease        *memory.Lease         // nil unless it is evictable
	resp         wire.ProduceResponse
	acks         []ack
	throttleTime time.Duration
	remaining    atomic.Int32  // uncommitted batches, plus one while appending
	done         chan struct{} // capacity 1
	phases       producePhases

	listener  string
	deadline  time.Time   // for replication; zero: no replicas to wait for
	timer     *time.Timer // for deadline; created on first use
	unblocked atomic.Bool // order no longer counts this request
	failed    atomic.Bool // the response has an error, or checkRetry may find one
	capacity  int         // partitions allocated in resp and acks
}

// ack tracks the commit of one batch.
type ack struct {
	p    *pendingProduce
	part *wire.ProduceResponsePartition
	to   *partition.Partition
	err  error
	done atomic.Bool // err is set

	// retry is nil unless the engine took the batch for a duplicate, which checkRetry must confirm.
	retry   *retry
	arrival inflight.Arrival
}

// build allocates the response and one ack per partition, so that acks can complete in any order.
func (p *pendingProduce) build(req *wire.ProduceRequest) {
	n := 0
	p.resp.Topics = resized(&p.capacity, p.resp.Topics, len(req.Topics))
	for i, t := range req.Topics {
		out := &p.resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = resized(&p.capacity, out.Partitions, len(t.Partitions))
		for j, part := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = part.PartitionIndex
		}
		n += len(t.Partitions)
	}
	p.acks = resized(&p.capacity, p.acks, n)
}

// resized returns s with length n, reusing its memory if possible. It adds new allocations to capacity.
func resized[T any](capacity *int, s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	*capacity += n
	return make([]T, n)
}

// Done implements partition.Waiter. It runs on the goroutine that has decided the batch's outcome. For a success that is
// normally the engine's committer or, with acks=all, the reader of the connection on which the last follower has
// acknowledged the batch. The request's last ack may write the response on that goroutine (listen.Inliner).
func (a *ack) Done(err error) {
	a.err = err
	if err != nil {
		a.p.failed.Store(true)
	} else {
		a.arrival.Commit()
	}
	a.done.Store(true)
	a.p.release()
}

// release counts down remaining, and completes the request at zero.
func (p *pendingProduce) release() {
	if p.remaining.Add(-1) == 0 {
		p.phases.committed = time.Since(p.phases.began)

		// Another request may reuse p as soon as done is signaled, so every use of p comes before that.
		ready := p.order.ready
		p.unblockLater()
		p.done <- struct{}{}
		if ready != nil {
			ready()
		}
	}
}

// unblockLater unblocks the later requests of the connection that wait for this one. Both the last commit and a timeout
// call it, and only the first call has an effect.
func (p *pendingProduce) unblockLater() {
	if !p.unblocked.Swap(true) {
		// The connection becomes evictable only now. An eviction during a disk stall would drop the response, and the
		// client's retry would duplicate the records.
		if p.lease != nil {
			p.lease.StallsAfter(brokerDelay + memory.StallTime)
		}
		p.order.finished(&p.order.produces)
	}
}

// Ready implements listen.Pending.
func (p *pendingProduce) Ready() bool { return len(p.done) > 0 }

// Inline implements listen.Inliner. A request with a short timeout needs the writer's timer. One with an error needs the
// writer too, because its response may look up a topic.
func (p *pendingProduce) Inline() bool {
	return !p.failed.Load() && (p.deadline.IsZero() || p.deadline.Sub(p.phases.began) >= listen.MaxInlineWait)
}

func (p *pendingProduce) throttle(d time.Duration) { p.throttleTime = max(p.throttleTime, d) }

// Finish implements listen.Pending.
func (p *pendingProduce) Finish(ctx context.Context, o *listen.Out) error {
	defer p.buffer.Release()
	complete, err := p.wait(ctx)
	if err != nil {
		// The partitions may still complete the acks, so p must not be recycled.
		return err
	}

	defer p.work.Since(listen.Now())
	for i := range p.acks {
		if a := &p.acks[i]; !complete && a.to != nil && !a.done.Load() {
			refuseBatch(p.s, a.part, a.timeoutError())
		} else if a.err != nil {
			refuseBatch(p.s, a.part, a.err)
		} else if err := a.checkRetry(); err != nil {
			refuseBatch(p.s, a.part, err)
		}
	}

	p.addLeaderHints()
	p.resp.ThrottleTimeMs = throttleMs(p.throttleTime)
	o.SetBytes(wire.AppendResponseFrame(o.Bytes(), p.corr, &p.resp, p.version))
	p.s.Requests.Response(wire.KeyProduce, &p.resp)

	// After a timeout the partitions still hold the acks, so only a complete request is recycled. Its references to the
	// buffer are cleared at once, so that a slow client does not pin that memory.
	if complete {
		p.resp.Reset()
		clear(p.acks)
		o.Hold((*unsentProduce)(p))
	}
	return nil
}

// unsentProduce is a complete request whose response is being sent.
type unsentProduce pendingProduce

// Release implements listen.Releaser.
func (p *unsentProduce) Release() {
	if !p.failed.Load() {
		p.phases.observe(&p.s.Requests.Produce)
	}
	(*pendingProduce)(p).recycle()
}

// wait waits until every batch is committed or has failed. complete is false if the request times out first.
func (p *pendingProduce) wait(ctx context.Context) (complete bool, err error) {
	if p.deadline.IsZero() || len(p.done) > 0 {
		select {
		case <-p.done:
			return true, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}

	if p.timer == nil {
		p.timer = time.NewTimer(time.Until(p.deadline))
	} else {
		p.timer.Reset(time.Until(p.deadline))
	}
	defer p.timer.Stop()
	select {
	case <-p.done:
		return true, nil
	case <-p.timer.C:
		p.unblockLater()
		return false, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// timeoutError explains why a batch was not committed in time.
func (a *ack) timeoutError() error {
	if a.to.Role().HasMinISR() {
		return errTimedOut
	}
	return errISRShrank
}

// addLeaderHints names the leaders of the partitions that this broker does not lead (KIP-951).
func (p *pendingProduce) addLeaderHints() {
	if p.version < 10 {
		return
	}
	h := leaderHints{view: &p.s.metadata, listener: p.listener}
	for i := range p.resp.Topics {
		t := &p.resp.Topics[i]
		for j := range t.Partitions {
			if x := &t.Partitions[j]; x.ErrorCode == wire.CodeNotLeaderOrFollower {
				x.CurrentLeader = h.of(t.Name, t.TopicID, p.version >= 13, x.PartitionIndex)
			}
		}
	}
	p.resp.NodeEndpoints = h.nodes
}

// recycle returns p to the pool. No reference to it may remain.
func (p *pendingProduce) recycle() {
	p.resp.Reset()
	clear(p.acks)
	p.order = nil
	p.work = nil
	p.buffer = nil
	p.lease = nil
	p.throttleTime = 0
	p.deadline = time.Time{}
	p.unblocked.Store(false)
	p.failed.Store(false)

	if p.capacity <= maxPooled {
		p.s.pendingProduces.Put(p)
	}
}

// maxPooled is the largest partition capacity of a pooled object, so that one huge request does not pin its memory
// forever.
const maxPooled = 10_000
