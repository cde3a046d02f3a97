package sim

import (
	"bytes"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetchSession is the shell around a replication.Session: the leader's end of one follower connection.
type fetchSession struct {
	p        *process
	to       *fetcher
	out      *conn
	core     *replication.Session[*replica]
	reader   reader
	waiting  []waitingFetch
	records  [][]byte                  // of the response that is being built
	acked    map[*replica]batch.Offset // the last fetch offsets
	woken    bool                      // serve is scheduled
	timerSet bool                      // so is its timer
}

type waitingFetch struct {
	deadline time.Duration
	maxBytes int
}

func newFetchSession(p *process, to *fetcher) *fetchSession {
	f := &fetchSession{p: p, to: to, out: p.w.dial(p, to.p), acked: map[*replica]batch.Offset{}}
	f.core = replication.NewSession[*replica](p.n.id, f)
	f.reader.wake = func() {
		if !f.woken {
			f.woken = true
			p.w.after(0, p, func() { f.woken = false; f.serve() })
		}
	}
	return f
}

// fetch handles a follower's request.
func (f *fetchSession) fetch(req *wire.FetchRequest) {
	w := f.p.w
	f.waiting = append(f.waiting, waitingFetch{w.now + time.Duration(req.MaxWaitMs)*time.Millisecond, int(req.MaxBytes)})
	f.core.Fetch(req, f.p.store.Image().EligibleForISR)
	f.serve()
}

// serve completes the waiting fetches that have something to send or may wait no longer, oldest first.
func (f *fetchSession) serve() {
	w := f.p.w
	if f.out.broken || f.to.p.stopped {
		f.core.Close()
		return
	}
	for len(f.waiting) > 0 {
		x, response := f.waiting[0], new(wire.FetchResponse)
		f.core.Fill(response, f, x.maxBytes)
		if len(response.Topics) == 0 {
			if len(f.waiting) <= replication.MaxWaitingFetches && w.now < x.deadline {
				if !f.timerSet {
					f.timerSet = true
					w.after(x.deadline-w.now, f.p, func() { f.timerSet = false; f.serve() })
				}
				return
			}
			f.core.AddHighWatermarks(response)
		}
		f.splice(response)
		f.waiting = f.waiting[1:]
		f.out.send(func() { f.to.handleResponse(f, response) })
	}
}

// splice puts the records into the response.
func (f *fetchSession) splice(response *wire.FetchResponse) {
	for _, t := range response.Topics {
		for n := range t.Partitions {
			in := &t.Partitions[n]
			if in.RecordsSize > 0 {
				in.Records, f.records = f.records[0], f.records[1:]
			}
		}
	}
}

// Read implements replication.Records, as partition.Leader.ReadForFollower does.
func (f *fetchSession) Read(r *replica, epoch batch.Epoch, from batch.Offset, maxBytes int) (int, batch.Offset, error) {
	w := f.p.w
	switch {
	case !r.role.Leads() || r.role.Epoch != epoch:
		return 0, 0, partition.ErrNotLeader
	case r.removed:
		return 0, 0, r.Err()
	case from < r.log.start:
		return 0, 0, engine.ErrOffsetOutOfRange
	}
	var out []byte
	next := from
	for _, e := range r.log.read(from, r.readableEnd(), 1+w.rng.IntN(5)) { // a read ends with its segment
		b := w.encode(e)
		if len(out) > 0 && len(out)+len(b) > maxBytes {
			break
		}
		if !r.log.verify(e) {
			if len(out) > 0 {
				break
			}
			return 0, 0, engine.ErrCorrupt
		}
		out, next = append(out, b...), e.next
	}
	if len(out) == 0 { // a short log that an unclean election has chosen may end with offsets that were compacted away
		if len(r.log.read(from, r.log.flushed, 1)) == 0 {
			next = max(from, r.log.flushed)
		}
		if out = r.role.FinalGap(r.log, r.log.erased, from, next); out == nil || r.Err() != nil {
			return 0, next, r.Err()
		}
	}
	w.cover(severalFetches, from > f.acked[r])
	if w.limits.has(&corruption) && !w.faultsOff && w.chance(200) { // a bit flips after the verification, in memory or on the wire
		out[valueByte] ^= 1
	}
	f.records = append(f.records, out)
	return len(out), next, nil
}

// The following methods implement replication.Host.

func (f *fetchSession) Lookup(topic wire.UUID, index int32) (*replica, error) {
	at := decisions.Partition{Topic: meta.UUID(topic), Index: index}
	if r := f.p.replicas[at]; r != nil && f.p.offline[at] == nil {
		return r, nil
	}
	return nil, partition.ErrNotLeader
}

func (f *fetchSession) RecordFetch(r *replica, at partition.Position, eligible partition.EligibleFunc) (*partition.Diverged, error) {
	diverged, err := r.role.ValidateFetch(r.log, at)
	if diverged == nil && err == nil {
		f.acked[r] = at.End
		f.p.w.cover(ackAhead, at.End > r.log.flushed)
		e := at.Fetched(&r.role, r.log, eligible, f.p.monotonic())
		e.LeaderHeld = r.heldEnd()
		r.step(e)
	}
	return diverged, err
}

func (f *fetchSession) Await(r *replica, from batch.Offset) {
	if r.Err() == nil && r.role.Leads() && max(r.sendable, r.log.reported, r.log.flushed) <= from {
		r.register(&f.reader, from)
	} else {
		f.reader.markReady(r)
	}
}

func (f *fetchSession) CancelAwait(r *replica)     { r.cancelAwait(&f.reader) }
func (f *fetchSession) TakeReady(n int) []*replica { return f.reader.take(n) }

func (f *fetchSession) Code(err error) wire.ErrorCode {
	switch {
	case errors.Is(err, engine.ErrOffsetOutOfRange):
		return wire.CodeOffsetOutOfRange
	case errors.Is(err, partition.ErrFencedEpoch):
		return wire.CodeFencedLeaderEpoch
	case errors.Is(err, partition.ErrUnknownEpoch):
		return wire.CodeUnknownLeaderEpoch
	case errors.Is(err, partition.ErrNotLeader), errors.Is(err, partition.ErrClosed):
		return wire.CodeNotLeaderOrFollower
	}
	return wire.CodeKafkaStorageError
}

// valueByte is the position in a batch of the last byte of its largest timestamp.
const valueByte = 42

// encode returns an entry as a real batch, with its value as the timestamp. Callers must not modify it.
func (w *world) encode(e entry) batch.Batch {
	if e.rewritten != "" {
		return batch.Batch(e.rewritten)
	}
	b := w.encoded[e]
	if b != nil {
		return b
	}
	if x, ok := w.payloads[e.value].(change); ok {
		b = x.batch(e.value)
	} else {
		var records batch.Builder
		for range e.next - e.base {
			records.Add(time.UnixMilli(int64(e.value)), nil, nil)
		}
		b = records.Batch()
	}
	b.Stamp(e.base, e.epoch)
	w.encoded[e] = b
	return b
}

// decode reverses encode.
func (w *world) decode(b batch.Batch) entry {
	e := entry{base: b.BaseOffset(), next: b.NextOffset(), epoch: b.LeaderEpoch(), value: uint64(b.MaxTimestamp())}
	if _, keyed := w.payloads[e.value].(change); e.placeholder() || keyed && !bytes.Equal(b, w.encode(e)) {
		e.rewritten = string(b)
	}
	return e
}
