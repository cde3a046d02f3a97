package group

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Log is a partition of __consumer_offsets. partition.Partition implements it.
type Log interface {
	Append(b batch.Batch, own engine.Owner, w partition.Waiter) (engine.Appended, error)
	Replay(f func(batch.Batch) error) error
}

// writer appends to the coordinator's partition of __consumer_offsets. It applies records once they are durable (G5), in log order
// (G6).
type writer struct {
	log   Log
	clock clock.Clock

	mu sync.Mutex // held during an append, so that q is in log order
	q  queue
}

// append appends a batch and calls apply when the batch is durable or has failed. If append returns an error, apply is
// not called.
func (l *writer) append(b batch.Batch, apply func(err error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appendLocked(b, apply)
}

// appendLocked is append for a caller that holds mu.
func (l *writer) appendLocked(b batch.Batch, apply func(err error)) error {
	rejected := false
	t := l.q.add(func(err error) {
		if !rejected { // set before Done is called, if at all
			apply(err)
		}
	})
	if _, err := l.log.Append(b, nil, t); err != nil {
		rejected = true
		t.Done(nil)
		return err
	}
	return nil
}

// keyValue is a record to write. A nil value is a tombstone.
type keyValue struct {
	key   record.Key
	value record.Value
}

// build encodes records as a batch. Errors: record.ErrRecord.
func build(b *batch.Builder, now time.Time, kvs []keyValue) (batch.Batch, error) {
	buf := make([]byte, 0, 256) // for the key and the value, which Add copies
	for _, p := range kvs {
		key, err := p.key.Append(buf[:0])
		var value []byte
		if err == nil && p.value != nil {
			buf, err = record.Append(key, p.value)
			value = buf[len(key):]
		}
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", p.key.Group, err)
		}
		if o, _ := p.value.(*boundOffset); o != nil && o.bound != 0 {
			epoch := binary.BigEndian.AppendUint32(make([]byte, 0, 4), uint32(o.bound.epoch()))
			b.Add(now, key, value, batch.Header{Key: []byte(bindingHeader), Value: epoch})
		} else {
			b.Add(now, key, value)
		}
	}
	return b.Batch(), nil
}

// write appends records atomically; apply is as for append. With no records it calls apply immediately.
func (l *writer) write(kvs []keyValue, apply func(err error)) error {
	return l.writeWith(l.append, kvs, apply)
}

// writeWith is write using the given append function: append or appendLocked.
func (l *writer) writeWith(appends func(batch.Batch, func(error)) error, kvs []keyValue, apply func(err error)) error {
	var b batch.Builder
	built, err := build(&b, l.clock.Stamp(), kvs)
	switch {
	case err != nil:
		return err
	case built == nil:
		apply(nil)
		return nil
	}
	return appends(built, apply)
}
