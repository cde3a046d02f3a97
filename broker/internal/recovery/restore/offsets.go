package restore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// openTxns holds the transactions whose markers a log lacks. Only decided transactions are uploaded, but a marker can lie
// beyond the end of the upload.
type openTxns map[batch.ProducerID]format.OpenTxn

// add follows a log's next batch, and reports whether it holds records that count: committed or not transactional.
func (open openTxns) add(b batch.Batch, aborted []format.Aborted) (counts bool) {
	switch {
	case b.Control():
		delete(open, b.ProducerID())
		return false
	case !b.Transactional():
		return true
	}
	t := format.OpenTxn{ProducerID: b.ProducerID(), Epoch: b.ProducerEpoch()}
	t.Aborted = slices.ContainsFunc(aborted, func(a format.Aborted) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.LastOffset() && b.BaseOffset() < a.Last
	})
	open[b.ProducerID()] = t
	return !t.Aborted
}

func (open openTxns) markers(coordinatorEpoch int32, now time.Time) (all []batch.Batch) {
	for _, id := range slices.Sorted(maps.Keys(open)) {
		all = append(all, open[id].Marker(coordinatorEpoch, now))
	}
	return all
}

// positions finds the consumer positions in a partition of __consumer_offsets that are beyond the restored end of their
// partitions. New records reuse those offsets, and the consumers would skip them.
type positions struct {
	image   *meta.Image
	now     time.Time
	lowered map[string]correction // by key
}

// correction is a lowered position. It keeps the record's headers, by which the coordinator sees that it precedes the restore.
type correction struct {
	value   []byte
	headers []batch.Header
}

// add follows the next batch that counts.
func (p *positions) add(b batch.Batch) error {
	var failed error
	err := b.Each(func(r batch.Record) bool {
		if failed = p.record(r); failed != nil {
			failed = fmt.Errorf("offset %d: %w", r.Offset, failed)
		}
		return failed == nil
	})
	return errors.Join(err, failed)
}

func (p *positions) record(r batch.Record) error {
	k, known, err := record.DecodeKey(r.Key)
	if err != nil || !known || k.Kind != record.Offset && k.Kind != record.ShareState {
		return err
	}
	delete(p.lowered, string(r.Key))
	if r.Value == nil {
		return nil
	}
	lower := p.lowerOffset
	if k.Kind == record.ShareState {
		lower = p.lowerShare
	}
	value, err := lower(k, r.Value)
	if value != nil {
		headers := r.Headers()
		for i, h := range headers {
			headers[i] = batch.Header{Key: slices.Clone(h.Key), Value: slices.Clone(h.Value)}
		}
		p.lowered[string(r.Key)] = correction{value, headers}
	}
	return err
}

func (p *positions) end(t *meta.Topic, partition int32) int64 {
	at, _ := p.image.Tiers.Pointer(t.ID, partition)
	return int64(at.End)
}

// lowerOffset returns the corrected value of a committed offset, or nil if it needs no correction.
func (p *positions) lowerOffset(k record.Key, value []byte) ([]byte, error) {
	var v record.OffsetValue
	t := p.image.Topics.Get(k.Name)
	if err := record.Decode(value, &v); err != nil || t == nil || v.Offset <= p.end(t, k.Partition) {
		return nil, err
	}
	v.Offset, v.Epoch = p.end(t, k.Partition), int32(batch.NoEpoch)
	return record.Append(nil, &v)
}

// lowerShare is lowerOffset for a share partition, which also remembers finished offsets above its start.
func (p *positions) lowerShare(k record.Key, value []byte) ([]byte, error) {
	var v record.ShareStateValue
	t := p.image.ByID.Get(k.Topic)
	if err := record.Decode(value, &v); err != nil || t == nil || v.Start < 0 {
		return nil, err
	}
	end := batch.Offset(p.end(t, k.Partition))
	w, err := window.Decode(batch.Offset(v.Start), v.Runs, p.now, new(window.Policy))
	if err != nil || w.End() <= end {
		return nil, err
	}
	w.Truncate(end)
	v.Start, v.Runs, v.Finished = int64(w.Start()), w.Encode(), w.Counts().Done
	return record.Append(nil, &v)
}

// corrections returns the batches that lower the positions.
func (p *positions) corrections() (all []batch.Batch) {
	const batchBytes = 256 << 10
	var b batch.Builder
	size := 0
	for n, key := range slices.Sorted(maps.Keys(p.lowered)) {
		b.Add(p.now, []byte(key), p.lowered[key].value, p.lowered[key].headers...)
		if size += len(key) + len(p.lowered[key].value); size >= batchBytes || n == len(p.lowered)-1 {
			all, size = append(all, b.Batch()), 0
		}
	}
	return all
}
