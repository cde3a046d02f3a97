package registry

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// replica is the state of one incarnation of _schemas up to an offset. Registry.mu guards the published one.
type replica struct {
	*state
	topic  meta.UUID
	next   int64
	loaded bool  // it has reached the leader's high watermark once
	err    error // why it never will
}

const (
	fetchTimeout = 3 * fetchWait
	// maxSilence is how long a follower may be out of contact. Compaction may have removed tombstones since.
	maxSilence = time.Hour
	// maxDecompressed limits a batch of another registry.
	maxDecompressed = 16 << 20
	// maxLogged is how many skipped records of one load are logged.
	maxLogged = 20
)

// follower applies _schemas to a replica. It publishes the replica only once that is loaded, so a reload never takes
// the published state back in time.
type follower struct {
	*Registry
	own     *replica
	epoch   batch.Epoch
	began   time.Time // loading
	contact time.Time
	logged  int
}

// follow runs until the Registry closes.
func (r *Registry) follow() {
	f := follower{Registry: r}
	for r.ctx.Err() == nil {
		at := r.route()
		switch {
		case f.own == nil || f.own.topic != at.topic:
			f.reload(at)
			f.publish(&replica{state: newState(), topic: at.topic, loaded: !at.exists()})
		case !at.managed && at.epoch != f.epoch, time.Since(f.contact) > maxSilence: // an unclean election truncates the log
			f.reload(at)
		}
		if !at.exists() || f.own.err != nil {
			<-at.ctx.Done()
		} else if err := f.step(at); err != nil {
			r.o.Logger.Debug("cannot fetch _schemas", "err", err)
			r.pause(r.ctx, at)
		}
	}
}

func (f *follower) reload(at *routed) {
	now := time.Now()
	*f = follower{Registry: f.Registry, own: &replica{state: newState(), topic: at.topic}, epoch: at.epoch, began: now, contact: now}
}

func (f *follower) publish(p *replica) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replica = p
	close(f.advanced)
	f.advanced = make(chan struct{})
}

// step fetches and applies the next records.
func (f *follower) step(at *routed) error {
	ctx, cancel := context.WithTimeout(at.ctx, fetchTimeout)
	defer cancel()
	p := f.own
	got, err := f.fetch(ctx, at, rpc.SchemaFetch{Topic: at.topic, From: p.next, Wait: p.loaded})
	if err != nil {
		return err
	}
	f.contact, f.epoch = time.Now(), at.epoch
	if got.Settled && got.End < p.next {
		f.o.Logger.Warn("_schemas has lost records; reloading the schema registry", "applied", p.next, "end", got.End)
		f.reload(at)
		return nil
	}
	from := p.next
	events, next := decodeBatches(got, from)
	f.mu.Lock()
	for _, e := range events {
		p.apply(e)
	}
	p.next = max(p.next, next)
	loaded := !p.loaded && p.next >= got.End
	p.loaded = p.loaded || loaded
	f.mu.Unlock()
	f.logSkipped(from)
	if p.bytes > f.o.Memory/4 {
		err := fmt.Errorf("the schemas in _schemas need more than %d MiB, a quarter of this broker's heap", f.o.Memory>>22)
		f.o.Logger.Error("cannot load the schema registry; give the broker more memory", "err", err)
		f.own = &replica{state: newState(), topic: at.topic, err: err}
		f.publish(f.own)
		return nil
	}
	if loaded {
		f.o.Logger.Info("schema registry loaded", "subjects", len(p.subjects), "versions", p.versions, "managed", at.managed,
			"skipped_records", len(p.unreadable)+len(p.conflicts), "took", time.Since(f.began).Round(time.Millisecond))
	}
	if p.loaded {
		f.publish(p)
	}
	return nil
}

// logSkipped logs the skipped records from an offset on.
func (f *follower) logSkipped(from int64) {
	if f.logged >= maxLogged {
		return
	}
	for _, s := range f.own.skipped() { // only this goroutine changes the state
		if s.Offset >= from && f.logged < maxLogged {
			f.logged++
			f.o.Logger.Warn("skipping a record of _schemas", "offset", s.Offset, "key", s.Key, "reason", s.Reason)
		}
	}
}

// fetch asks the leader, which may be this broker.
func (r *Registry) fetch(ctx context.Context, at *routed, request rpc.SchemaFetch) (got rpc.SchemaRecords, err error) {
	if at.local != nil {
		return r.serveFetch(ctx, request)
	}
	err = r.call(ctx, at, false, rpc.CallSchemaFetch, request, &got)
	return got, err
}

// decodeBatches decodes the records from an offset on. An unreadable batch becomes one unreadable record (R8).
// Compressed batches can be far larger than a fetch, so it may stop early, and then returns the offset to fetch next.
func decodeBatches(got rpc.SchemaRecords, from int64) (_ []event, next int64) {
	var records []batch.Record
	var unreadable []event
	data, decompressed := got.Batches, 0
	for next = got.Next; len(data) > 0; {
		b, err := batch.First(data)
		if err != nil {
			unreadable = append(unreadable, unreadableBatch(from, err))
			break
		}
		if decompressed > 4*fetchBytes {
			next = int64(b.BaseOffset())
			break
		}
		data = data[len(b):]
		if b.Control() || b.Count() == 0 {
			continue
		}
		if b.Codec() != batch.None {
			var plain []byte
			if plain, err = codec.Decode(b.Plain(nil, nil), b.Codec(), b.Records(), maxDecompressed); err == nil {
				b = plain
			}
			decompressed += len(plain)
		}
		if err == nil {
			err = b.Each(func(r batch.Record) bool {
				if int64(r.Offset) >= from {
					records = append(records, r)
				}
				return true
			})
		}
		if err != nil {
			unreadable = append(unreadable, unreadableBatch(int64(b.BaseOffset()), err))
		}
	}
	return append(decodeRecords(records), unreadable...), next
}

func unreadableBatch(offset int64, err error) event {
	return event{offset: offset, spelling: fmt.Sprintf("(the batch at offset %d)", offset), err: err}
}

// decodeRecords decodes records in parallel, because JSON decoding takes most of the time of a load.
func decodeRecords(records []batch.Record) []event {
	events := make([]event, len(records))
	var wg sync.WaitGroup
	for first, step := 0, max(len(records)/4, 64); first < len(records); first += step {
		wg.Go(func() {
			for i, r := range records[first:min(first+step, len(records))] {
				events[first+i] = decodeRecord(int64(r.Offset), r.Key, r.Value)
			}
		})
	}
	wg.Wait()
	return events
}

// position is a point in the history of _schemas. The zero position is before the topic exists.
type position struct {
	topic meta.UUID
	end   int64
}

// await waits until the published state has reached a position.
func (r *Registry) await(ctx context.Context, to position) error {
	for {
		now := r.route().topic
		if to.topic == (meta.UUID{}) {
			to.topic = now // it may have been created since
		}
		r.mu.RLock()
		p, advanced := *r.replica, r.advanced
		r.mu.RUnlock()
		switch {
		case to.topic != now:
			return errNoLeader // the topic was deleted
		case p.topic == now && p.err != nil:
			return p.err
		case p.topic == now && p.loaded && p.next >= to.end:
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return fmt.Errorf("this broker is still reading _schemas: %w", context.Cause(ctx))
		case <-r.ctx.Done():
			return errClosed
		}
	}
}
