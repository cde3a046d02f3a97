package window

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// The stored runs follow each other from the start offset. No runs are no bytes.
//
//	state   = 0 (1 byte) | run...
//	        | 1 (1 byte) | number of backlogs (uvarint) | backlog... | run...
//	backlog = hash of the key (8 bytes, big-endian) | first offset - start offset (uvarint) | offsets (uvarint)
//	run     = length (uvarint) | flags (1 byte) | count (uvarint) | due (varint, only with flagDue)
//	flags   = bits 0-1: State, bit 2: flagDue
//
// due is in Unix milliseconds, as the difference to the previous due. An Acquired run is stored as Available, with the
// count that it had before. An ordered window adds the end of the lock as its due, so that a leader of any release
// holds the record and its key until then.
const (
	formatRuns     = 0
	formatBacklogs = 1

	stateMask = 3
	flagDue   = 4
)

// ErrCorrupt reports stored runs that cannot be decoded.
var ErrCorrupt = errors.New("the state of the share partition is corrupt, or was written by a later release")

// Encode returns the stored form of the runs, which begin at Start.
func (w *Window) Encode() []byte {
	out := w.encodeBacklogs()
	var pending Run
	var lastDue int64
	flush := func() {
		if pending.Len() == 0 {
			return
		}
		if out == nil {
			out = append(make([]byte, 0, 16+4*len(w.runs)), formatRuns)
		}
		flags := byte(pending.State)
		if !pending.Due.IsZero() {
			flags |= flagDue
		}
		out = binary.AppendUvarint(append(binary.AppendUvarint(out, uint64(pending.Len())), flags), uint64(pending.Count))
		if flags&flagDue != 0 {
			due := pending.Due.Add(time.Millisecond - 1).UnixMilli()
			out, lastDue = binary.AppendVarint(out, due-lastDue), due
		}
	}
	for _, r := range w.runs {
		if r.State == Acquired {
			r.State, r.Count, r.Owner = Available, r.Count-1, 0
			if !w.Ordered() {
				r.Due = time.Time{}
			}
		}
		r.Blocked = false
		if pending.Len() > 0 && pending.State == r.State && pending.Count == r.Count && pending.Due.Equal(r.Due) {
			pending.Next = r.Next
			continue
		}
		flush()
		pending = r
	}
	if !pending.acquirable() || pending.Count > 0 { // otherwise it is like the offsets after it
		flush()
	}
	return out
}

// encodeBacklogs returns the beginning of formatBacklogs, or nil if there are none.
func (w *Window) encodeBacklogs() []byte {
	x := w.index
	if x == nil || len(x.backlogs) == 0 {
		return nil
	}
	out := binary.AppendUvarint([]byte{formatBacklogs}, uint64(len(x.backlogs)))
	for _, hash := range slices.Sorted(maps.Keys(x.backlogs)) {
		b := x.backlogs[hash]
		out = binary.AppendUvarint(binary.BigEndian.AppendUint64(out, hash), uint64(b.first(x.scanned)-w.start))
		out = binary.AppendUvarint(out, uint64(b.len()))
	}
	return out
}

// decodeBacklogs makes a new window ordered, with the backlogs that b begins with. It returns the rest of b.
func (w *Window) decodeBacklogs(b []byte) (rest []byte, ok bool) {
	uvarint := func(limit uint64) uint64 {
		v, n := binary.Uvarint(b)
		b, ok = b[max(n, 0):], ok && n > 0 && v <= limit
		return v
	}
	w.index, ok = newIndex(w.start), true
	for n := uvarint(math.MaxInt32); ok && n > 0; n-- {
		if len(b) < 8 {
			return nil, false
		}
		hash := binary.BigEndian.Uint64(b)
		b, ok = b[8:], hash > opaqueKey && w.index.backlogs[hash] == nil
		from := w.start + batch.Offset(uvarint(uint64(maxOffset-w.start)))
		w.index.backlogs[hash] = &backlog{from: from, unread: int64(uvarint(math.MaxInt32))}
	}
	w.index.totals.floor = w.start // until the runs are decoded
	return b, ok
}

// clockMargin is by how much a lock may seem longer than Policy.LockDuration, because the brokers' clocks differ.
const clockMargin = time.Second

// Decode restores a window. Another broker's clock set its back-offs and locks, so Decode shortens them to the longest
// that the policy allows, and adds Policy.ClockLead up to the duration of a lock. Its memory is proportional to the
// input. Errors: ErrCorrupt.
func Decode(start batch.Offset, runs []byte, now time.Time, p *Policy) (*Window, error) {
	w := New(start)
	w.inherited = now.Add(p.LockDuration + clockMargin)
	b, ok := runs[min(len(runs), 1):], 0 <= start && start <= maxOffset
	if ok && len(runs) > 0 && runs[0] != formatRuns {
		b, ok = w.decodeBacklogs(b)
		ok = ok && runs[0] == formatBacklogs
	}
	if !ok {
		return nil, fmt.Errorf("%w: start offset %d, format %x", ErrCorrupt, start, runs[:min(len(runs), 1)])
	}
	var due int64
	for at := start; len(b) > 0; {
		corrupt := func() error { return fmt.Errorf("%w: invalid run at offset %d", ErrCorrupt, at) }
		length, n := binary.Uvarint(b)
		if n <= 0 || n == len(b) || length == 0 || length > uint64(maxOffset-at) || b[n]&^(stateMask|flagDue) != 0 {
			return nil, corrupt()
		}
		flags := b[n]
		count, m := binary.Uvarint(b[n+1:])
		r := Run{Range: Range{at, at + batch.Offset(length)}, State: State(flags & stateMask), Count: int16(count)}
		if m <= 0 || count >= math.MaxInt16 || r.State == Done && count > 0 {
			return nil, corrupt()
		}
		b = b[n+1+m:]
		if flags&flagDue != 0 {
			delta, n := binary.Varint(b)
			if n <= 0 || r.State != Available {
				return nil, corrupt()
			}
			b, due = b[n:], due+delta
			left := min(time.UnixMilli(due).Sub(now), max(p.MaxBackoff, p.LockDuration))
			if left = max(left, min(left+p.ClockLead, p.LockDuration)); left > 0 {
				r.Due = now.Add(left)
			}
		}
		w.push(r)
		at = r.Next
	}
	if w.Ordered() {
		w.index.storedEnd = w.End()
		w.blockUnscanned()
	}
	return w, nil
}

// Failed counts the offsets of stored runs that have failed: those that will be delivered again, and those that wait
// for their dead letters. Corrupt runs have none.
func Failed(runs []byte) (retrying, dead int64) {
	w, err := Decode(0, runs, time.Time{}, new(Policy))
	if err != nil {
		return 0, 0
	}
	for _, r := range w.runs {
		if r.State == Available && r.Count > 0 {
			retrying += r.Len()
		}
	}
	return retrying, w.counts.Dead
}

// maxOffset leaves room to add to an offset.
const maxOffset batch.Offset = 1 << 62
