package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// producer is an idempotent producer of one partition. Its sequences follow from the offsets, so a batch whose
// acknowledgement was lost is recognized as a duplicate, even while it is above the high watermark.
type producer struct {
	id    batch.ProducerID // NoProducerID if the cluster refuses to assign one
	epoch batch.ProducerEpoch
	first int64 // the offset of sequence 0
}

// sign returns a copy of b as this producer would send it.
func (p producer) sign(b batch.Batch) batch.Batch {
	sequence := batch.NoSequence
	if p.id != batch.NoProducerID {
		sequence = batch.Sequence((int64(b.BaseOffset()) - p.first) & (1<<31 - 1)) // sequences wrap
	}
	b = slices.Clone(b)
	b.Renumber(p.id, p.epoch, sequence)
	return b
}

// failbackWriter writes to any Kafka cluster as an ordinary producer. The cluster assigns the next offsets, which are
// the right ones as long as no other producer writes there.
type failbackWriter struct {
	target *Cluster

	mu        sync.Mutex
	producers map[partitionID]producer
}

func (w *failbackWriter) producer(id partitionID) (producer, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p, ok := w.producers[id]
	return p, ok
}

// admit gives streams a producer, and returns those that may start. A partition must wait while its log is longer than
// its high watermark: a new producer would repeat what a killed process has written there.
func (w *failbackWriter) admit(ctx context.Context, streams []*stream) (admitted []*stream, err error) {
	var fresh []*stream
	var ask kadm.OffsetForLeaderEpochRequest
	for _, s := range streams {
		if _, ok := w.producer(s.target.partitionID); ok {
			admitted = append(admitted, s)
		} else {
			fresh = append(fresh, s)
			ask.Add(s.target.topic, s.target.index, s.target.epoch)
		}
	}
	if len(fresh) == 0 {
		return admitted, nil
	}
	var p producer
	p.id, p.epoch, err = kafka.NewProducer(ctx, w.target)
	if err != nil && !permanent(err) {
		return admitted, w.target.wrap(err, "get a producer ID", "")
	}
	ctx, cancel := context.WithTimeout(ctx, w.target.Timeout)
	defer cancel()
	logEnds, err := kadm.NewClient(w.target.Client).OffsetForLeaderEpoch(ctx, ask)
	if err != nil && !permanent(err) { // an old Kafka serves this request to brokers only
		return admitted, w.target.wrap(err, "read the log end offsets", "")
	}
	err = nil
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range fresh {
		if end := logEnds[s.target.topic][s.target.index]; end.EndOffset > s.written || end.Err != nil && !permanent(end.Err) {
			err = fmt.Errorf("%s: waiting until the last records of %s are on all in-sync replicas", w.target.Name, s.target.partitionID)
			continue
		}
		p.first = s.written
		w.producers[s.target.partitionID], admitted = p, append(admitted, s)
	}
	return admitted, err
}

// write is a sink. It sends one batch of each partition at a time, because a producer may send no more.
func (w *failbackWriter) write(ctx context.Context, deliveries []delivery) map[partitionID]error {
	failures := map[partitionID]error{}
	for len(deliveries) > 0 {
		var sent []delivery
		var payloads []payload
		bases := map[partitionID]int64{}
		for _, d := range deliveries {
			id := d.target.partitionID
			b, err := nextFailbackBatch(&d)
			switch p, ok := w.producer(id); {
			case err != nil:
				failures[id] = err
			case !ok: // an earlier stream's last write has found it expired
				failures[id] = w.target.wrap(kerr.UnknownProducerID, "write to "+id.String(), "")
			case b != nil:
				sent, payloads, bases[id] = append(sent, d), append(payloads, payload{d.target, p.sign(b)}), int64(b.BaseOffset())
			}
		}
		results := w.target.produce(ctx, payloads, false)
		deliveries = slices.DeleteFunc(sent, func(d delivery) bool {
			id := d.target.partitionID
			if err := w.check(id, results[id], bases[id]); err != nil {
				failures[id] = err
			}
			return failures[id] != nil
		})
	}
	return failures
}

func (w *failbackWriter) check(id partitionID, result produced, base int64) error {
	switch {
	case errors.Is(result.err, kerr.UnknownProducerID) || errors.Is(result.err, kerr.OutOfOrderSequenceNumber):
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.producers, id) // the broker has expired it
	case result.err == nil && result.baseOffset != base:
		return fmt.Errorf("%w: offset %d of %s became %d on the original cluster: another producer writes there",
			errNoFailback, base, id, result.baseOffset)
	}
	return result.err
}

// nextFailbackBatch removes the batch that continues the target's log from d. It returns nil if there is none.
func nextFailbackBatch(d *delivery) (batch.Batch, error) {
	for b := d.fetched.first(); b != nil; b = d.fetched.first() {
		d.batches = d.batches[len(b):]
		switch {
		case int64(b.NextOffset()) <= d.targetEnd:
			continue // a response begins with the whole batch that holds the offset
		case b.Transactional():
			return nil, fmt.Errorf("%w: %s has transactions, whose markers a producer cannot write; use MirrorMaker for it",
				errNoFailback, d.target.partitionID)
		case int64(b.BaseOffset()) != d.targetEnd || !complete(b):
			return nil, fmt.Errorf("%w: compaction has removed records of %s from offset %d on; use MirrorMaker for it",
				errNoFailback, d.target.partitionID, d.targetEnd)
		}
		d.targetEnd = int64(b.NextOffset())
		return b, nil
	}
	return nil, nil
}
