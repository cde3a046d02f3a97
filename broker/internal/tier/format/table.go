package format

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"math"
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

const (
	// MaxObjectBytes is the largest size of an object with more than one batch.
	MaxObjectBytes = 64 << 20
	// ChunkBytes is the largest size of a chunk with more than one batch.
	ChunkBytes = 1 << 20
	// maxObjectOffsets is the limit of Kafka's segments, whose indexes hold 32-bit offset deltas.
	maxObjectOffsets = math.MaxInt32
)

// Chunk is a run of whole batches in an object: the unit of reading and verification.
type Chunk struct {
	Base         batch.Offset // it covers the offsets from here to the next chunk's
	Position     int64
	Size         int64
	MaxTimestamp int64
	CRC          uint32 // also covers the header bytes that a batch's own CRC omits
}

// Verify checks the chunk's bytes.
func (c Chunk) Verify(b []byte) error {
	if int64(len(b)) != c.Size || checksum(b) != c.CRC {
		return corrupt("the chunk at byte %d fails its checksum", c.Position)
	}
	return nil
}

// Aborted is an aborted transaction with records in [First, Last). Last is the offset of its marker.
type Aborted struct {
	ProducerID  batch.ProducerID
	First, Last batch.Offset
}

// Table describes the contents of an object.
type Table struct {
	Chunks  []Chunk   // at least one; they tile the object
	Aborted []Aborted // all that overlap the object, wherever their markers are
}

// Find returns the index of the chunk that covers an offset of the object. After compaction, the chunk's batches may all
// end below it.
func (t *Table) Find(offset batch.Offset) int {
	return max(sort.Search(len(t.Chunks), func(i int) bool { return t.Chunks[i].Base > offset })-1, 0)
}

// A table is encoded as big-endian integers: the version and the two counts (4 bytes each), then the entries.
const (
	tableHeaderSize = 12
	chunkEntrySize  = 24 // base (8), size (4), largest timestamp (8), CRC (4)
	abortedSize     = 24 // producer ID, first, last (8 each)
)

var be = binary.BigEndian

func (t *Table) encode() []byte {
	b := be.AppendUint32(be.AppendUint32(be.AppendUint32(nil, Version), uint32(len(t.Chunks))), uint32(len(t.Aborted)))
	for _, c := range t.Chunks {
		b = be.AppendUint32(be.AppendUint64(b, uint64(c.Base)), uint32(c.Size))
		b = be.AppendUint32(be.AppendUint64(b, uint64(c.MaxTimestamp)), c.CRC)
	}
	for _, a := range t.Aborted {
		b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, uint64(a.ProducerID)), uint64(a.First)), uint64(a.Last))
	}
	return b
}

// DecodeTable decodes the o.TableSize bytes of an object's table. If that size is 0, the table is implied and b is empty.
func DecodeTable(o Object, b []byte) (*Table, error) {
	if o.TableSize == 0 && len(b) == 0 {
		return &Table{Chunks: []Chunk{{Base: o.Base, Size: o.Size, MaxTimestamp: o.MaxTimestamp, CRC: o.CRC}}}, nil
	}
	if int64(len(b)) != o.TableSize || len(b) < tableHeaderSize || checksum(b) != o.CRC {
		return nil, corrupt("the chunk table fails its checksum")
	}
	if v := be.Uint32(b); v != Version {
		return nil, fmt.Errorf("%w: chunk table of version %d", ErrVersion, v)
	}
	chunks, aborted := int64(be.Uint32(b[4:])), int64(be.Uint32(b[8:]))
	if b = b[tableHeaderSize:]; chunks == 0 || chunks*chunkEntrySize+aborted*abortedSize != int64(len(b)) {
		return nil, corrupt("the chunk table's counts do not match its size")
	}
	t := &Table{Chunks: make([]Chunk, chunks), Aborted: slices.Grow([]Aborted(nil), int(aborted))}
	position, previous := int64(0), o.Base-1
	for i := range t.Chunks {
		c := Chunk{batch.Offset(be.Uint64(b)), position, int64(be.Uint32(b[8:])), int64(be.Uint64(b[12:])), be.Uint32(b[20:])}
		if c.Base <= previous || i == 0 && c.Base != o.Base || c.Size < batch.HeaderSize {
			return nil, corrupt("chunk %d is out of order", i)
		}
		t.Chunks[i], position, previous, b = c, position+c.Size, c.Base, b[chunkEntrySize:]
	}
	if position != o.Size {
		return nil, corrupt("the chunks have %d bytes, but the object has %d", position, o.Size)
	}
	for ; len(b) > 0; b = b[abortedSize:] {
		t.Aborted = append(t.Aborted,
			Aborted{batch.ProducerID(be.Uint64(b)), batch.Offset(be.Uint64(b[8:])), batch.Offset(be.Uint64(b[16:]))})
	}
	return t, nil
}

// Builder computes the entry, the table and the MD5 of an object from its batches. It keeps none of their bytes.
type Builder struct {
	object Object
	chunks []Chunk
	md5    hash.Hash
}

// NewBuilder starts an object that covers the offsets from base. Its first batch may begin later, after compaction, or
// earlier, if base is a log start offset inside that batch.
func NewBuilder(base batch.Offset) *Builder {
	return &Builder{object: Object{Base: base, End: base, MaxTimestamp: math.MinInt64}, md5: md5.New()}
}

// End returns the offset after the last batch.
func (w *Builder) End() batch.Offset { return w.object.End }

// Fits reports whether the object has room for b. An empty object has room for any batch.
func (w *Builder) Fits(b batch.Batch) bool {
	o := &w.object
	return o.Size == 0 || o.Size+int64(len(b)) <= MaxObjectBytes && b.NextOffset()-o.Base <= maxObjectOffsets
}

// Add appends a batch, which must end above End.
func (w *Builder) Add(b batch.Batch) {
	o, size := &w.object, int64(len(b))
	if n := len(w.chunks); n == 0 || w.chunks[n-1].Size+size > ChunkBytes {
		w.chunks = append(w.chunks, Chunk{Base: o.End, Position: o.Size, MaxTimestamp: math.MinInt64})
	}
	c := &w.chunks[len(w.chunks)-1]
	c.Size, c.MaxTimestamp, c.CRC = c.Size+size, max(c.MaxTimestamp, b.MaxTimestamp()), crc32.Update(c.CRC, castagnoli, b)
	o.Size, o.MaxTimestamp, o.End = o.Size+size, max(o.MaxTimestamp, b.MaxTimestamp()), b.NextOffset()
	w.md5.Write(b)
}

// Finish returns the entry of an object with at least one batch, its encoded table, and the MD5 of the batches. The table
// is nil, and is not stored, for a single chunk without aborted transactions.
func (w *Builder) Finish(stamp Stamp, aborted []Aborted) (o Object, table []byte, sum [md5.Size]byte) {
	o = w.object
	o.Stamp, o.CRC = stamp, w.chunks[0].CRC
	if len(w.chunks) > 1 || len(aborted) > 0 {
		table = (&Table{w.chunks, aborted}).encode()
		o.TableSize, o.CRC = int64(len(table)), checksum(table)
	}
	return o, table, [md5.Size]byte(w.md5.Sum(nil))
}
