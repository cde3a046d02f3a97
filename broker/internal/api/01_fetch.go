package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/quota"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetching is a fetch request that waits its turn, and then for enough to send. All of it runs in the connection's writer,
// which has nothing else to do: responses leave in order.
type fetching struct {
	caller
	s        *Server
	corr     int32
	version  int16
	frame    *listen.Frame // holds the names
	deadline time.Time
	req      wire.FetchRequest
	asked    asked         // what is read: of the request, or of its session
	open     *fetchSession // nil: none, or one yet to be made
	held     time.Duration // for how long the client is held up (throttle.go)
	maxBytes int           // of records in the response
	memory   reservation
	listed   int // aborted transactions in the response
	listable int // those for which memory is reserved
	resp     wire.FetchResponse
	spans    fetchedSpans
	cuts     []wire.Cut
	left     []engine.AbortedTxn // of one partition
	room     int                 // partitions that these have memory for
	now      bool                // answer without waiting: something is wrong, or nothing was asked
	early    bool                // some of it this broker is about to lead
	awaited  bool                // that was waited for
	ahead    bool                // the consumer has more of some of it than this follower
}

var fetchings = sync.Pool{New: func() any { return new(fetching) }}

// fetch takes the request in; Finish does the rest.
func fetch(r *request) (listen.Pending, error) {
	if err := r.session.order.none(r.ctx, &r.session.order.unasked); err != nil { // for the others there are answers, which leave first
		return nil, err
	}
	f := fetchings.Get().(*fetching)
	err := r.decodeWithin(0, elementBytes, func(most int) (int, error) { return f.req.DecodeCounted(r.version, r.body, most) })
	if err != nil {
		return nil, err
	}
	if f.req.ReplicaID >= 0 && r.id.Broker {
		defer func() {
			f.req.Reset()
			fetchings.Put(f)
		}()
		return replicate(r, &f.req)
	}
	names := 0
	for i := range f.req.Topics {
		names += len(f.req.Topics[i].Name)
	}
	if err := r.reserve(2 * names); err != nil { // the response echoes them
		return nil, err
	}
	f.memory, r.memory = r.memory, reservation{} // it may grow while the fetch is answered
	f.memory.stallsAfter(memory.StallTime)
	f.asked.topics, f.caller = f.req.Topics, r.caller
	f.s, f.corr, f.version, f.frame = r.s, r.corr, r.version, r.frame
	f.deadline = time.Now().Add(time.Duration(f.req.MaxWaitMs) * time.Millisecond)
	r.frame.Retain()
	return f, nil
}

// Ready implements listen.Pending: it is not known without reading.
func (f *fetching) Ready() bool { return false }

func (f *fetching) throttle(d time.Duration) { f.held = max(f.held, d) }

// Finish implements listen.Pending.
func (f *fetching) Finish(ctx context.Context, o *listen.Out) error {
	defer f.recycle(o)
	if code := checkFetch(f.s, &f.req); code != wire.CodeNone {
		f.shape(code)
		f.resp.ErrorCode = code
	} else if err := f.answer(ctx); err != nil {
		return err
	}
	if f.spans.bytes > 0 {
		f.throttle(f.charge(quota.Fetch, f.spans.bytes))
	}
	f.hint()
	f.resp.ThrottleTimeMs = throttleMs(f.held)
	var buf []byte
	buf, f.cuts = wire.AppendFetchFrame(o.Bytes(), f.cuts[:0], f.corr, &f.resp, f.version)
	o.SetBytes(buf)
	f.s.Requests.Response(wire.KeyFetch, &f.resp)
	f.spans.splice(o, f.cuts)
	return nil
}

// recycle lets go of everything. The reservation lasts until o is sent.
func (f *fetching) recycle(o *listen.Out) {
	if f.memory.lease != nil {
		f.memory.stallsAfter(memory.StallTime)
		o.Hold(f.memory.lease)
	}
	f.spans.drop()
	f.frame.Release()
	f.req.Reset()
	f.resp.Reset()
	if f.room > mostRoom || cap(f.left) > mostRoom {
		return
	}
	*f = fetching{req: f.req, resp: f.resp, spans: f.spans, cuts: f.cuts, left: f.left, room: f.room}
	fetchings.Put(f)
}

// checkFetch gives what is wrong with the whole request. A client that says it is a follower is refused: by its offsets it would
// move the high watermark (CVE-2018-1288).
func checkFetch(s *Server, req *wire.FetchRequest) wire.ErrorCode {
	switch {
	case req.ReplicaID >= 0:
		return wire.CodeClusterAuthorizationFailed
	case req.IsolationLevel != readUncommitted && req.IsolationLevel != readCommitted:
		return s.codeOf(errIsolation)
	}
	return wire.CodeNone
}

// answer reads what the request, or its session, asks for.
func (f *fetching) answer(ctx context.Context) error {
	var code wire.ErrorCode
	var whole asked
	if f.req.SessionEpoch > 0 {
		if err := f.memory.resize(ctx, f.memory.bytes+f.s.sessions.size(f.id.Principal, f.req.SessionID)*elementBytes); err != nil {
			return err
		}
		f.memory.stallsAfter(memory.StallTime)
	}
	if f.open, whole, code = f.s.sessions.begin(f.id.Principal, &f.req, f.version >= 13, time.Now()); code != wire.CodeNone {
		f.resp.ErrorCode, f.resp.Topics = code, f.resp.Topics[:0]
		return nil
	}
	if f.open != nil {
		f.asked = whole
	}
	f.maxBytes = max(min(int(f.req.MaxBytes), f.s.Limits.FetchBytes, f.s.Quotas.MaxFetchBytes(f.id.User(), f.client)), 0)
	owed := f.debt(quota.Fetch)
	if f.throttle(owed); owed > 0 {
		f.resp.Topics = f.resp.Topics[:0]
	} else if err := f.poll(ctx); err != nil {
		return err
	}
	switch {
	case f.open != nil && owed > 0:
	case owed > 0:
		return nil
	case f.open != nil:
		f.s.sessions.finish(f.open, &f.resp)
	case f.req.SessionEpoch == 0:
		f.open = f.s.sessions.create(f.id.Principal, &f.req, &f.resp, f.version >= 13, time.Now())
	}
	if f.open != nil {
		f.resp.SessionID = f.open.id
	}
	return nil
}

// shape makes the response's shape, with code in every partition.
func (f *fetching) shape(code wire.ErrorCode) {
	f.resp.Topics = sized(&f.room, f.resp.Topics, len(f.asked.topics))
	for i, t := range f.asked.topics {
		out := &f.resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = sized(&f.room, out.Partitions, len(t.Partitions))
		for j, p := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex, out.Partitions[j].ErrorCode = p.PartitionIndex, code
			out.Partitions[j].HighWatermark = -1
		}
	}
}

// againTime is how long a client waits for an error that it knows already. One that cannot learn at the moment who leads would else ask thousands of
// times a second, just when a broker is lost.
const againTime = 100 * time.Millisecond

// poll reads until there is enough, something is wrong, or time is up.
func (f *fetching) poll(ctx context.Context) error {
	until := time.Now().Add(againTime)
	f.renew()
	for {
		again := f.read()
		if f.early {
			f.await(ctx)
			continue
		}
		left := time.Until(f.deadline)
		if again {
			left = min(left, time.Until(until))
		}
		if f.now || f.spans.bytes >= f.enough() || left <= 0 {
			return nil
		}
		more, err := f.wait(ctx, left)
		if err != nil {
			return err
		}
		if again := f.renew(); !more && !again { // what was read may not be the client's to see any more
			if f.ahead {
				f.read() // which sends the consumer back to the leader
			}
			return nil
		}
	}
}

func (f *fetching) enough() int { return min(int(f.req.MinBytes), f.maxBytes) }

// read fills the response from what is committed at this moment. again: something is wrong that the client knows already.
func (f *fetching) read() (again bool) {
	f.spans.drop()
	f.shape(wire.CodeNone)
	f.ahead, f.listed = false, 0
	for i := range f.asked.topics {
		t := &f.asked.topics[i]
		denied := f.mayTopic(acl.Read, t.Name, t.TopicID, f.version >= 13)
		for j := range t.Partitions {
			out := &f.resp.Topics[i].Partitions[j]
			var span engine.Span
			var from *partition.Partition
			err := denied
			if err == nil {
				span, from, err = f.one(t, &t.Partitions[j], out)
			}
			if err != nil {
				refuseFetched(f.s, t, out, err)
				known := f.asked.knows(len(f.spans.all), out.ErrorCode)
				again, f.now = again || known, f.now || !known
				f.early = f.early || !known && !f.awaited && f.s.Cluster != nil && early(err)
			}
			f.spans.add(span, from)
		}
	}
	f.now = f.now || len(f.spans.all) == 0
	return again
}

// await waits a moment for what this broker is about to lead.
func (f *fetching) await(ctx context.Context) {
	f.early, f.awaited, f.now = false, true, false
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	f.s.layout.catchUp(ctx)
	_ = f.s.Topics.Until(ctx, func() bool {
		return !slices.ContainsFunc(f.asked.topics, func(t wire.FetchRequestTopic) bool {
			return slices.ContainsFunc(t.Partitions, func(in wire.FetchRequestPartition) bool {
				topic, _, err := f.s.layout.leads(t.Name, t.TopicID, f.version >= 13, in.PartitionIndex, batch.Epoch(max(in.CurrentLeaderEpoch, -1)))
				return err != nil && f.s.layout.soon(topic, in.PartitionIndex)
			})
		})
	})
}

// hint tells who leads the partitions that this broker does not.
func (f *fetching) hint() {
	if f.s.Cluster == nil || f.version < 16 {
		return
	}
	h := hints{in: &f.s.layout, at: f.id.Listener}
	for i := range f.resp.Topics {
		t := &f.resp.Topics[i]
		for j := range t.Partitions {
			if x := &t.Partitions[j]; x.ErrorCode == wire.CodeNotLeaderOrFollower || x.ErrorCode == wire.CodeFencedLeaderEpoch {
				if leader := h.of(t.Name, t.TopicID, true, x.PartitionIndex); leader != nil {
					x.Tags = &wire.FetchResponseTags{CurrentLeader: leader}
				}
			}
		}
	}
	f.resp.NodeEndpoints = h.nodes
}

// refuseFetched turns a response partition into an error.
func refuseFetched(s *Server, t *wire.FetchRequestTopic, out *wire.FetchResponsePartition, err error) {
	index := out.PartitionIndex
	out.Default() // offsets beside an error are none to go by
	out.PartitionIndex, out.ErrorCode, out.HighWatermark = index, s.codeOf(err), -1
	if out.ErrorCode == wire.CodeKafkaStorageError {
		name := string(t.Name) // new clients name topics by their ids
		if topic := s.Topics.ByID(meta.UUID(t.TopicID)); topic != nil {
			name = topic.Name
		}
		s.Logger.Error("cannot read a partition", "topic", name, "partition", out.PartitionIndex, "err", err)
	}
}

// one reads one partition. The first batch of the whole response is sent however large it is, or a consumer could never get
// past it; others only as far as they fit (KIP-74).
//
// Of a consumer of committed records the last stable offset is the end, and it is told which transactions below were aborted (KIP-98).
func (f *fetching) one(t *wire.FetchRequestTopic, in *wire.FetchRequestPartition, out *wire.FetchResponsePartition) (engine.Span, *partition.Partition, error) {
	p, err := f.partition(t, in.PartitionIndex)
	if err != nil {
		return engine.Span{}, nil, err
	}
	if err := p.Err(); err != nil {
		return engine.Span{}, nil, err
	}
	if err := p.Role().CheckEpoch(batch.Epoch(max(in.CurrentLeaderEpoch, -1))); err != nil {
		return engine.Span{}, nil, err
	}
	high, stable := p.Ends()
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = int64(high), int64(stable), int64(p.Start())
	upper := high
	if f.req.IsolationLevel == readCommitted {
		upper = stable
	}
	from := batch.Offset(in.FetchOffset)
	if from >= upper {
		if err := f.s.checkTailable(p); err != nil {
			return engine.Span{}, nil, err
		}
	}
	if id := f.elsewhere(p, from, high); id != meta.NoBroker {
		f.now, out.PreferredReadReplica = true, id
		return engine.Span{}, nil, nil
	}
	if from > upper && (from <= high || !p.Role().Leads()) {
		return engine.Span{}, nil, nil
	}
	fits := max(min(int(in.PartitionMaxBytes), f.maxBytes-f.spans.bytes), 0)
	if fits == 0 && f.spans.bytes > 0 {
		return engine.Span{}, nil, nil
	}
	span, err := p.Read(from, upper, fits)
	if err != nil {
		return engine.Span{}, nil, err
	}
	if span.Size() > fits && f.spans.bytes > 0 {
		span.Release()
		return engine.Span{}, nil, nil
	}
	if f.req.IsolationLevel == readCommitted {
		if span, err = f.aborted(p, span, from, upper, out); err != nil {
			return engine.Span{}, nil, err
		}
	}
	out.RecordsSize = span.Size()
	return span, p, nil
}

// Isolation levels: consumers of committed records are not to see what was aborted, or may be yet.
const (
	readUncommitted = 0
	readCommitted   = 1
)

var errIsolation = errors.New("the isolation level must be 0 (read_uncommitted) or 1 (read_committed)")

// abortedBytes is the memory for one aborted transaction in a response: found, listed and encoded.
const abortedBytes = 96

// aborted lists the transactions that the consumer must skip in span. If there is no memory for that list, it shortens the span to its first
// batch. It releases the span on an error.
func (f *fetching) aborted(p *partition.Partition, span engine.Span, from, upper batch.Offset, out *wire.FetchResponsePartition) (_ engine.Span, err error) {
	f.left, err = p.Log().Aborted(f.left[:0], from, span.Next())
	if more := f.listed + len(f.left) - f.listable; err == nil && more > 0 {
		if f.memory.tryResize(f.memory.bytes + more*abortedBytes) {
			f.listable += more
			f.memory.stallsAfter(memory.StallTime)
		} else {
			span.Release()
			if span, err = p.Read(from, upper, 1); err != nil {
				return engine.Span{}, err
			}
			f.left, err = p.Log().Aborted(nil, from, span.Next())
		}
	}
	if err != nil {
		span.Release()
		return engine.Span{}, err
	}
	f.listed += len(f.left)
	out.AbortedTransactions = make([]wire.AbortedTransaction, 0, len(f.left)) // none is not null
	for _, a := range f.left {
		out.AbortedTransactions = append(out.AbortedTransactions, wire.AbortedTransaction{ProducerID: int64(a.ProducerID), FirstOffset: int64(a.First)})
	}
	return span, nil
}

func (f *fetching) partition(t *wire.FetchRequestTopic, i int32) (*partition.Partition, error) {
	topic, err := f.s.layout.topic(t.Name, t.TopicID, f.version >= 13)
	if err != nil {
		return nil, err
	}
	p, err := topic.Partition(i)
	if err == nil && !p.Role().Leads() && !f.mayFollow(p) {
		return nil, partition.ErrNotLeader
	}
	return p, err
}

// wait waits until one of the partitions has more than was read; more is false when time is up or the broker goes down.
func (f *fetching) wait(ctx context.Context, left time.Duration) (more bool, err error) {
	defer f.session.parked.leave()
	if !f.park() {
		return true, nil // something came, or went, meanwhile
	}
	return f.session.parked.wait(ctx, left, f.s.Draining)
}

// park waits on every partition for more than the high watermark that was read. It is false as soon as one has more.
func (f *fetching) park() bool {
	for i := range f.asked.topics {
		t := &f.asked.topics[i]
		for j := range t.Partitions {
			if f.resp.Topics[i].Partitions[j].ErrorCode != wire.CodeNone {
				continue // the client knows it (again)
			}
			p, err := f.partition(t, t.Partitions[j].PartitionIndex)
			if err != nil || !f.session.parked.on(p, batch.Offset(f.resp.Topics[i].Partitions[j].HighWatermark)) {
				return false
			}
		}
	}
	return true
}
