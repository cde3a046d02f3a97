package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// retry is a batch that the engine took for a duplicate. The engine compares only sequences. That does not tell two
// producers apart that got the same ID from two clusters, or from a cluster and its restored copy.
type retry struct {
	batch.Batch
	rules *admit.Rules
}

// checkRetry returns an error if the log has other records than the retry. For an ID that two producers are likely to share
// (meta.Ambiguous), the log must still have the whole original. Timestamps do not count, because some clients set new ones
// for a retry.
//
// The original must be flushed. Clients respond to the error with a new epoch, or report it.
func (a *ack) checkRetry() error {
	r := a.retry
	if r == nil {
		return nil
	}

	base := batch.Offset(a.part.BaseOffset)
	original := r.original(a.to.Log(), base)
	confirmed := !meta.Ambiguous(r.ProducerID())
	if original != nil {
		confirmed = r.sameRecords(original)
	}
	if confirmed {
		return nil
	}

	return fmt.Errorf("%w: producer %d has already sent sequence %d, but offset %d does not have these records; "+
		"a producer that got its ID from another cluster, or before a restore, must restart",
		engine.ErrOutOfOrderSequence, r.ProducerID(), r.BaseSequence(), base)
}

// original reads the producer's batch at an offset. It returns nil unless the log has all its records.
func (r *retry) original(log *engine.Log, base batch.Offset) batch.Batch {
	span, err := log.Read(base, log.EndOffset(), 1)
	defer span.Release()
	if err != nil {
		return nil
	}
	stored, err := span.AppendTo(nil)
	if err != nil {
		return nil
	}
	b, err := batch.First(stored)
	if err != nil || b.BaseOffset() != base || b.ProducerID() != r.ProducerID() || b.Count() != r.Count() {
		return nil
	}
	return b
}

// sameRecords reports whether a batch has the retry's keys, values and headers, however they are compressed.
func (r *retry) sameRecords(b batch.Batch) bool {
	if b.Codec() == r.Codec() && bytes.Equal(b.Records(), r.Records()) {
		return true
	}
	ours, theirs := r.digest(r.Batch), r.digest(b)
	return ours != nil && bytes.Equal(ours, theirs)
}

// digest hashes a batch's keys, values and headers, so that only one batch is decompressed at a time. It returns nil if
// they cannot be decoded.
func (r *retry) digest(b batch.Batch) []byte {
	h := sha256.New()
	var size []byte
	add := func(field []byte) {
		n := int64(len(field))
		if field == nil {
			n = -1
		}
		size = binary.AppendVarint(size[:0], n)
		h.Write(size)
		h.Write(field)
	}

	if err := r.rules.EachRecord(b, func(record batch.Record) bool {
		add(record.Key)
		add(record.Value)
		for _, header := range record.Headers() {
			add(header.Key)
			add(header.Value)
		}
		// A header's key is never null, so a null marks the end of the headers.
		add(nil)
		return true
	}); err != nil {
		return nil
	}
	return h.Sum(nil)
}
