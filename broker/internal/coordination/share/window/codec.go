package window

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// The stored runs follow each other from the start offset. No runs are no bytes.
//
//	runs  = version (1 byte, 0) | run...
//	run   = length (uvarint) | flags (1 byte) | count (uvarint) | due (varint, only with flagDue)
//	flags = bits 0-1: State, bit 2: flagDue
//
// due is in Unix milliseconds, as the difference to the previous due. An Acquired run is stored as Available, with the
// count that it had before.
const (
	formatVersion = 0
	stateMask     = 3
	flagDue       = 4
)

// ErrCorrupt reports stored runs that cannot be decoded.
var ErrCorrupt = errors.New("the state of the share partition is corrupt, or was written by a later release")

// Encode returns the stored form of the runs, which begin at Start.
func (w *Window) Encode() []byte {
	var out []byte
	var pending Run
	var lastDue int64
	flush := func() {
		if pending.Len() == 0 {
			return
		}
		if out == nil {
			out = append(make([]byte, 0, 16+4*len(w.runs)), formatVersion)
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
			r = Run{Range: r.Range, Count: r.Count - 1}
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

// Decode restores a window. It shortens back-offs to Policy.MaxBackoff, because another broker's clock set them. Its
// memory is proportional to the input. Errors: ErrCorrupt.
func Decode(start batch.Offset, runs []byte, now time.Time, p *Policy) (*Window, error) {
	w := New(start)
	if start < 0 || start > maxOffset || len(runs) > 0 && runs[0] != formatVersion {
		return nil, fmt.Errorf("%w: start offset %d, format %x", ErrCorrupt, start, runs[:min(len(runs), 1)])
	}
	var due int64
	for b, at := runs[min(len(runs), 1):], start; len(b) > 0; {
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
		if b = b[n+1+m:]; flags&flagDue != 0 {
			delta, n := binary.Varint(b)
			if n <= 0 || r.State != Available {
				return nil, corrupt()
			}
			b, due = b[n:], due+delta
			if left := min(time.UnixMilli(due).Sub(now), p.MaxBackoff); left > 0 {
				r.Due = now.Add(left)
			}
		}
		w.push(r)
		at = r.Next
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
