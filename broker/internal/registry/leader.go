package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

const (
	fetchWait  = 5 * time.Second // for new records
	fetchBytes = 1 << 20
)

// errUnknownOutcome reports an append that may or may not be committed. After any other error, nothing was written.
var errUnknownOutcome = errors.New("the write was not confirmed, and may still take effect")

// Handle handles a call of another broker. Errors: transport.RemoteError.
func (r *Registry) Handle(ctx context.Context, call int8, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	var response rpc.Message
	var err error
	if call == rpc.CallSchemaFetch {
		var request rpc.SchemaFetch
		if err = rpc.Decode(body, &request); err == nil {
			response, err = r.serveFetch(ctx, request)
		}
	} else {
		var request rpc.SchemaWrite
		if err = rpc.Decode(body, &request); err == nil {
			response, err = r.serveWrite(ctx, request)
		}
	}
	switch {
	case errors.Is(err, errUnknownOutcome):
		return nil, transport.Reject(wire.CodeRequestTimedOut, err)
	case err != nil:
		return nil, transport.Reject(wire.CodeNotLeaderOrFollower, err)
	}
	return rpc.Encode(response), nil
}

// leadership returns this broker's leadership of _schemas.
func (r *Registry) leadership() (*routed, partition.Leadership, error) {
	if at := r.route(); at.local != nil && at.ctx.Err() == nil {
		if l, ok := (partition.Leader{Partition: at.local}).Leadership(); ok && l.Epoch() == at.epoch {
			return at, l, l.Err()
		}
	}
	return nil, partition.Leadership{}, errNoLeader
}

func (r *Registry) serveFetch(ctx context.Context, f rpc.SchemaFetch) (out rpc.SchemaRecords, err error) {
	at, l, err := r.leadership()
	switch {
	case err != nil:
		return out, err
	case at.topic != f.Topic:
		return out, errNoLeader
	case f.Barrier:
		err = r.confirm(ctx, at, l)
		return rpc.SchemaRecords{End: int64(l.HighWatermark()), Settled: true}, err
	case f.Wait:
		awaitRecords(ctx, l, batch.Offset(f.From))
	}
	settled := l.Settled() // before the high watermark is read
	from, end := max(batch.Offset(f.From), l.Start()), l.HighWatermark()
	out = rpc.SchemaRecords{Next: int64(from), End: int64(end), Settled: settled}
	if from >= end {
		return out, nil
	}
	span, err := l.Read(from, end, fetchBytes)
	if err != nil {
		return out, err
	}
	defer span.Release()
	out.Next = int64(span.Next())
	if span.Next() <= from {
		return out, fmt.Errorf("_schemas has no batch at offset %d", from)
	}
	out.Batches, err = span.AppendTo(nil)
	return out, err
}

func awaitRecords(ctx context.Context, l partition.Leadership, from batch.Offset) {
	reader := partition.NewReader()
	defer l.CancelAwait(reader)
	if l.Await(reader, from) && !l.Ended() {
		timer := time.NewTimer(fetchWait)
		defer timer.Stop()
		select {
		case <-reader.C:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// confirm returns nil if the high watermark covers every write that was acknowledged before the call. This broker may
// have been replaced without knowing it, but only by an ISR member, so it asks those.
func (r *Registry) confirm(ctx context.Context, at *routed, l partition.Leadership) error {
	if err := l.AwaitSettled(ctx); err != nil {
		return fmt.Errorf("_schemas has too few in-sync replicas, or a new leader: %w", err)
	}
	if !r.o.Cluster.CaughtUpWith(ctx, l.Role().ISR) {
		return errors.New("the leader of _schemas cannot reach its in-sync replicas")
	}
	if now := r.route(); now.local != at.local || now.epoch != at.epoch {
		return errNoLeader
	}
	return nil
}

// serveWrite executes a write on the leader. A refusal is a result; an error means that another attempt may succeed.
func (r *Registry) serveWrite(ctx context.Context, w rpc.SchemaWrite) (rpc.SchemaResult, error) {
	result, err := r.execute(ctx, w)
	if refusal := (*Error)(nil); errors.As(err, &refusal) {
		return rpc.SchemaResult{Code: int(refusal.Code), Message: refusal.Message}, nil
	}
	return result, err
}

func (r *Registry) execute(ctx context.Context, w rpc.SchemaWrite) (rpc.SchemaResult, error) {
	r.start()
	if !r.route().managed { // it may have just been adopted
		if err := r.catchUpWithController(ctx); err != nil {
			return rpc.SchemaResult{}, err
		}
	}
	at, l, err := r.leadership()
	if err != nil {
		return rpc.SchemaResult{}, err
	}
	if !at.managed {
		return rpc.SchemaResult{}, r.errUnmanaged()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(at.ctx, cancel)()
	if w.Op == opRegister {
		queue := r.subjects[crc32.ChecksumIEEE([]byte(w.Subject))%uint32(len(r.subjects))]
		if err := acquire(ctx, queue); err != nil {
			return rpc.SchemaResult{}, err
		}
		defer func() { <-queue }()
	}
	for {
		if err := l.AwaitSettled(ctx); err != nil {
			return rpc.SchemaResult{}, err
		}
		if err := r.await(ctx, position{at.topic, int64(l.HighWatermark())}); err != nil {
			return rpc.SchemaResult{}, err
		}
		if err := r.skipLostIDs(ctx, at, l, w); err != nil {
			return rpc.SchemaResult{}, err
		}
		var c change
		decide, err := r.prepare(ctx, w)
		if err == nil {
			c, err = r.commit(ctx, at, l, w, decide)
		}
		if errors.Is(err, errOutdated) {
			continue
		}
		if dependsOnAbsence(err) || err == nil && len(c.records) == 0 { // no commit has shown that this broker leads
			err = cmp.Or(r.confirm(ctx, at, l), err)
		}
		return c.result, err
	}
}

func acquire(ctx context.Context, lock chan struct{}) error {
	select {
	case lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for earlier writes: %w", context.Cause(ctx))
	}
}

func (r *Registry) errUnmanaged() error {
	if t := r.o.Topics.Topic(topics.SchemasTopic); t != nil && t.Mirror {
		return Errorf(NotPermitted, "This registry is read-only, because _schemas mirrors another cluster. Register the schema "+
			"there, or run `streambus mirror cutover` for _schemas and then `streambus schema adopt`.")
	}
	return Errorf(NotPermitted, "This registry is read-only, because _schemas may belong to another schema registry. Register "+
		"the schema there, or stop that registry and run `streambus schema adopt`.")
}

// errOutdated reports that the state has changed since prepare.
var errOutdated = errors.New("the registration must be examined again")

// prepare does the slow part of a write on the current state, and returns the rest.
func (r *Registry) prepare(ctx context.Context, w rpc.SchemaWrite) (decide func(*state) (change, error), err error) {
	if w.Op != opRegister {
		return func(s *state) (change, error) { return s.decide(w, r.maxBytes()) }, nil
	}
	want, err := decodeVersion(w.Subject, []byte(w.Value))
	if err != nil {
		return nil, Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	if w.Version == Latest {
		want.Number = Latest
	}
	var v Version
	var exists bool
	var unchecked []int32
	b := r.basis(want)
	err = r.parser.examine(ctx, b, want.Schema, func(x *examination) (err error) {
		v, exists, err = x.register(want, w.Import)
		unchecked = x.unchecked
		return err
	})
	if ctx.Err() != nil { // perhaps because another broker leads now
		return nil, context.Cause(ctx)
	}
	return func(s *state) (change, error) {
		switch {
		case !s.basis(want).equal(b):
			return change{}, errOutdated
		case exists:
			return change{result: rpc.SchemaResult{Value: string(encodeVersion(v))}}, nil
		}
		c, err := s.decideRegister(v, r.maxBytes())
		if err == nil && len(unchecked) > 0 {
			r.o.Logger.Warn("a new schema was not checked against versions that cannot be parsed", "subject", w.Subject,
				"versions", unchecked)
		}
		return c, err
	}, err
}

func (r *Registry) basis(v Version) basis {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.replica.basis(v)
}

// commit decides on the entire log (R3), appends the records as one batch, and waits until that is committed (R2).
func (r *Registry) commit(ctx context.Context, at *routed, l partition.Leadership, w rpc.SchemaWrite,
	decide func(*state) (change, error)) (change, error) {
	if err := acquire(ctx, r.writer); err != nil {
		return change{}, err
	}
	defer func() { <-r.writer }()
	end := position{at.topic, int64(l.Log().EndOffset())}
	if err := r.await(ctx, end); err != nil {
		return change{}, err
	}
	c, err := r.decideAt(end, decide)
	c.result.End = end.end
	if err != nil || len(c.records) == 0 {
		return c, err
	}
	var builder batch.Builder
	for _, record := range c.records {
		builder.Add(r.o.Clock.Stamp(), record.key, record.value)
	}
	committed := partition.NewFuture()
	appended, err := l.Append(builder.Batch(), nil, committed)
	if errors.Is(err, engine.ErrTooLarge) {
		return change{}, Errorf(TooLarge, "The change is too large for one batch. Delete the versions one by one.")
	} else if err != nil {
		return change{}, err
	}
	details := append([]any{"subject", w.Subject}, c.details...)
	if err = committed.Wait(ctx); err == nil && int64(appended.Base) != end.end {
		err = errors.New("another producer wrote to _schemas")
	}
	if err != nil {
		details, err = append(details, "outcome", "unconfirmed"), fmt.Errorf("%w: %w", errUnknownOutcome, err)
	}
	who := w.Caller
	r.o.Audit.Changed(audit.Actor{Principal: who.Principal, Mechanism: who.Mechanism, Address: who.Host,
		Listener: who.Listener, Client: who.Client, Via: who.Broker}, c.audit, details...)
	c.result.End = int64(appended.Last) + 1
	return c, err
}

// decideAt runs decide if the state is exactly at the end of the log.
func (r *Registry) decideAt(end position, decide func(*state) (change, error)) (change, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if (position{r.replica.topic, r.replica.next}) != end {
		return change{}, errors.New("the state does not match the end of _schemas")
	}
	c, err := decide(r.replica.state)
	if len(c.records) > 0 {
		c.records = r.replica.withRepairs(c.records)
	}
	return c, err
}
