package txn

import (
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// MaxAborted is how many entries an Index may have before its segment should be rolled, which bounds it to 32 MiB of
// heap.
const MaxAborted = 1 << 20

// Aborted is an aborted transaction. Consumers must skip its producer's transactional records in [First, Last).
type Aborted struct {
	ProducerID batch.ProducerID
	First      batch.Offset // the offset of its first record, possibly in an earlier segment
	Last       batch.Offset // the offset of its marker
	LastStable batch.Offset // the last stable offset after that marker, ignoring the high watermark
}

// Index lists the aborted transactions whose markers are in one segment. The zero value is empty. An Index that no
// longer changes, such as a sealed segment's, needs no lock.
type Index struct {
	entries []Aborted // T4
}

// Add appends an entry. It raises the entry's LastStable if that would decrease, which can happen after a trim: a
// rebuilt entry counts an open transaction from its first remaining record, while an entry derived from a snapshot
// counts it from its true beginning. Add panics if the entry violates T4 in any other way.
func (x *Index) Add(a Aborted) {
	a.LastStable = max(a.LastStable, x.last().LastStable)
	if !a.follows(x.last()) {
		panic(fmt.Sprintf("T4: %+v after %+v", a, x.last()))
	}
	x.entries = append(x.entries, a)
}

func (x *Index) last() Aborted {
	if len(x.entries) == 0 {
		return Aborted{Last: -1}
	}
	return x.entries[len(x.entries)-1]
}

// follows reports whether a may come after before (T4).
func (a Aborted) follows(before Aborted) bool {
	return a.ProducerID >= 0 && 0 <= a.First && a.First < a.Last && before.Last < a.Last &&
		before.LastStable <= a.LastStable && a.LastStable <= a.Last+1
}

// Len is the number of entries.
func (x *Index) Len() int { return len(x.entries) }

// Full reports whether the segment should be rolled before the next marker.
func (x *Index) Full() bool { return len(x.entries) >= MaxAborted }

// Entries returns all entries. The slice is read-only and unaffected by later changes, so it may be used without the
// lock.
func (x *Index) Entries() []Aborted { return x.entries[:len(x.entries):len(x.entries)] }

// Collect appends to dst the aborted transactions that overlap [from, upper). Start with the segment that holds from,
// and continue with the next one until done is true. It allocates only to grow dst.
func (x *Index) Collect(dst []Aborted, from, upper batch.Offset) (out []Aborted, done bool) {
	all := x.entries
	i := sort.Search(len(all), func(i int) bool { return all[i].Last >= from })
	if i > 0 && all[i-1].LastStable >= upper {
		return dst, true
	}
	for _, a := range all[i:] {
		if a.First < upper {
			dst = append(dst, a)
		}
		if a.LastStable >= upper { // transactions that end later began at or after LastStable
			return dst, true
		}
	}
	return dst, false
}

// An entry in Kafka's .txnindex format, 34 bytes, big-endian:
//
//	 0  2  version           int16  0
//	 2  8  producerId        int64
//	10  8  firstOffset       int64
//	18  8  lastOffset        int64  of the marker
//	26  8  lastStableOffset  int64
//
// An Index in a snapshot:
//
//	0  4  entries  their number, little-endian
//	4  …  the entries
const (
	entrySize    = 34
	entryVersion = 0
)

// AppendBefore encodes the entries whose markers are below next, for a snapshot.
func (x *Index) AppendBefore(dst []byte, next batch.Offset) []byte {
	n := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].Last >= next })
	return appendEntries(binary.LittleEndian.AppendUint32(dst, uint32(n)), x.entries[:n])
}

// ParseIndex decodes the output of AppendBefore for a segment with offsets [base, next), and returns the remaining
// bytes. Its allocations are bounded by len(b). Error: ErrCorrupt.
func ParseIndex(b []byte, base, next batch.Offset) (x Index, rest []byte, err error) {
	if len(b) < 4 {
		return x, nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	n := int64(binary.LittleEndian.Uint32(b))
	b = b[4:]
	if n > int64(len(b)/entrySize) {
		return x, nil, fmt.Errorf("%w: %d aborted transactions in %d bytes", ErrCorrupt, n, len(b))
	}
	x, err = parseEntries(b[:n*entrySize], base, next)
	return x, b[n*entrySize:], err
}

func appendEntries(dst []byte, entries []Aborted) []byte {
	be := binary.BigEndian
	for _, a := range entries {
		dst = be.AppendUint16(dst, entryVersion)
		for _, v := range [...]int64{int64(a.ProducerID), int64(a.First), int64(a.Last), int64(a.LastStable)} {
			dst = be.AppendUint64(dst, uint64(v))
		}
	}
	return dst
}

// parseEntries decodes whole entries of the segment that holds [base, next).
func parseEntries(b []byte, base, next batch.Offset) (x Index, err error) {
	be := binary.BigEndian
	if len(b)%entrySize != 0 {
		return x, fmt.Errorf("%w: %d bytes are not a multiple of %d", ErrCorrupt, len(b), entrySize)
	}
	if len(b) == 0 {
		return x, nil
	}
	x.entries = make([]Aborted, 0, len(b)/entrySize)
	for ; len(b) > 0; b = b[entrySize:] {
		if v := be.Uint16(b); v != entryVersion {
			return Index{}, fmt.Errorf("%w: entry %d has version %d; this release reads %d", ErrCorrupt, len(x.entries), v, entryVersion)
		}
		a := Aborted{
			ProducerID: batch.ProducerID(be.Uint64(b[2:])), First: batch.Offset(be.Uint64(b[10:])),
			Last: batch.Offset(be.Uint64(b[18:])), LastStable: batch.Offset(be.Uint64(b[26:])),
		}
		if !a.follows(x.last()) || a.Last < base || a.Last >= next {
			return Index{}, fmt.Errorf("%w: %+v after %+v in a segment that holds [%d, %d)", ErrCorrupt, a, x.last(), base, next)
		}
		x.entries = append(x.entries, a)
	}
	return x, nil
}
