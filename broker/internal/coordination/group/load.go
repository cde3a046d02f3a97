package group

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/engine/batch"
)

// loadedGroup is a group's state as read from the log.
type loadedGroup struct {
	classic      *record.ClassicValue
	consumer     consumer.Stored
	shareRecords share.Stored
	share        *share.Group // from shareRecords, at the end of the load
	updated      time.Time    // timestamp of its latest record
}

// OpenOffsets loads the committed offsets, and the groups that Start then takes over. A nil clock is the system's.
func OpenOffsets(log Log, c clock.Clock) (_ *Offsets, err error) {
	o := newOffsets(log, c)
	if err := o.loader().replay(); err != nil {
		return nil, fmt.Errorf("committed offsets: %w", err)
	}
	for id, f := range o.loaded {
		if f.share, err = f.shareRecords.Restore(); err != nil {
			return nil, fmt.Errorf("share group %q: %w", id, err)
		}
	}
	return o, nil
}

// loader applies the batches of the partition, before the Offsets are shared.
type loader struct {
	log    Log
	cache  *offsetCache
	loaded map[string]*loadedGroup
	// The latest value of each share partition, by its encoded key; nil for a tombstone. A busy queue fills the log
	// with these records, so only the latest are decoded.
	shareStates map[string]*[]byte
	// Consecutive offset tombstones of one group are applied together, because each removal may scan the group's offsets.
	tombstoneGroup string
	tombstones     []TopicPartition
}

func (o *Offsets) loader() *loader {
	return &loader{log: o.writer.log, cache: &o.cache, loaded: o.loaded, shareStates: map[string]*[]byte{}}
}

// replay applies the partition's log. Errors: the log's, record.ErrRecord.
func (l *loader) replay() error {
	if err := l.log.Replay(l.load); err != nil {
		return err
	}
	l.applyTombstones()
	for key, value := range l.shareStates {
		k, _, _ := record.DecodeKey([]byte(key)) // record has validated it
		if err := l.group(k, *value, time.Time{}); err != nil {
			return err
		}
	}
	return nil
}

// load applies a batch. Errors: record.ErrRecord.
func (l *loader) load(b batch.Batch) error {
	if b.Control() {
		if kind, _, ok := b.ControlType(); ok && (kind == batch.Commit || kind == batch.Abort) {
			l.applyTombstones()
			l.cache.completeTxn(b.ProducerID(), kind == batch.Commit)
		}
		return nil
	}
	var bad error
	err := b.Each(func(r batch.Record) bool {
		if bad = l.record(b, r); bad != nil {
			bad = fmt.Errorf("offset %d: %w", r.Offset, bad)
		}
		return bad == nil
	})
	return errors.Join(err, bad)
}

func (l *loader) record(b batch.Batch, r batch.Record) error {
	if latest := l.shareStates[string(r.Key)]; latest != nil {
		*latest = append((*latest)[:0], r.Value...)
		if r.Value == nil {
			*latest = nil
		}
		return nil
	}
	k, known, err := record.DecodeKey(r.Key)
	switch {
	case err != nil || !known:
		return err
	case k.Kind == record.ShareState:
		l.shareStates[string(r.Key)] = new(bytes.Clone(r.Value))
		return nil
	case k.Kind != record.Offset:
		return l.group(k, r.Value, time.UnixMilli(b.MaxTimestamp()))
	}
	tp := TopicPartition{k.Name, k.Partition}
	if r.Value != nil || k.Group != l.tombstoneGroup {
		l.applyTombstones()
	}
	if r.Value == nil {
		l.tombstoneGroup, l.tombstones = k.Group, append(l.tombstones, tp)
		return nil
	}
	var v record.OffsetValue
	if err := record.Decode(r.Value, &v); err != nil {
		return err
	}
	s := stored{Committed: Committed{TopicPartition: tp, TopicID: v.Topic, Offset: batch.Offset(v.Offset), Epoch: batch.Epoch(v.Epoch),
		Metadata: v.Metadata}, committedMs: v.CommitMs}
	s.readHeaders(r)
	if v.HasExpiry {
		s.expireMs = v.ExpireMs
	}
	if b.Transactional() {
		l.cache.putPending(k.Group, b.ProducerID(), s)
		return nil
	}
	l.cache.put(k.Group, s)
	return nil
}

// applyTombstones removes the offsets of the collected tombstones. It must precede any other change to the cache.
func (l *loader) applyTombstones() {
	if len(l.tombstones) > 0 {
		l.cache.remove(l.tombstoneGroup, l.tombstones...)
		l.tombstones = l.tombstones[:0]
	}
}

// group applies a group metadata record.
func (l *loader) group(k record.Key, value []byte, at time.Time) error {
	f := l.loaded[k.Group]
	if f == nil {
		f = new(loadedGroup)
		l.loaded[k.Group] = f
	}
	if share.Holds(k.Kind) {
		f.shareRecords.Apply(k, value)
		return nil
	}
	f.updated = at
	if k.Kind == record.Classic {
		f.classic = nil
		if value == nil {
			return nil
		}
		f.classic = new(record.ClassicValue)
		return record.Decode(value, f.classic)
	}
	return f.consumer.Apply(k, value)
}
