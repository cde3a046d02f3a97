package logstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Snapshot is a saved State, with the index and prefix sums of the active segment. It is only a cache: if it is
// missing, corrupt or stale, the engine ignores it and scans the log. It is therefore written without an fsync.
type Snapshot struct {
	Point
	State                   // covers all offsets below Next
	index   []byte          // index and prefix sums of the active segment
	aborted []segmentAborts // one for each unsealed segment
}

// segmentAborts holds the aborted transactions of one segment.
type segmentAborts struct {
	base     batch.Offset
	size     int64
	prefixes uint32
	aborted  txn.Index
}

// Encode returns the snapshot of a log at the given point, which is the end of the last segment in unsealed. producers
// is the result of EncodeProducers at that point. The caller holds the log's mutex.
func (m *State) Encode(at Point, producers []byte, unsealed []*segment.Segment) []byte {
	r := body{Point: at, epochs: m.Epochs.Before(at.Next)}
	b := append(unsealed[len(unsealed)-1].AppendIndex(r.append(nil)), producers...)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(unsealed)))
	for _, seg := range unsealed {
		b = binary.LittleEndian.AppendUint64(b, uint64(seg.Base))
		b = binary.LittleEndian.AppendUint64(b, uint64(seg.Size()))
		b = binary.LittleEndian.AppendUint32(b, seg.PrefixSum())
		b = seg.Aborted().AppendBefore(b, seg.Next())
	}
	putCRC(b)
	return b
}

// Parse decodes a snapshot. Its allocations are bounded by len(b). Error: ErrCorrupt.
func Parse(b []byte) (*Snapshot, error) {
	x, err := parseBody(b)
	if err != nil {
		return nil, err
	}
	r := &Snapshot{Point: x.Point, index: x.rest}
	rest, err := segment.SkipIndex(x.rest, r.Segment, r.Position, r.Next)
	if err == nil {
		r.Producers, rest, err = producer.Parse(rest)
	}
	if err == nil {
		r.Txns, rest, err = txn.Parse(rest, r.Next)
	}
	if err == nil {
		rest, err = r.parseAborted(rest)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case len(rest) > 0 || !r.Epochs.Restore(x.epochs):
		return nil, fmt.Errorf("%w: %d trailing bytes, or epochs out of order", ErrCorrupt, len(rest))
	}
	return r, nil
}

// parseAborted decodes the aborted transactions of the unsealed segments, and returns the remaining bytes.
func (r *Snapshot) parseAborted(b []byte) (rest []byte, err error) {
	if len(b) < 4 {
		return nil, fmt.Errorf("segment count truncated to %d bytes", len(b))
	}
	n := int64(binary.LittleEndian.Uint32(b))
	b = b[4:]
	if n > int64(len(b)/unsealedSize) {
		return nil, fmt.Errorf("%d segments in %d bytes", n, len(b))
	}
	for range n {
		if len(b) < unsealedSize {
			return nil, errors.New("truncated segment entry")
		}
		k := segmentAborts{
			base: batch.Offset(binary.LittleEndian.Uint64(b)), size: int64(binary.LittleEndian.Uint64(b[8:])),
			prefixes: binary.LittleEndian.Uint32(b[16:]),
		}
		if k.aborted, b, err = txn.ParseIndex(b[unsealedSize:], k.base, r.Next); err != nil {
			return nil, err
		}
		r.aborted = append(r.aborted, k)
	}
	return b, nil
}

// Restore loads the saved index into the active segment, which has just been opened.
func (r *Snapshot) Restore(seg *segment.Segment) error {
	_, err := seg.Restore(r.index, r.Position, r.Next)
	return err
}

// RestoreAborted loads the aborted transactions of a segment that was unsealed at the snapshot and has not changed
// since. It returns false for any other segment.
func (r *Snapshot) RestoreAborted(seg *segment.Segment) bool {
	i := slices.IndexFunc(r.aborted, func(x segmentAborts) bool {
		return x.base == seg.Base && x.size == seg.Size() && x.prefixes == seg.PrefixSum()
	})
	if i >= 0 {
		*seg.Aborted() = r.aborted[i].aborted
	}
	return i >= 0
}

// Matches reports whether the snapshot's last batch is still in the segment. An unflushed log may have lost it in a
// crash and appended others. Errors: I/O errors.
func (p *Point) Matches(seg *segment.Segment) (same bool, err error) {
	size, err := seg.FileSize()
	if err != nil || size < p.Position {
		return false, err
	}
	if p.LastPos < 0 {
		return p.Position == 0, nil
	}
	err = seg.Walk(p.LastPos, p.Position, func(_ int64, h batch.Batch, size int64) bool {
		same = h.CRC() == p.LastCRC && p.LastPos+size == p.Position && h.NextOffset() == p.Next
		return false
	})
	if errors.Is(err, segment.ErrCorrupt) {
		return false, nil
	}
	return same, err
}
