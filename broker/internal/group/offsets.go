package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/group/record"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/batch"
)

// TopicPartition is what an offset is committed for.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Committed is one committed offset.
type Committed struct {
	TopicPartition
	TopicID  consumer.ID // zero: not known, as in records of older releases
	Offset   batch.Offset
	Epoch    batch.Epoch
	Metadata string
}

// replaced says that another topic has the name by now.
func (c Committed) replaced(now *consumer.Image) bool {
	t, exists := now.Topic(c.Topic)
	return exists && c.TopicID != consumer.ID{} && c.TopicID != t.ID
}

// Offsets is what groups have committed. Its methods may be called by any goroutine.
type Offsets struct {
	lanes  lanes
	topics func() *consumer.Image // that there are now; the Coordinator says

	mu      sync.Mutex
	ledgers ledgers

	found map[string]*found // groups that were read when it was opened; taken by the Coordinator
}

func newOffsets(logs Logs, now func() time.Time) *Offsets {
	if now == nil {
		now = time.Now
	}
	return &Offsets{lanes: lanes{logs: logs, now: now}, topics: new(Limits).image, ledgers: newLedgers(), found: map[string]*found{}}
}

// Has says that the group has committed anything, or has a transaction under way that would.
func (o *Offsets) Has(group string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ledgers.byGroup[group] != nil
}

// Get gives what the group has committed for a partition.
func (o *Offsets) Get(group string, tp TopicPartition) (c Committed, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s, ok := o.ledgers.of(group).offsets[tp]
	return s.Committed, ok
}

// All gives all that the group has committed, by topic and partition.
func (o *Offsets) All(group string) []Committed {
	all := o.Fetch(group, nil, false)
	out := make([]Committed, len(all))
	for i, f := range all {
		out[i] = f.Committed
	}
	return out
}

// Fetched is the answer for one partition. Without a committed offset, or with an error, Offset and Epoch are -1.
type Fetched struct {
	Committed
	Err error // nil or ErrUnstable
}

// Fetch gives what the group has committed for the partitions asked for, in their order, or, for nil, all, by topic and partition. With
// stable, a partition for which a transaction under way has an offset is ErrUnstable (KIP-447): the client asks again. What was committed for an
// older topic of the same name is not given: a tombstone may not have come, or not yet.
func (o *Offsets) Fetch(group string, asked []TopicPartition, stable bool) []Fetched {
	now := o.topics()
	o.mu.Lock()
	defer o.mu.Unlock()
	out := o.ledgers.of(group).fetch(asked, stable)
	if asked == nil {
		return slices.DeleteFunc(out, func(f Fetched) bool { return f.replaced(now) })
	}
	for i, f := range out {
		if f.replaced(now) {
			out[i].Committed = nothing(f.TopicPartition)
		}
	}
	return out
}

// Names lists the groups that have committed anything, sorted.
func (o *Offsets) Names() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(maps.Keys(o.ledgers.byGroup))
}

// partitionsOf lists all that a group has offsets for, decided or not, or soon.
func (o *Offsets) partitionsOf(group string) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ledgers.of(group).all()
}

// having keeps of partitions those that the group has offsets for.
func (o *Offsets) having(group string, all []TopicPartition) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ledgers.of(group).having(all)
}

// expired lists the offsets of a group that have expired. left says that the group keeps others.
func (o *Offsets) expired(group string, now time.Time, retention time.Duration, since time.Time, reads func(string) bool) (due []TopicPartition, left bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ledgers.of(group).expired(now, retention, since, reads)
}

// Commit writes offsets of a group, all or none, without asking the group. w is told when they are durable and Fetch gives them (G5);
// on an error it is not called. Errors: the engine's, those of making the topic.
func (o *Offsets) Commit(ctx context.Context, group string, all []Committed, w partition.Waiter) error {
	l, err := o.lanes.of(ctx, group)
	if err != nil {
		return err
	}
	return o.commit(l, group, 0, all, w)
}

func (o *Offsets) commit(l *lane, group string, retention time.Duration, all []Committed, w partition.Waiter) error {
	rows, pairs := offsetRecords(group, all, l.now(), retention)
	return o.announced(group, rows, w, func(apply func(error)) error { return l.write(pairs, apply) }, func() { o.ledgers.put(group, rows...) })
}

func offsetRecords(group string, all []Committed, now time.Time, retention time.Duration) (rows []stored, pairs []pair) {
	ms, expire := now.UnixMilli(), int64(0)
	if retention > 0 {
		expire = now.Add(retention).UnixMilli()
	}
	rows, pairs = make([]stored, len(all)), make([]pair, len(all))
	for i, c := range all {
		rows[i] = stored{Committed: c, committedMs: ms, expireMs: expire}
		pairs[i] = pair{offsetKey(group, c.TopicPartition), &record.OffsetValue{
			Offset: int64(c.Offset), Epoch: int32(c.Epoch), Metadata: c.Metadata, CommitMs: ms, ExpireMs: expire, HasExpiry: expire > 0, Topic: c.TopicID,
		}}
	}
	return rows, pairs
}

func offsetKey(group string, tp TopicPartition) record.Key {
	return record.Key{Kind: record.Offset, Group: group, Name: tp.Topic, Partition: tp.Partition}
}

// Producer is who has a transaction under way.
type Producer struct {
	ID    batch.ProducerID
	Epoch batch.ProducerEpoch
}

// txnCommit writes offsets of a group as part of a producer's transaction, all or none, without asking the group. w is told when they are
// durable: they count when Marker commits the transaction. Errors: as for Commit, and engine.ErrFencedProducer.
func (o *Offsets) txnCommit(l *lane, group string, p Producer, all []Committed, w partition.Waiter) error {
	now := l.now()
	rows, pairs := offsetRecords(group, all, now, 0)
	b := batch.Builder{ProducerID: p.ID, ProducerEpoch: p.Epoch, BaseSequence: batch.NoSequence, Sequenced: true, Transactional: true}
	built, err := build(&b, now, pairs)
	if err != nil {
		return err
	}
	if built == nil {
		w.Done(nil)
		return nil
	}
	return o.announced(group, rows, w, func(apply func(error)) error { return l.append(built, apply) }, func() { o.ledgers.begin(l, group, p.ID, rows...) })
}

// Marker ends a producer's transaction in a partition of __consumer_offsets: its offsets count, or vanish. w is told when the marker
// is durable and applied. A marker for which there is nothing to end is written all the same, and harmless. number is that of batch.NumberedMarker.
// Errors: ErrNotAvailable where there is no such partition, and the engine's.
func (o *Offsets) Marker(ctx context.Context, index int, p Producer, coordinatorEpoch int32, number int64, commit bool, w partition.Waiter) error {
	all, err := o.lanes.all(ctx, true)
	if err != nil {
		return err
	}
	if index < 0 || index >= len(all) {
		return fmt.Errorf("%w: __consumer_offsets has %d partitions, not %d", ErrNotAvailable, len(all), index)
	}
	l, kind := all[index], batch.Abort
	if commit {
		kind = batch.Commit
	}
	return l.append(batch.NumberedMarker(kind, p.ID, p.Epoch, coordinatorEpoch, number, l.now()), func(err error) {
		if err == nil {
			o.mu.Lock()
			o.ledgers.end(l, p.ID, commit)
			o.mu.Unlock()
		}
		w.Done(err)
	})
}

// removeBatch is how many offsets one batch of tombstones takes out.
const removeBatch = 1000

// drop writes tombstones for offsets of a group, followed by more records of the group, and takes the offsets out when they are
// durable. w is told after the last batch; on an error it is not called, and some of the offsets may be gone.
func (o *Offsets) drop(l *lane, group string, all []TopicPartition, more []pair, w partition.Waiter) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return o.dropHeld(l, group, all, more, w)
}

// dropHeld is drop for who holds l.mu.
func (o *Offsets) dropHeld(l *lane, group string, all []TopicPartition, more []pair, w partition.Waiter) error {
	for chunk := range slices.Chunk(all, removeBatch) {
		pairs := make([]pair, len(chunk))
		for i, tp := range chunk {
			pairs[i] = pair{key: offsetKey(group, tp)}
		}
		last := chunk[len(chunk)-1] == all[len(all)-1]
		err := l.writeBy(l.appendHeld, pairs, func(err error) {
			if err == nil {
				o.mu.Lock()
				o.ledgers.remove(group, chunk...)
				o.mu.Unlock()
			}
			if last && len(more) == 0 {
				w.Done(err)
			}
		})
		if err != nil {
			return err
		}
	}
	if len(all) > 0 && len(more) == 0 {
		return nil
	}
	return l.writeBy(l.appendHeld, more, w.Done)
}

// groupsOf lists the groups that have offsets of any of these topics, decided or not.
func (o *Offsets) groupsOf(topics []string) (groups []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, topic := range topics {
		groups = slices.AppendSeq(groups, maps.Keys(o.ledgers.byTopic[topic]))
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// dropTopics takes out what these groups have committed for topics that are gone.
func (o *Offsets) dropTopics(ctx context.Context, groups []string, gone func(Committed) bool) {
	for _, id := range groups {
		if len(o.gone(id, gone)) == 0 {
			continue // who has none does not wait for an append that the disk holds up
		}
		l, err := o.lanes.of(ctx, id)
		if err == nil {
			err = o.dropGone(l, id, gone)
		}
		if err != nil {
			return // the disk is full or has failed, which the engine tells; the offsets expire
		}
	}
}

func (o *Offsets) dropGone(l *lane, group string, gone func(Committed) bool) error {
	l.mu.Lock() // no commit for a new topic comes between the look and the tombstones
	defer l.mu.Unlock()
	due := o.gone(group, gone)
	if len(due) == 0 {
		return nil
	}
	return o.dropHeld(l, group, due, nil, partition.NewFuture())
}

// gone lists the partitions for which the group has offsets of topics that are gone only.
func (o *Offsets) gone(group string, is func(Committed) bool) []TopicPartition {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ledgers.of(group).gone(is)
}
