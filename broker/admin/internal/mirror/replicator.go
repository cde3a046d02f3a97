package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// stream replicates one partition between two leaders, until its first error.
type stream struct {
	source, target route
	next           int64 // the offset to fetch; only its fetcher uses it

	// The replicator's lock guards these.
	written       int64 // the target's end offset
	highWatermark int64 // the source's
	confirmed     bool  // a fetch and its write have succeeded
}

// delivery is a chunk on its way to the target.
type delivery struct {
	*stream
	fetched
	offset    int64 // where it was fetched
	targetEnd int64
	requested time.Time
}

// sink writes deliveries to the target and returns the failures.
type sink func(context.Context, []delivery) map[partitionID]error

// replicator runs the streams, with one fetcher for each broker of the source.
type replicator struct {
	source  *Cluster
	sink    sink
	gapless bool          // the sink refuses gaps, so they need no lease
	wake    chan struct{} // signaled when a stream stops with an error or first catches up, or an audit ends
	wg      sync.WaitGroup

	mu       sync.Mutex
	streams  map[partitionID]*stream
	errs     map[partitionID]error // why the last stream stopped, until another one is confirmed
	leases   map[partitionID]*lease
	blocked  map[partitionID]bool      // at a gap, until an audit has passed
	caughtUp map[partitionID]time.Time // when the target last had all that the source had
	fetchers map[int32]bool
	records  map[string]int64 // replicated by this process, by topic
}

func newReplicator(source *Cluster, sink sink) *replicator {
	return &replicator{
		source: source, sink: sink, wake: make(chan struct{}, 1), streams: map[partitionID]*stream{},
		errs: map[partitionID]error{}, fetchers: map[int32]bool{}, records: map[string]int64{},
		leases: map[partitionID]*lease{}, blocked: map[partitionID]bool{}, caughtUp: map[partitionID]time.Time{},
	}
}

// start begins streams that continue the target logs. They end with ctx.
func (r *replicator) start(ctx context.Context, streams []*stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range streams {
		r.streams[s.source.partitionID] = s
		if leader := s.source.leader; !r.fetchers[leader] {
			r.fetchers[leader] = true
			r.wg.Go(func() { r.run(ctx, leader) })
		}
	}
}

func newStream(source, target *partitionLog) *stream {
	return &stream{
		source: source.route, target: target.route,
		next: max(source.start, target.end), written: target.end, highWatermark: source.end,
	}
}

// retain stops every stream whose routes are not the given ones, and forgets the errors of partitions without routes.
func (r *replicator) retain(routes map[partitionID][2]route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, s := range r.streams {
		if routes[id] != [2]route{s.source, s.target} {
			delete(r.streams, id)
		}
	}
	// What the replicator knows about a partition says nothing about that of a re-created topic.
	for id, l := range r.leases {
		if now, ok := routes[id]; ok && now[0].topicID != l.source.topicID {
			delete(r.leases, id)
			delete(r.blocked, id)
			delete(r.caughtUp, id)
		}
	}
	for id := range r.errs {
		if _, ok := routes[id]; !ok {
			delete(r.errs, id)
		}
	}
}

// stop ends the stream of a partition, if it has one.
func (r *replicator) stop(id partitionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.streams, id)
}

// leaseOf returns a partition's lease, which is empty if its source has a new leader. The caller holds mu.
func (r *replicator) leaseOf(source route) *lease {
	l := r.leases[source.partitionID]
	if l == nil || l.source != source {
		l = &lease{source: source}
		r.leases[source.partitionID] = l
	}
	return l
}

// observe applies a source's delete.retention.ms. It returns the lease, and whether the partition waits for an audit.
func (r *replicator) observe(source route, retention time.Duration) (lease, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.leaseOf(source)
	l.observe(retention)
	return *l, r.blocked[source.partitionID]
}

// waiting reports whether a partition waits for an audit.
func (r *replicator) waiting(id partitionID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.blocked[id]
}

// admitGap reports whether a target log may continue after a gap. If not, the partition waits for an audit.
func (r *replicator) admitGap(source route, targetEnd int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	ok := r.gapless || r.leaseOf(source).covers(targetEnd, time.Now())
	if !ok {
		r.blocked[source.partitionID] = true
	}
	return ok
}

// grant installs the leases that audits have earned.
func (r *replicator) grant(leases []lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range leases {
		r.leases[l.source.partitionID] = &l
		delete(r.blocked, l.source.partitionID)
	}
}

// streamState is a copy of what the replicator knows about a partition.
type streamState struct {
	running, confirmed     bool
	written, highWatermark int64
	err                    error
	caughtUp               time.Time
}

func (r *replicator) state(id partitionID) streamState {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.streams[id]; s != nil {
		return streamState{true, s.confirmed, s.written, s.highWatermark, r.errs[id], r.caughtUp[id]}
	}
	return streamState{err: r.errs[id], caughtUp: r.caughtUp[id]}
}

func (r *replicator) written(id partitionID) int64 { return r.state(id).written }

// errorOf returns why a topic or one of its partitions is not being replicated. It prefers a permanent error.
func (r *replicator) errorOf(t *topic) (first error) {
	if t.action != actionFollow {
		return t.err
	}
	for i, target := range t.target.logs {
		err := cmp.Or(t.source.logs[i].err, target.err, r.state(target.partitionID).err)
		if permanent(err) {
			return err
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (r *replicator) replicated(topic string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[topic]
}

// run replicates what one broker of the source leads, until it leads no stream. It fetches while it writes.
func (r *replicator) run(ctx context.Context, leader int32) {
	fetches := make(chan []delivery)
	var writer sync.WaitGroup
	writer.Go(func() {
		for deliveries := range fetches {
			r.write(ctx, deliveries)
		}
	})
	defer writer.Wait()
	defer close(fetches)
	for ctx.Err() == nil {
		streams := r.ledBy(leader)
		if len(streams) == 0 {
			return
		}
		cursors := make([]cursor, len(streams))
		for i, s := range streams {
			cursors[i] = cursor{s.source, s.next}
		}
		requested := time.Now()
		results := r.source.fetch(ctx, leader, cursors, partitionFetchBytes, fetchWait)
		deliveries := make([]delivery, 0, len(results))
		for _, s := range streams {
			if f, ok := results[s.source.partitionID]; f.err != nil {
				r.fail(ctx, s, f.err)
			} else if ok {
				deliveries = append(deliveries, delivery{stream: s, fetched: f, offset: s.next, requested: requested})
				s.next = f.next
			}
		}
		fetches <- deliveries
	}
}

// ledBy returns the streams of a source broker in random order, so that none starves when responses are full. If there
// are none, it retires the fetcher.
func (r *replicator) ledBy(leader int32) (streams []*stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.streams {
		if s.source.leader == leader {
			streams = append(streams, s)
		}
	}
	if len(streams) == 0 {
		delete(r.fetchers, leader)
	}
	return streams
}

func (r *replicator) write(ctx context.Context, deliveries []delivery) {
	if ctx.Err() != nil {
		return
	}
	var pending []delivery
	r.mu.Lock()
	// What a stream fetched before it stopped would leave a gap.
	deliveries = slices.DeleteFunc(deliveries, func(d delivery) bool { return r.streams[d.source.partitionID] != d.stream })
	for _, d := range deliveries {
		d.stream.highWatermark = max(d.stream.highWatermark, d.fetched.highWatermark)
		d.targetEnd = d.written
		if d.chunk.next > d.offset {
			pending = append(pending, d)
		}
	}
	r.mu.Unlock()
	withheld := map[partitionID]bool{}
	pending = slices.DeleteFunc(pending, func(d delivery) bool {
		id := d.source.partitionID
		if d.gaps && !r.admitGap(d.source, d.targetEnd) {
			withheld[id] = true
			r.fail(ctx, d.stream, fmt.Errorf("%s: %w", id, errUnaudited))
		}
		return withheld[id]
	})
	failures := r.sink(ctx, pending)
	for _, d := range pending {
		if err := failures[d.source.partitionID]; err != nil {
			r.fail(ctx, d.stream, err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range deliveries {
		id := d.source.partitionID
		if failures[id] != nil || withheld[id] {
			continue
		}
		r.records[id.topic] += d.records
		d.confirmed = true
		if d.chunk.next > d.offset {
			d.written = d.chunk.next
		}
		if r.streams[id] == d.stream {
			delete(r.errs, id)
			if d.chunk.next >= d.fetched.highWatermark {
				r.leaseOf(d.source).renew(d.written, d.requested)
				if r.caughtUp[id].IsZero() { // the state should say so soon
					r.requestRound()
				}
				r.caughtUp[id] = d.requested
			}
		}
	}
}

// fail stops a stream. An error that only reflects the end of the mirror is not a failure of the partition.
func (r *replicator) fail(ctx context.Context, s *stream, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id := s.source.partitionID; r.streams[id] == s && ctx.Err() == nil {
		delete(r.streams, id)
		r.errs[id] = err
		if !permanent(err) {
			r.requestRound()
		}
	}
}

func (r *replicator) requestRound() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// mirrorSink writes batches to mirror topics as they are.
func mirrorSink(target *Cluster) sink {
	return func(ctx context.Context, deliveries []delivery) map[partitionID]error {
		payloads := make([]payload, len(deliveries))
		for i, d := range deliveries {
			payloads[i] = payload{d.target, append(preamble(d.chunk, d.offset, d.targetEnd), d.batches...)}
		}
		failures := map[partitionID]error{}
		for id, p := range target.produce(ctx, payloads, true) {
			if p.err != nil {
				failures[id] = p.err
			}
		}
		return failures
	}
}
