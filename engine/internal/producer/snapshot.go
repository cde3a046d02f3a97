package producer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/streambus/streambus/engine/batch"
)

// The encoding of a Table, little-endian. Kafka's .snapshot files keep one batch per producer. This keeps the whole
// Window, because after a crash a client may retry any of its five batches in flight.
//
//	0  4  producers
//	   then for each:
//	    0  8  id
//	    8  2  epoch
//	   10  1  batches  0 to 5, oldest first; 0 means that a marker began the epoch
//	   11  1  flags    bit 0: the last write time follows, 4 bytes of Unix seconds
//	                   bit 1: the coordinator epoch of its last marker follows, 4 bytes
//	                   (older releases wrote neither)
//	   …  …  each batch, 16 bytes:  0 4 first sequence · 4 4 last sequence · 8 8 base offset
//	         or, without batches, 8 bytes: the marker's offset, complemented if no earlier state was known
const (
	producerSize = 12
	seenSize     = 4
	sentSize     = 16
	markerSize   = 8

	timed, coordinated = 1, 2 // flags
)

// ErrSnapshot means that the data is not a valid producer snapshot.
var ErrSnapshot = errors.New("invalid producer snapshot")

// Append encodes the table.
func (t *Table) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(t.of)))
	for id, s := range t.of {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(s.epoch))
		last, ended := t.coordinators[id]
		if ended {
			dst = append(dst, byte(s.batches()), timed|coordinated)
		} else {
			dst = append(dst, byte(s.batches()), timed)
		}
		dst = binary.LittleEndian.AppendUint32(dst, uint32(s.seen))
		if ended {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(last.by))
		}
		if !s.wrote() {
			at := s.newest.base
			if s.newest.first == anySequence {
				at = ^at
			}
			dst = binary.LittleEndian.AppendUint64(dst, uint64(at))
			continue
		}
		for e := range s.all() {
			dst = e.append(dst)
		}
	}
	return dst
}

// batches returns the number of tracked batches.
func (s *state) batches() int {
	switch {
	case !s.wrote():
		return 0
	case s.before == nil:
		return 1
	}
	return int(s.before.n) + 1
}

func (e sent) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(e.first))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(e.last))
	return binary.LittleEndian.AppendUint64(dst, uint64(e.base))
}

// Parse decodes the output of Append, and returns the remaining bytes. Its allocations are bounded by len(b). Error:
// ErrSnapshot.
func Parse(b []byte) (t Table, rest []byte, err error) {
	if len(b) < 4 {
		return t, nil, fmt.Errorf("%w: %d bytes", ErrSnapshot, len(b))
	}
	n := int(binary.LittleEndian.Uint32(b))
	b = b[4:]
	if n > MaxProducers || n > len(b)/(producerSize+markerSize) {
		return t, nil, fmt.Errorf("%w: %d producers in %d bytes", ErrSnapshot, n, len(b))
	}
	t.of, t.peak = make(map[batch.ProducerID]*state, n), n
	for range n {
		if b, err = t.parseProducer(b); err != nil {
			return Table{}, nil, err
		}
	}
	return t, b, nil
}

// parseProducer decodes one producer, and adds it to the table.
func (t *Table) parseProducer(b []byte) (rest []byte, err error) {
	if len(b) < producerSize {
		return nil, fmt.Errorf("%w: truncated producer entry", ErrSnapshot)
	}

	id, n, flags := batch.ProducerID(binary.LittleEndian.Uint64(b)), int(b[10]), b[11]
	more := bits.OnesCount8(flags) * seenSize
	s := &state{epoch: batch.ProducerEpoch(binary.LittleEndian.Uint16(b[8:])), newest: sent{batch.NoSequence, batch.NoSequence, 0}}
	b = b[producerSize:]
	if n > Window || flags > timed|coordinated || len(b) < more+max(n*sentSize, markerSize) || t.of[id] != nil || id == batch.NoProducerID {
		return nil, fmt.Errorf("%w: producer %d with %d batches in %d bytes", ErrSnapshot, id, n, len(b))
	}

	if flags&timed != 0 {
		s.seen = stamp(binary.LittleEndian.Uint32(b))
		b = b[seenSize:]
	}
	if flags&coordinated != 0 {
		t.end(id, lastMarker{by: int32(binary.LittleEndian.Uint32(b))})
		b = b[seenSize:]
	}

	if n == 0 {
		s.newest.base = batch.Offset(binary.LittleEndian.Uint64(b))
		if s.newest.base < 0 {
			s.newest.first, s.newest.base = anySequence, ^s.newest.base
		}
		b = b[markerSize:]
	}
	for range n {
		e := sent{
			first: batch.Sequence(binary.LittleEndian.Uint32(b)), last: batch.Sequence(binary.LittleEndian.Uint32(b[4:])),
			base: batch.Offset(binary.LittleEndian.Uint64(b[8:])),
		}
		if e.last == batch.NoSequence {
			return nil, fmt.Errorf("%w: producer %d has a batch without sequences", ErrSnapshot, id)
		}
		s.push(e)
		b = b[sentSize:]
	}
	t.of[id] = s
	return b, nil
}
