package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetchVersion is the Fetch version used between brokers.
const fetchVersion = 17

// fetcher replicates the partitions of one leader.
type fetcher struct {
	manager *Manager
	leader  int32
	woken   chan struct{} // partitions were added or removed

	mu         sync.Mutex // held while a response is applied, so that remove waits for that; not held during a realignment
	replicas   map[control.Partition]*replica
	ids        map[*partition.Partition]control.Partition // index into replicas: a failover removes thousands at once
	removed    []control.Partition                        // since the last fetch
	pending    []*replica                                 // to be included in the next fetch
	delayed    []*replica
	realigning realignments

	// Used only by the fetch loop.
	conn         *connection // nil if not connected
	newSession   bool        // no fetch was sent on conn yet
	brokerEpoch  int64       // the one that the fetches so far carried
	reader       *partition.Reader
	flushing     []*replica // replicas with unflushed responses
	reachability reachability
	rateChecked  time.Time // when throttled replicas last checked for a new rate
}

// replica is a partition that this broker replicates. A fetch names it once at the start, and again after the flush of
// each response.
type replica struct {
	partition.Follower
	id              control.Partition
	delayedUntil    time.Time     // end of its backoff or throttle delay
	rate            int64         // the throttle rate behind that delay; negative if it is not throttled
	lastErr         error         // the error behind its backoff
	full            bool          // the last response failed for lack of disk space or file descriptors
	notReadyBackoff time.Duration // the last backoff for errLeaderNotReady
	removed         bool
	start           batch.Offset // the log start offset last reported to the leader
	realign         func() error // a pending realignment, which suspends its fetches, or nil
	// retry realign until it succeeds: no fetch response would reveal that the log must be discarded
	rebuild bool
	free    func() // if not nil, called when the realignment of a removed replica ends

	pipelined  bool // the last response was appended, so the leader may keep its send position
	continuity partition.Continuity
	unflushed  []batch.Offset // the log's end after each response that is not acknowledged yet
	flushing   bool           // it is in fetcher.flushing
}

func newFetcher(m *Manager, leader int32) *fetcher {
	return &fetcher{manager: m, leader: leader, woken: make(chan struct{}, 1),
		replicas: map[control.Partition]*replica{}, ids: map[*partition.Partition]control.Partition{},
		realigning: realignments{running: map[*partition.Partition]*replica{}}, reader: partition.NewReader()}
}

func (f *fetcher) wake() {
	select {
	case f.woken <- struct{}{}:
	default:
	}
}

func (f *fetcher) add(p *partition.Partition, at control.Partition, rebuild bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &replica{Follower: partition.Follower{Partition: p}, id: at, rebuild: rebuild, rate: -1}
	f.replicas[at], f.ids[p] = r, at
	if rebuild {
		epoch := p.Epoch()
		f.scheduleRealignment(r, func() error {
			return f.reset(r, epoch, 0, nil, "the replica is corrupt or its initial sync was interrupted")
		})
		return
	}
	f.pending = append(f.pending, r)
	f.wake()
}

// remove stops fetching a partition. If a realignment is still running, it returns false and calls free when that ends.
func (f *fetcher) remove(p *partition.Partition, free func()) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.ids[p]
	delete(f.ids, p)
	if r := f.replicas[at]; r != nil && r.Partition == p {
		delete(f.replicas, at)
		r.removed = true
		f.removed = append(f.removed, at)
	}
	p.CancelAwait(f.reader)
	f.wake()
	r := f.realigning.running[p]
	if r != nil {
		r.free = free
	}
	return r == nil
}

// maxInFlight limits the outstanding fetches. Later ones carry acknowledgements while earlier ones wait for records.
// The leader completes the first when the last arrives, so an acknowledgement can always be sent.
const maxInFlight = 3

// run is the fetch loop. It ends when the Manager is closed.
func (f *fetcher) run() {
	defer f.disconnect()
	for f.manager.ctx.Err() == nil {
		wait, err := f.maybeFetch()
		if err != nil {
			f.fail(err)
			continue
		}
		timer := time.NewTimer(wait)
		var responses <-chan error
		if f.conn != nil {
			responses = f.conn.received
		}
		select {
		case err := <-responses:
			if err == nil {
				err = f.handleResponse(&f.conn.response, f.conn.buffer)
			}
			if err != nil {
				f.fail(err)
				break
			}
			f.reachability.recovered(f)
			f.conn.done()
			f.acknowledgeFlushed()
		case <-f.reader.C:
			f.reader.TakeReady(1 << 20)
			f.acknowledgeFlushed()
		case <-timer.C:
		case <-f.woken:
		case <-f.manager.ctx.Done():
		}
		timer.Stop()
	}
}

// reconnectDelay is the pause between connection attempts.
const reconnectDelay = 50 * time.Millisecond

// fail closes a broken connection and pauses before the next attempt.
func (f *fetcher) fail(err error) {
	wasUp := f.conn != nil && time.Since(f.conn.opened) > reconnectDelay
	f.disconnect()
	if f.manager.ctx.Err() == nil {
		f.manager.o.Disconnected(f.leader, err)
	}
	if wasUp { // reconnect immediately, to learn whether the leader's process has died
		return
	}
	if f.manager.ctx.Err() == nil {
		f.reachability.failed(f, err)
	}
	select {
	case <-time.After(reconnectDelay):
	case <-f.manager.ctx.Done():
	}
}

func (f *fetcher) disconnect() {
	if f.conn != nil {
		f.conn.close()
		f.conn = nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refetchAll() // a new connection starts a new fetch session
}

// refetchAll includes all replicas in the next fetch, as probes. Callers hold mu.
func (f *fetcher) refetchAll() {
	f.pending, f.flushing = f.pending[:0], f.flushing[:0]
	f.delayed = slices.DeleteFunc(f.delayed, func(r *replica) bool { return r.realign == nil })
	for _, r := range f.replicas {
		r.pipelined, r.unflushed, r.flushing = false, nil, false
		if r.realign == nil {
			f.pending = append(f.pending, r)
		}
	}
}

// maybeFetch sends a fetch if there is something new to report, or none is outstanding. wait is the time until the next
// delay ends.
func (f *fetcher) maybeFetch() (wait time.Duration, err error) {
	f.mu.Lock()
	wait = f.releaseDelayed()
	// the leader ignores fetches with an older broker epoch
	if brokerEpoch := f.manager.o.BrokerEpoch(); brokerEpoch != f.brokerEpoch {
		f.brokerEpoch = brokerEpoch
		f.refetchAll()
	}
	f.deferUnflushed()
	idle := len(f.replicas) == 0 || len(f.replicas) == len(f.delayed)
	if len(f.replicas) == 0 { // the leader has been replaced
		f.reachability = reachability{}
	}
	due := len(f.pending) > 0 || len(f.removed) > 0
	f.mu.Unlock()
	if open := f.conn != nil && f.conn.inFlight > 0; idle && !open || open && !due || f.conn != nil && f.conn.inFlight == maxInFlight {
		return wait, nil
	}
	ctx, cancel := context.WithTimeout(f.manager.ctx, requestTimeout)
	defer cancel()
	if f.conn == nil {
		if err := f.connect(ctx); err != nil {
			return wait, err
		}
	}
	if err := f.conn.conn.Send(ctx, f.request(), fetchVersion); err != nil {
		return wait, err
	}
	f.conn.inFlight++
	return wait, nil
}

// requestTimeout limits connecting, sending, and a response's delay beyond MaxWait.
const requestTimeout = 10 * time.Second

func (f *fetcher) connect(ctx context.Context) error {
	leader := f.manager.o.Target(f.leader)
	if leader.Address == "" {
		return fmt.Errorf("address of broker %d is unknown", f.leader)
	}
	conn, err := f.manager.o.Dialer.Dial(ctx, leader)
	if err != nil {
		return err
	}
	f.manager.o.Connected(f.leader)
	f.conn, f.newSession = newConnection(conn, f.manager.o.MaxWait+requestTimeout, f.manager.budget), true
	return nil
}

// request builds an incremental fetch of the pending replicas.
func (f *fetcher) request() *wire.FetchRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	req := &wire.FetchRequest{
		ReplicaID: f.manager.o.Node, ReplicaEpoch: f.brokerEpoch, MaxWaitMs: int32(f.manager.o.MaxWait.Milliseconds()), MinBytes: 1,
		MaxBytes: int32(f.manager.o.MaxBytes), SessionEpoch: 1,
	}
	if f.newSession {
		req.SessionEpoch, f.newSession = 0, false
	}
	f.deferUnflushed() // again: a partition may have been added while the fetcher connected
	for _, r := range f.pending {
		if r.removed || r.realign != nil {
			continue
		}
		pos := r.Position()
		r.start = r.Start()
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != wire.UUID(r.id.Topic) {
			req.Topics = append(req.Topics, wire.FetchRequestTopic{TopicID: wire.UUID(r.id.Topic)})
		}
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, wire.FetchRequestPartition{
			PartitionIndex: r.id.Index, CurrentLeaderEpoch: int32(pos.Epoch), FetchOffset: int64(pos.End),
			LastFetchedEpoch:  int32(pos.LastEpoch),
			PartitionMaxBytes: int32(f.maxBytes(r)), LogStartOffset: int64(r.start), WindowBytes: int32(f.window(r)),
		})
	}
	for _, at := range f.removed {
		req.ForgottenTopics = append(req.ForgottenTopics, wire.FetchRequestForgottenTopic{TopicID: wire.UUID(at.Topic),
			Partitions: []int32{at.Index}})
	}
	clear(f.pending)
	f.pending, f.removed = f.pending[:0], nil
	return req
}

// releaseDelayed resumes the replicas whose delay has ended, and returns the time until the next one ends. Callers hold
// mu.
func (f *fetcher) releaseDelayed() (next time.Duration) {
	next = time.Hour
	now := time.Now()
	checkRates := now.Sub(f.rateChecked) >= rateCheckInterval
	if checkRates {
		f.rateChecked = now
	}
	f.delayed = slices.DeleteFunc(f.delayed, func(r *replica) bool {
		left := r.delayedUntil.Sub(now)
		if r.rate >= 0 && left > 0 {
			if left = min(left, rateCheckInterval); checkRates && f.rate(r) != r.rate {
				left = 0
			}
		}
		if left > 0 && !r.removed {
			next = min(next, left)
			return false
		}
		r.delayedUntil, r.rate = time.Time{}, -1
		if r.realign != nil {
			f.scheduleRealignment(r, r.realign)
		} else {
			f.pending = append(f.pending, r)
		}
		return true
	})
	return next
}

// handleResponse applies a fetch response, whose records are in buf.
func (f *fetcher) handleResponse(response *wire.FetchResponse, buf *buffer) error {
	if response.ErrorCode != wire.CodeNone {
		return fmt.Errorf("leader returned %v", response.ErrorCode)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range response.Topics {
		t := &response.Topics[i]
		for j := range t.Partitions {
			r, in := f.replicas[control.Partition{Topic: meta.UUID(t.TopicID), Index: t.Partitions[j].PartitionIndex}], &t.Partitions[j]
			if r == nil || r.realign != nil {
				continue
			}
			epoch := r.Epoch()
			if in.Tags == nil || in.Tags.CurrentLeader == nil || batch.Epoch(in.Tags.CurrentLeader.LeaderEpoch) != epoch {
				continue // F2: the response is from an older leader epoch, and a new fetch follows
			}
			if in.ErrorCode == wire.CodeOffsetOutOfRange && !partition.MustRestart(r.Log(), batch.Offset(in.LogStartOffset)) {
				continue // the log has grown since that fetch, and the next one reports it
			}
			if !r.continuity.Continues(batch.Offset(in.Tags.Covers.From), r.Log().EndOffset()) {
				f.rewind(r)
				continue
			}
			if realign := f.realignmentFor(r, epoch, in); realign != nil {
				f.scheduleRealignment(r, realign)
				continue
			}
			f.handlePartition(r, epoch, in, buf)
		}
	}
	return nil
}

// rewind makes the leader send from this log's end again, after a response that does not continue the log (F4). A
// partition that is backing off does so when its backoff ends. Callers hold mu.
func (f *fetcher) rewind(r *replica) {
	if r.pipelined = false; !time.Now().Before(r.delayedUntil) {
		f.pending = append(f.pending, r)
	}
}

// handlePartition applies one partition's records, high watermark and log start offset. Callers hold mu.
func (f *fetcher) handlePartition(r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition, buf *buffer) {
	err := f.receive(r, epoch, in, buf)
	if errors.Is(err, engine.ErrFull) { // deleting what the leader has deleted may be the only way to free space
		r.UpdateLogStart(epoch, batch.Offset(in.LogStartOffset))
	}
	if err != nil {
		f.backOff(r, err)
		return
	}
	if in.HighWatermark >= 0 {
		r.UpdateHighWatermark(epoch, batch.Offset(in.HighWatermark))
		start := batch.Offset(in.LogStartOffset)
		r.UpdateLogStart(epoch, start)
		if start > r.start && len(in.Records) == 0 { // report the new log start offset soon: DeleteRecords waits for it
			r.delayedUntil, r.rate = time.Now().Add(trimDelay), -1
			f.delayed = append(f.delayed, r)
		}
	}
	r.lastErr, r.notReadyBackoff = nil, 0
}

func (f *fetcher) receive(r *replica, epoch batch.Epoch, in *wire.FetchResponsePartition, buf *buffer) error {
	switch {
	case in.ErrorCode == wire.CodeNotLeaderOrFollower, in.ErrorCode == wire.CodeUnknownLeaderEpoch, in.ErrorCode == wire.CodeUnknownTopicID:
		return fmt.Errorf("%w: it returned %v", errLeaderNotReady, in.ErrorCode)
	case in.ErrorCode != wire.CodeNone:
		return fmt.Errorf("leader returned %v", in.ErrorCode)
	case len(in.Records) == 0:
		return nil
	}
	if err := r.Receive(epoch, in.Records, buf); err != nil {
		return err
	}
	r.full, r.delayedUntil = false, time.Time{} // ends any backoff
	f.manager.received.Add(uint64(len(in.Records)))
	r.pipelined = true
	r.continuity.Appended(batch.Offset(in.Tags.Covers.Next))
	f.awaitFlush(r, r.Log().EndOffset())
	f.applyThrottle(r, len(in.Records))
	return nil
}

// trimDelay is roughly how long advancing a log start offset takes.
const trimDelay = 5 * time.Millisecond

// errLeaderNotReady reports that the metadata of the leader or of this broker is behind.
var errLeaderNotReady = errors.New("the leader has not applied its leadership yet")

// initialBackoff is the first backoff after errLeaderNotReady; it doubles from there.
const initialBackoff = 2 * time.Millisecond

// fullBackoff is the minimum backoff of a replica outside the ISR whose disk stays full. That may last for hours, and
// each retry costs the leader a read, for thousands of partitions.
const fullBackoff = 5 * time.Second

// backOff delays a replica after an error. Callers hold mu.
func (f *fetcher) backOff(r *replica, err error) {
	backoff := f.manager.o.Backoff
	exhausted := errors.Is(err, engine.ErrFull) || errors.Is(err, engine.ErrResourceExhausted)
	if exhausted && r.full && !f.inSync(r) {
		backoff = max(backoff, fullBackoff)
	}
	if errors.Is(err, errLeaderNotReady) { // clients are waiting for this
		r.notReadyBackoff = min(max(2*r.notReadyBackoff, initialBackoff), backoff)
		backoff = r.notReadyBackoff
	}
	r.delayedUntil, r.rate, r.pipelined = time.Now().Add(backoff), -1, false
	f.pending = slices.DeleteFunc(f.pending, func(x *replica) bool { return x == r })
	if exhausted && !r.full && r.realign == nil {
		r.full = true
		f.pending = append(f.pending, r) // immediately: producers wait for this replica until the leader knows
	} else {
		f.delayed = append(f.delayed, r)
	}
	// the text includes the free space, which changes
	full := errors.Is(err, engine.ErrFull) && errors.Is(r.lastErr, engine.ErrFull)
	if r.lastErr == nil || r.lastErr.Error() != err.Error() && !full {
		level := f.manager.o.Logger.Debug
		if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrFull) {
			level = f.manager.o.Logger.Warn
		}
		level("cannot replicate partition; backing off", "partition", r.Log().Name(), "leader", f.leader, "err", err)
	}
	r.lastErr = err
}

// deferUnflushed holds back the partitions that are to fetch without a window, until their logs are flushed. The leader
// responds from the fetch offset and compares the logs only up to there, so an unflushed tail from an older epoch would
// escape the divergence check. Callers hold mu.
func (f *fetcher) deferUnflushed() {
	f.pending = slices.DeleteFunc(f.pending, func(r *replica) bool {
		if r.removed || r.realign != nil || f.window(r) > 0 || r.Err() != nil {
			return false
		}
		end := r.Log().EndOffset()
		if !r.AwaitFlush(f.reader, end) {
			return false
		}
		r.unflushed = r.unflushed[:0]
		f.awaitFlush(r, end)
		return true
	})
}

// awaitFlush schedules an acknowledgement for when the log is flushed up to end. Callers hold mu.
func (f *fetcher) awaitFlush(r *replica, end batch.Offset) {
	if r.unflushed = append(r.unflushed, end); !r.flushing {
		r.flushing, f.flushing = true, append(f.flushing, r)
	}
}

// acknowledgeFlushed schedules a fetch for the partitions that have flushed at least one whole response.
func (f *fetcher) acknowledgeFlushed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.flushing = slices.DeleteFunc(f.flushing, func(r *replica) bool {
		n := 0
		for n < len(r.unflushed) && !r.removed && !r.AwaitFlush(f.reader, r.unflushed[n]) {
			n++
		}
		switch {
		case n == 0:
		case time.Now().Before(r.delayedUntil):
			f.delayed = append(f.delayed, r) // throttled
		default:
			f.pending = append(f.pending, r)
		}
		r.unflushed = slices.Delete(r.unflushed, 0, n)
		r.flushing = len(r.unflushed) > 0 && !r.removed
		return !r.flushing
	})
}
