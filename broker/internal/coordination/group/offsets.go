package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// TopicPartition identifies a partition by topic name.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Committed is one committed offset.
type Committed struct {
	TopicPartition
	TopicID  consumer.ID // zero if unknown, as in records of older releases
	Offset   batch.Offset
	Epoch    batch.Epoch
	Metadata string

	bound binding // see Coordinator.Bind
}

// recreated reports whether the topic has been recreated since the commit.
func (c Committed) recreated(now *consumer.Image) bool {
	t, exists := now.Topic(c.Topic)
	return exists && c.TopicID != consumer.ID{} && c.TopicID != t.ID
}

// Offsets stores the committed offsets of groups. It is safe for concurrent use.
type Offsets struct {
	writer *writer
	topics func() *consumer.Image // current topic metadata; set by Start

	mu    sync.Mutex
	cache offsetCache

	dropping atomic.Int32 // batches of tombstones that are appended, but not yet applied

	loaded map[string]*loadedGroup // groups read by OpenOffsets, until Start takes them
}

func newOffsets(log Log, c clock.Clock) *Offsets {
	return &Offsets{writer: &writer{log: log, clock: clock.OrSystem(c)}, topics: new(Limits).image, cache: newOffsetCache(),
		loaded: map[string]*loadedGroup{}}
}

// Has reports whether the group has committed, pending or in-flight offsets.
func (o *Offsets) Has(group string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cache.byGroup[group] != nil
}

// Get returns the group's committed offset for a partition.
func (o *Offsets) Get(group string, tp TopicPartition) (c Committed, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s, ok := o.cache.get(group).offsets.get(tp)
	return s.Committed, ok
}

// All returns the group's committed offsets, sorted by topic and partition.
func (o *Offsets) All(group string) []Committed {
	all := o.Fetch(group, nil, false)
	out := make([]Committed, len(all))
	for i, f := range all {
		out[i] = f.Committed
	}
	return out
}

// Fetched is the result for one partition. Offset and Epoch are -1 on an error or if nothing is committed.
type Fetched struct {
	Committed
	Err error // nil or ErrUnstable
}

// Fetch returns the group's offsets for the requested partitions in request order or, for nil, all of them sorted. If
// stable is set, a partition with a pending transactional offset gets ErrUnstable (KIP-447) and the client retries.
// Offsets of an earlier topic with the same name are hidden, since their tombstones may be late or missing.
func (o *Offsets) Fetch(group string, requested []TopicPartition, stable bool) []Fetched {
	now := o.topics()
	o.mu.Lock()
	defer o.mu.Unlock()
	out := o.cache.get(group).fetch(requested, stable)
	if requested == nil {
		return slices.DeleteFunc(out, func(f Fetched) bool { return f.recreated(now) })
	}
	for i, f := range out {
		if f.recreated(now) {
			out[i].Committed = noOffset(f.TopicPartition)
		}
	}
	return out
}

// Names returns the sorted IDs of the groups that have offsets.
func (o *Offsets) Names() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(maps.Keys(o.cache.byGroup))
}

// partitionsOf returns the partitions for which the group has a committed, pending or in-flight offset.
func (o *Offsets) partitionsOf(group string) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cache.get(group).all()
}

// existing returns those of the given partitions for which the group has offsets.
func (o *Offsets) existing(group string, all []TopicPartition) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cache.get(group).existing(all)
}

// expired returns the group's expired offsets. remaining reports whether it has others.
func (o *Offsets) expired(group string, now clock.Clock, retention time.Duration, since time.Time,
	subscribed func(string) bool) (due []TopicPartition, remaining bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cache.get(group).expired(now, retention, since, subscribed)
}

// Commit writes a group's offsets atomically, without validating membership. It notifies w when they are durable and
// visible to Fetch (G5), unless it returns an error from the engine.
func (o *Offsets) Commit(group string, all []Committed, w partition.Waiter) error {
	return o.commit(group, 0, all, w)
}

func (o *Offsets) commit(group string, retention time.Duration, all []Committed, w partition.Waiter) error {
	rows, kvs := offsetRecords(group, all, o.writer.clock.Stamp(), retention)
	return o.writeInFlight(group, rows, w, func(apply func(error)) error { return o.writer.write(kvs, apply) },
		func() { o.cache.put(group, rows...) })
}

func offsetRecords(group string, all []Committed, now time.Time, retention time.Duration) (rows []stored, kvs []keyValue) {
	ms, expire := now.UnixMilli(), int64(0)
	if retention > 0 {
		expire = now.Add(retention).UnixMilli()
	}
	rows = make([]stored, len(all))
	for i, c := range all {
		rows[i] = stored{Committed: c, committedMs: ms, expireMs: expire}
	}
	return rows, recordsOf(group, rows)
}

func recordsOf(group string, rows []stored) []keyValue {
	kvs, values := make([]keyValue, len(rows)), make([]boundOffset, len(rows))
	for i, s := range rows {
		values[i] = boundOffset{record.OffsetValue{
			Offset: int64(s.Offset), Epoch: int32(s.Epoch), Metadata: s.Metadata, CommitMs: s.committedMs, ExpireMs: s.expireMs,
			HasExpiry: s.expireMs > 0, Topic: s.TopicID,
		}, s.bound}
		kvs[i] = keyValue{offsetKey(group, s.TopicPartition), &values[i]}
	}
	return kvs
}

// boundOffset is the record of a committed offset. Its binding is the record header "epoch", a big-endian int32, because
// the value's version with an expiry has no tagged fields. Kafka's tools and older releases ignore the header.
// It is -1 for beyondLog, and omitted for zero. Release 0.8 also writes a header "flags", so that name must not be reused.
type boundOffset struct {
	record.OffsetValue
	bound binding
}

const bindingHeader = "epoch"

// readHeaders sets the binding from the headers of a boundOffset.
func (c *Committed) readHeaders(r batch.Record) {
	for _, h := range r.Headers() {
		if string(h.Key) == bindingHeader && len(h.Value) == 4 {
			c.bound = bindTo(batch.Epoch(binary.BigEndian.Uint32(h.Value)))
			if c.bound <= 0 {
				c.bound = beyondLog
			}
		}
	}
}

func offsetKey(group string, tp TopicPartition) record.Key {
	return record.Key{Kind: record.Offset, Group: group, Name: tp.Topic, Partition: tp.Partition}
}

// Producer identifies a transactional producer.
type Producer struct {
	ID    batch.ProducerID
	Epoch batch.ProducerEpoch
}

// txnCommit writes a group's offsets atomically in a producer's transaction, without validating membership. It notifies
// w when they are durable; they take effect when Marker commits the transaction. Errors: as for Commit, and
// engine.ErrFencedProducer.
func (o *Offsets) txnCommit(group string, p Producer, all []Committed, w partition.Waiter) error {
	now := o.writer.clock.Stamp()
	rows, kvs := offsetRecords(group, all, now, 0)
	b := batch.Builder{ProducerID: p.ID, ProducerEpoch: p.Epoch, BaseSequence: batch.NoSequence, Sequenced: true, Transactional: true}
	built, err := build(&b, now, kvs)
	if err != nil {
		return err
	}
	if built == nil {
		w.Done(nil)
		return nil
	}
	return o.writeInFlight(group, rows, w, func(apply func(error)) error { return o.writer.append(built, apply) },
		func() { o.cache.putPending(group, p.ID, rows...) })
}

// Marker ends a producer's transaction, which applies or discards its pending offsets. It notifies w when the marker is
// durable and applied. A marker without an open transaction is written too, and is harmless. number is as for
// batch.NumberedMarker. Errors: the log's.
func (o *Offsets) Marker(p Producer, coordinatorEpoch int32, number int64, commit bool, w partition.Waiter) error {
	kind := batch.Abort
	if commit {
		kind = batch.Commit
	}
	return o.writer.append(batch.NumberedMarker(kind, p.ID, p.Epoch, coordinatorEpoch, number, o.writer.clock.Stamp()), func(err error) {
		if err == nil {
			o.mu.Lock()
			o.cache.completeTxn(p.ID, commit)
			o.mu.Unlock()
		}
		w.Done(err)
	})
}

// removeBatch is the maximum number of offset tombstones in one batch.
const removeBatch = 1000

// drop writes tombstones for a group's offsets, then the records in more, and removes the offsets once the tombstones
// are durable. It notifies w after the last batch. If it returns an error, w is not called and some offsets may already
// be deleted.
func (o *Offsets) drop(group string, all []TopicPartition, more []keyValue, w partition.Waiter) error {
	o.writer.mu.Lock()
	defer o.writer.mu.Unlock()
	return o.dropLocked(group, all, more, w)
}

// dropLocked is drop for a caller that holds writer.mu.
func (o *Offsets) dropLocked(group string, all []TopicPartition, more []keyValue, w partition.Waiter) error {
	for chunk := range slices.Chunk(all, removeBatch) {
		kvs := make([]keyValue, len(chunk))
		for i, tp := range chunk {
			kvs[i] = keyValue{key: offsetKey(group, tp)}
		}
		last := chunk[len(chunk)-1] == all[len(all)-1]
		o.dropping.Add(1)
		err := o.writer.writeWith(o.writer.appendLocked, kvs, func(err error) {
			if err == nil {
				o.mu.Lock()
				o.cache.remove(group, chunk...)
				o.mu.Unlock()
			}
			o.dropping.Add(-1)
			if last && len(more) == 0 {
				w.Done(err)
			}
		})
		if err != nil {
			o.dropping.Add(-1)
			return err
		}
	}
	if len(all) > 0 && len(more) == 0 {
		return nil
	}
	return o.writer.writeWith(o.writer.appendLocked, more, w.Done)
}

// groupsOf returns the groups that have committed or pending offsets for any of the topics.
func (o *Offsets) groupsOf(topics []string) (groups []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, topic := range topics {
		groups = slices.AppendSeq(groups, maps.Keys(o.cache.byTopic[topic]))
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// dropTopics deletes these groups' offsets of deleted topics.
func (o *Offsets) dropTopics(groups []string, gone func(Committed) bool) {
	for _, id := range groups {
		if len(o.obsolete(id, gone)) == 0 {
			continue // skip the writer's lock, which a stalled append may hold
		}
		if o.dropObsolete(id, gone) != nil {
			return // the engine reports a full or failed disk, and the offsets expire later
		}
	}
}

func (o *Offsets) dropObsolete(group string, gone func(Committed) bool) error {
	o.writer.mu.Lock() // no commit for a recreated topic may come between the check and the tombstones
	defer o.writer.mu.Unlock()
	due := o.obsolete(group, gone)
	if len(due) == 0 {
		return nil
	}
	return o.dropLocked(group, due, nil, partition.NewFuture())
}

// obsolete returns the partitions whose offsets in the group all belong to deleted topics.
func (o *Offsets) obsolete(group string, is func(Committed) bool) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.cache.get(group).obsolete(is)
}

// writeInFlight calls write to append a group's offsets, and calls commit under o.mu once they are durable. It records
// the offsets as in flight before the append, because a later tombstone would follow them in the log and its writer
// must know about them. w and the errors are as for write.
func (o *Offsets) writeInFlight(group string, rows []stored, w partition.Waiter, write func(apply func(error)) error, commit func()) error {
	o.mu.Lock()
	o.cache.getOrCreate(group).addInFlight(rows)
	o.cache.index(group, rows)
	o.mu.Unlock()
	finish := func(err error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		g := o.cache.getOrCreate(group)
		g.removeInFlight(rows)
		if err == nil {
			commit()
		} else {
			failed := make([]TopicPartition, len(rows))
			for i, s := range rows {
				failed[i] = s.TopicPartition
			}
			o.cache.unindex(group, g, slices.Values(failed))
		}
		o.cache.removeIfEmpty(group, g)
	}
	err := write(func(err error) {
		finish(err)
		w.Done(err)
	})
	if err != nil {
		finish(err)
	}
	return err
}

// addInFlight records offsets that are about to be appended.
func (g *groupOffsets) addInFlight(rows []stored) {
	if g.inFlight == nil {
		g.inFlight = make(map[TopicPartition][]Committed, len(rows))
	}
	for _, s := range rows {
		g.inFlight[s.TopicPartition] = append(g.inFlight[s.TopicPartition], s.Committed)
	}
}

// removeInFlight undoes addInFlight once the append has succeeded or failed.
func (g *groupOffsets) removeInFlight(rows []stored) {
	for _, s := range rows {
		all := g.inFlight[s.TopicPartition]
		at := slices.Index(all, s.Committed)
		if all = slices.Delete(all, at, at+1); len(all) == 0 {
			delete(g.inFlight, s.TopicPartition)
		} else {
			g.inFlight[s.TopicPartition] = all
		}
	}
}
