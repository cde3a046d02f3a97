package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/seal"
)

// prefixes holds the running checksum of the batch bytes that batch CRCs omit (batch.PrefixSum), sampled for each 64
// KiB of an active segment: 12 bytes each, or 192 KiB per GiB. The log's lock guards it. groups is append-only, so a
// copy of the struct needs no lock.
type prefixes struct {
	groups []group // groups[i] describes the batches that begin in block i
	sum    uint32  // the prefix sum of all batches
}

// group describes the batches that begin in one block. An empty group equals the next one.
type group struct {
	pos    uint32 // where its first batch begins
	before uint32 // the prefix sum of all earlier batches
	base   uint32 // base offset of its first batch, relative to the segment's
}

const groupSize = 12

// add adds the batch at pos, and reports whether it is the first of its group.
func (p *prefixes) add(h batch.Batch, pos int64, base batch.Offset) (begins bool) {
	for int64(len(p.groups)) <= pos/seal.BlockSize {
		begins = true
		p.groups = append(p.groups, group{pos: uint32(pos), before: p.sum, base: uint32(h.BaseOffset() - base)})
	}
	p.sum = h.PrefixSum(p.sum)
	return begins
}

// append encodes the sums for a snapshot (internal/logstate), where they follow the index. Little-endian:
//
//	0  4  sum     the prefix sum of all batches
//	4  4  groups  their number: one for each 64 KiB, up to the block in which the last batch begins
//	8  …  each group, 12 bytes:  0 4 position of its first batch · 4 4 prefix sum before it · 8 4 its relative offset
func (p *prefixes) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, p.sum)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(p.groups)))
	for _, g := range p.groups {
		for _, v := range [...]uint32{g.pos, g.before, g.base} {
			dst = binary.LittleEndian.AppendUint32(dst, v)
		}
	}
	return dst
}

// parsePrefixes decodes the output of append for a segment of size bytes with offsets [base, next), and returns the
// remaining bytes. Its allocations are bounded by len(b). Error: index.ErrCorrupt.
func parsePrefixes(b []byte, base batch.Offset, size int64, next batch.Offset) (p prefixes, rest []byte, err error) {
	if len(b) < 8 {
		return p, nil, fmt.Errorf("%w: prefix sums of %d bytes", index.ErrCorrupt, len(b))
	}
	le := binary.LittleEndian
	n := int64(le.Uint32(b[4:]))
	p.sum = le.Uint32(b)
	b = b[8:]
	if n > int64(len(b)/groupSize) || (n == 0) != (size == 0) || (n == 0 && p.sum != 0) {
		return prefixes{}, nil, fmt.Errorf("%w: %d groups of prefix sums in %d bytes, for a segment of %d",
			index.ErrCorrupt, n, len(b), size)
	}

	p.groups = make([]group, n)
	last := group{}
	for i := range p.groups {
		g := group{le.Uint32(b), le.Uint32(b[4:]), le.Uint32(b[8:])}
		b = b[groupSize:]

		// The first group starts at zero. Each later one equals its predecessor, which is then empty, or lies beyond
		// it.
		first, same := int64(i)*seal.BlockSize, g == last
		switch rises := g.pos > last.pos && g.base > last.base; {
		case i == 0 && g.pos == 0 && g.before == 0, i > 0 && (same || rises):
		default:
			return prefixes{}, nil, fmt.Errorf("%w: group %d of prefix sums is %+v after %+v", index.ErrCorrupt, i, g, last)
		}

		// No group begins before its block, and the last group must begin within its own block.
		ends := i == len(p.groups)-1 && int64(g.pos) >= first+seal.BlockSize
		if int64(g.pos) < first || ends || int64(g.pos) >= size || base+batch.Offset(g.base) >= next {
			return prefixes{}, nil,
				fmt.Errorf("%w: group %d of prefix sums is %+v, in a segment of %d bytes with offsets [%d, %d)",
					index.ErrCorrupt, i, g, size, base, next)
		}
		p.groups[i], last = g, g
	}
	return p, b, nil
}

// Sums is a point-in-time view of a segment's checksums (S7). It needs no lock, and is valid while the segment is
// referenced. Take a new one for each read, since it does not cover later appends.
//
// Data is verified in whole units. In an active segment a unit is the batches that begin in one 64 KiB block; in a
// sealed segment it is the block.
type Sums struct {
	seg    *Segment
	size   int64
	next   batch.Offset
	trust  *trust
	sealed bool

	checksums // empty for a sealed segment until load
}

// checksums is what data is verified against: the seal's table, or else the prefix sums and batch CRCs.
type checksums struct {
	table seal.Table // nil: none
	prefixes
}

// Sums returns the current checksums. It needs the log's lock unless the segment is sealed.
func (s *Segment) Sums() Sums {
	x := Sums{seg: s, sealed: s.Sealed(), size: s.size, next: s.next, trust: s.trust}
	if !x.sealed {
		x.prefixes = s.prefixes
	}
	return x
}

// PrefixSum returns the batch.PrefixSum of all readable batches, or 0 if there are none. It needs the log's lock unless
// the segment is sealed.
func (s *Segment) PrefixSum() uint32 {
	if s.Sealed() {
		return s.head.Prefix
	}
	return s.prefixes.sum
}

// load loads a sealed segment's checksum table, once. The table may be unavailable: the seal is removed before a
// truncation or swap while readers continue, it may be corrupt, or descriptors may be exhausted. load then rebuilds the
// prefix sums from the headers and checks them against the seal's header. Errors: *Corruption, I/O errors on the .log.
func (x *Sums) load() error {
	if !x.sealed {
		return nil
	}
	s := x.seg
	if k := s.checksums.Load(); k != nil {
		x.checksums = *k
		return nil
	}

	if table, err := seal.ReadTable(s.fs, path.Dir(s.Path), s.head); err == nil {
		x.checksums = checksums{table: table}
	} else if err := x.rebuild(); err != nil {
		return err
	}

	k := x.checksums
	s.checksums.CompareAndSwap(nil, &k) // another goroutine may have won
	x.checksums = *s.checksums.Load()
	return nil
}

// rebuild recomputes the prefix sums of a sealed segment from its headers.
func (x *Sums) rebuild() error {
	var p prefixes
	err := x.seg.Walk(0, x.size, func(pos int64, h batch.Batch, _ int64) bool {
		p.add(h, pos, x.seg.Base)
		return true
	})
	if err == nil && p.sum != x.seg.head.Prefix {
		err = fmt.Errorf("checksum of the batch headers is %08x, but the seal says %08x", p.sum, x.seg.head.Prefix)
	} else if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, io.ErrUnexpectedEOF) && !disk.IsUnreadable(err) {
		return err
	}
	if err != nil {
		return &Corruption{Path: x.seg.Path, Hi: x.size, First: x.seg.Base, Next: x.next, Resume: x.size, Err: err}
	}
	x.checksums = checksums{prefixes: p}
	return nil
}

// units returns the units [u, end) that [lo, hi) overlaps.
func (x *Sums) units(lo, hi int64) (u, end int) {
	if x.table != nil {
		return int(lo / seal.BlockSize), int((hi + seal.BlockSize - 1) / seal.BlockSize)
	}
	u, end = min(int(lo/seal.BlockSize), len(x.groups)-1), min(int((hi+seal.BlockSize-1)/seal.BlockSize), len(x.groups))

	// A large batch may have begun in an earlier block, and then belongs to that block's unit.
	for x.at(u) > lo {
		u--
	}
	for end-1 > u && x.at(end-1) >= hi {
		end--
	}
	return u, end
}

// at returns the position at which unit u begins, which is where the previous unit ends.
func (x *Sums) at(u int) int64 {
	switch {
	case x.table != nil:
		return min(int64(u)*seal.BlockSize, x.size)
	case u < len(x.groups):
		return int64(x.groups[u].pos)
	}
	return x.size
}

// before returns the prefix sum of everything before unit u, and the unit's first offset. It must not be used with a
// table.
func (x *Sums) before(u int) (sum uint32, offset batch.Offset) {
	if u < len(x.groups) {
		return x.groups[u].before, x.seg.Base + batch.Offset(x.groups[u].base)
	}
	return x.sum, x.next
}
