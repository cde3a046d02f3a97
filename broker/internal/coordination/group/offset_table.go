package group

import (
	"iter"
	"slices"
	"unique"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/engine/batch"
)

// offsetTable holds one group's committed offsets. They are most of a coordinator's memory, so it packs them, and has a
// map only if there are too many to scan. The zero value is empty.
type offsetTable struct {
	rows  []offsetRow
	index map[TopicPartition]int32 // positions in rows
}

// maxScanned is the most rows of a table without an index.
const maxScanned = 64

// offsetRow is the packed form of stored.
type offsetRow struct {
	topic                       unique.Handle[topicIdentity]
	partition                   int32
	epoch                       batch.Epoch
	bound                       binding
	offset                      batch.Offset
	committedMs, changedMs, seq int64
	extra                       *offsetExtra // nil if it would be zero, as it usually is
}

type topicIdentity struct {
	name string
	id   consumer.ID
}

type offsetExtra struct {
	metadata string
	expireMs int64
}

func (r *offsetRow) key() TopicPartition { return TopicPartition{r.topic.Value().name, r.partition} }

func (r *offsetRow) unpack() stored {
	s := stored{Committed: Committed{TopicPartition: r.key(), TopicID: r.topic.Value().id, Offset: r.offset, Epoch: r.epoch,
		bound: r.bound}, committedMs: r.committedMs, changedMs: r.changedMs, seq: r.seq}
	if r.extra != nil {
		s.Metadata, s.expireMs = r.extra.metadata, r.extra.expireMs
	}
	return s
}

func (t *offsetTable) len() int { return len(t.rows) }

func (t *offsetTable) find(tp TopicPartition) (at int, ok bool) {
	if t.index != nil {
		i, ok := t.index[tp]
		return int(i), ok
	}
	for i := range t.rows {
		if r := &t.rows[i]; r.partition == tp.Partition && r.key() == tp {
			return i, true
		}
	}
	return 0, false
}

func (t *offsetTable) get(tp TopicPartition) (s stored, ok bool) {
	if i, ok := t.find(tp); ok {
		return t.rows[i].unpack(), true
	}
	return s, false
}

func (t *offsetTable) set(s stored) {
	row := offsetRow{topic: unique.Make(topicIdentity{s.Topic, s.TopicID}), partition: s.Partition, epoch: s.Epoch, offset: s.Offset,
		bound: s.bound, committedMs: s.committedMs, changedMs: s.changedMs, seq: s.seq}
	if s.Metadata != "" || s.expireMs != 0 {
		row.extra = &offsetExtra{s.Metadata, s.expireMs}
	}
	if i, ok := t.find(s.TopicPartition); ok {
		t.rows[i] = row
		return
	}
	n := len(t.rows)
	if n == cap(t.rows) { // append would double the capacity.
		t.rows = append(slices.Grow([]offsetRow(nil), n+n/8+1), t.rows...)
	}
	t.rows = append(t.rows, row)
	if t.index != nil {
		t.index[row.key()] = int32(n)
	} else {
		t.reindex()
	}
}

func (t *offsetTable) delete(tp TopicPartition) {
	i, ok := t.find(tp)
	if !ok {
		return
	}
	last := len(t.rows) - 1
	t.rows[i] = t.rows[last]
	if t.index != nil {
		t.index[t.rows[i].key()] = int32(i)
		delete(t.index, tp)
	}
	t.rows = slices.Delete(t.rows, last, last+1)
	if last < cap(t.rows)/2 {
		t.rows = slices.Clone(t.rows)
		t.reindex()
	}
}

func (t *offsetTable) reindex() {
	t.index = nil
	if len(t.rows) <= maxScanned {
		return
	}
	t.index = make(map[TopicPartition]int32, len(t.rows))
	for i := range t.rows {
		t.index[t.rows[i].key()] = int32(i)
	}
}

// all yields the offsets in no particular order.
func (t *offsetTable) all() iter.Seq2[TopicPartition, stored] {
	return func(yield func(TopicPartition, stored) bool) {
		for i := range t.rows {
			if s := t.rows[i].unpack(); !yield(s.TopicPartition, s) {
				return
			}
		}
	}
}
