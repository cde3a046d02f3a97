package compact

import (
	"errors"
	"fmt"
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// ErrUnreadable means that a batch has a valid CRC, but its compressed records do not decompress or parse, or its
// records exceed RecordsLimit. Such a batch must not block compaction: Map skips it and Clean copies it unchanged, so
// the caller can count it and continue.
var ErrUnreadable = errors.New("records cannot be read")

// MemoryFactor times RecordsLimit bounds a Cleaner's memory for one batch: the decompressed records, the retained
// records, and, when a delete horizon is set, a copy with larger timestamp deltas (a 7-byte record can grow to 17, in a
// buffer that grows by half).
const MemoryFactor = codec.MemoryFactor + 1 + 4

// keepScratch is the largest buffer that is kept for the next round.
const keepScratch = 4 << 20

// Options sizes a Cleaner. The zero value gives the defaults.
type Options struct {
	MapBytes int // the most memory for the offset map; default 128 MiB as Kafka's log.cleaner.dedupe.buffer.size

	// RecordsLimit is the maximum decompressed size of a batch's records in bytes; default 64 MiB, at most 512 MiB.
	// After raising it, start each log's next round at the log start: newly readable batches have not superseded
	// anything yet.
	RecordsLimit int
}

// Defaults of Options.
const (
	DefaultMapBytes     = 128 << 20
	DefaultRecordsLimit = 64 << 20
	maxRecordsLimit     = 512 << 20 // a batch's length is an int32, and records may grow 2.5-fold: see MemoryFactor
)

// Round holds the parameters of one cleaning pass.
type Round struct {
	Start batch.Offset // where the last round ended: everything below is cleaned
	End   batch.Offset // upper bound of the map: the first offset that is too recent, unstable, or in the active segment
	NowMs int64        // one reading of the clock for the round

	// DeleteRetentionMs is how long a tombstone is kept after the first round that could have dropped it
	// (Kafka's delete.retention.ms).
	DeleteRetentionMs int64

	// Aborted reports whether a transactional batch belongs to an aborted transaction. Every transaction with a batch
	// below End must be decided. If it is nil, transactional records supersede nothing, and transactional tombstones
	// and markers are kept, which is safe but wasteful. The first round with a non-nil function must start at the log
	// start.
	Aborted func(batch.Batch) bool

	// KeepEmpty reports whether the producer's batch that ends at lastOffset must be kept, even without records,
	// because it holds the producer's last sequence. If it is nil, none is kept.
	KeepEmpty func(id batch.ProducerID, lastOffset batch.Offset) bool
	// Tracked reports whether a producer has not expired, so that KeepEmpty keeps its last batch. If it is nil, all have.
	Tracked func(batch.ProducerID) bool

	// KeepDeletes, unless nil, reports whether to keep a batch's tombstones or marker past their horizon. A replica
	// may need them if it has the older records, but not this batch.
	KeepDeletes func(batch.Batch) bool

	Levels codec.Levels // compression levels for rewritten batches
}

// Stats counts the work of Clean. Use Add to sum them.
type Stats struct {
	Batches, Records, Bytes             int64 // in
	KeptBatches, KeptRecords, KeptBytes int64 // out
	Rewritten                           int64 // batches whose bytes changed
	Emptied                             int64 // batches kept without records
	NoKey                               int64 // records dropped for having no key
	Tombstones                          int64 // tombstones dropped after their horizon
	Markers                             int64 // transaction markers dropped after their horizon
	Unreadable                          int64 // batches copied unchanged with ErrUnreadable

	DeletesEnd batch.Offset // the offset after the last of Tombstones and Markers
	ExpiredEnd batch.Offset // the offset after the last batch that was dropped whole, and whose producer has expired
}

// Add adds o to s.
func (s *Stats) Add(o Stats) {
	s.Batches += o.Batches
	s.Records += o.Records
	s.Bytes += o.Bytes
	s.KeptBatches += o.KeptBatches
	s.KeptRecords += o.KeptRecords
	s.KeptBytes += o.KeptBytes
	s.Rewritten += o.Rewritten
	s.Emptied += o.Emptied
	s.NoKey += o.NoKey
	s.Tombstones += o.Tombstones
	s.Markers += o.Markers
	s.Unreadable += o.Unreadable
	s.DeletesEnd, s.ExpiredEnd = max(s.DeletesEnd, o.DeletesEnd), max(s.ExpiredEnd, o.ExpiredEnd)
}

// Cleaner compacts one log at a time, and can be reused for many. It is not safe for concurrent use, and keeps no
// reference to its input.
type Cleaner struct {
	offsets *OffsetMap
	limit   int

	round  Round
	mapped batch.Offset // the map covers [round.Start, mapped)
	next   batch.Offset // end of the last batch mapped
	full   bool
	live   map[batch.ProducerID]struct{} // producers whose current transaction has retained records and no marker yet

	epoch       batch.Epoch // the leader epoch of the batch in Clean
	beginsEpoch bool        // the previous batch had another leader epoch

	window  [windowSize]entry
	plain   []byte // records of the batch, decompressed
	kept    []byte // the retained records
	rebased []byte // the retained records with rebased timestamp deltas
}

// New returns a Cleaner with a small offset map.
func New(o Options) (*Cleaner, error) {
	if o.MapBytes == 0 {
		o.MapBytes = DefaultMapBytes
	}
	if o.RecordsLimit == 0 {
		o.RecordsLimit = DefaultRecordsLimit
	}
	if o.RecordsLimit < 0 || o.RecordsLimit > maxRecordsLimit {
		return nil, fmt.Errorf("records limit of %d bytes: give 1 to %d", o.RecordsLimit, maxRecordsLimit)
	}
	m, err := NewOffsetMap(o.MapBytes)
	if err != nil {
		return nil, err
	}
	return &Cleaner{offsets: m, limit: o.RecordsLimit, live: map[batch.ProducerID]struct{}{}}, nil
}

// Begin starts a round with an empty map, and frees the last round's large buffers.
func (c *Cleaner) Begin(r Round) error {
	if r.Start < 0 || r.End < r.Start || r.End == maxOffset || r.DeleteRetentionMs < 0 {
		return fmt.Errorf("invalid cleaning round: offsets [%d, %d), delete retention %d ms", r.Start, r.End, r.DeleteRetentionMs)
	}
	c.offsets.Reset()
	c.offsets.expected = int64(r.End - r.Start)
	c.round, c.mapped, c.next, c.full = r, r.Start, 0, false
	c.epoch = batch.NoEpoch
	clear(c.live)
	for _, b := range []*[]byte{&c.plain, &c.kept, &c.rebased} {
		if cap(*b) > keepScratch {
			*b = nil
		}
	}
	return nil
}

// Mapped is the end of what the round cleans, and the Start of the next round: the first offset that Map has not seen.
func (c *Cleaner) Mapped() batch.Offset { return c.mapped }

// Keys is how many keys the map holds.
func (c *Cleaner) Keys() int { return c.offsets.Len() }

// Map adds the batch's keys to the offset map. Batches must come in log order; those below Start are skipped. It
// returns false once the map is full or End is reached; the rest belongs to a later round. Errors: batch.ErrCorrupt,
// which aborts the round; ErrUnreadable, after which mapping may continue.
func (c *Cleaner) Map(b batch.Batch) (more bool, err error) {
	if err := verify(b); err != nil {
		return false, err
	}
	if c.full || b.BaseOffset() >= c.round.End {
		return false, nil
	}
	if b.BaseOffset() < c.next {
		return false, fmt.Errorf("%w: a batch at offset %d after one that ends at %d", batch.ErrCorrupt, b.BaseOffset(), c.next)
	}

	c.next = b.NextOffset()
	if b.NextOffset() <= c.round.Start {
		return true, nil
	}
	if b.Control() || c.replacesNothing(b) {
		c.advance(b.NextOffset())
		return !c.full, nil
	}

	plain, err := c.records(b)
	if err == nil {
		err = c.classify(b, each(b, plain, func(record) {})) // validate the whole batch before mapping any key
	}
	switch {
	case errors.Is(err, ErrUnreadable):
		c.advance(b.NextOffset())
		return !c.full, err
	case err != nil:
		return false, err
	}
	c.mapKeys(b, plain)
	return !c.full, nil
}

// replacesNothing reports whether the batch's records must not supersede older ones.
func (c *Cleaner) replacesNothing(b batch.Batch) bool {
	return c.undecided(b) || c.aborted(b)
}

// undecided reports whether the outcome of the batch's transaction is unknown.
func (c *Cleaner) undecided(b batch.Batch) bool { return b.Transactional() && c.round.Aborted == nil }

func (c *Cleaner) aborted(b batch.Batch) bool {
	return b.Transactional() && c.round.Aborted != nil && c.round.Aborted(b)
}

// entry is a record with its key hashed. Records are processed a window at a time; see OffsetMap.prefetch.
type entry struct {
	digest
	at        batch.Offset
	end       int   // where it ends in the plain records
	ms        int64 // timestamp
	keyed     bool
	tombstone bool
}

const windowSize = 64

// mapKeys adds a batch's keys to the map, up to End or the first key that does not fit.
func (c *Cleaner) mapKeys(b batch.Batch, plain []byte) {
	for len(plain) > 0 {
		n := 0
		for n < windowSize && len(plain) > 0 {
			r, rest, _ := nextRecord(plain) // each has validated these bytes
			plain = rest
			if at := b.BaseOffset() + batch.Offset(r.offsetDelta); r.key != nil && at >= c.round.Start && at < c.round.End {
				c.window[n].digest, c.window[n].at = c.offsets.hash(r.key), at
				n++
			}
		}
		c.offsets.prefetch(c.window[:n])
		for i := range n {
			if e := &c.window[i]; !c.offsets.put(e.digest, e.at) {
				c.mapped, c.full = e.at, true
				return
			}
		}
	}
	c.advance(b.NextOffset())
}

// advance moves the end of the mapped range forward, up to End.
func (c *Cleaner) advance(end batch.Offset) {
	c.mapped = min(max(c.mapped, end), c.round.End)
	c.full = c.mapped == c.round.End
}

// verify checks a batch's framing, CRC and header values. The records are checked when they are iterated.
func verify(b batch.Batch) error {
	whole, err := batch.First(b)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", batch.ErrCorrupt, err)
	case len(whole) != len(b):
		return fmt.Errorf("%w: %d bytes given, the batch has %d", batch.ErrCorrupt, len(b), len(whole))
	case b.ComputeCRC() != b.CRC():
		return fmt.Errorf("%w: batch at offset %d: CRC is %08x, header says %08x", batch.ErrCorrupt, b.BaseOffset(),
			b.ComputeCRC(), b.CRC())
	case b.BaseOffset() < 0 || b.LastOffsetDelta() < 0 || b.BaseOffset() > math.MaxInt64-1-batch.Offset(b.LastOffsetDelta()):
		return fmt.Errorf("%w: base offset %d, last offset delta %d", batch.ErrCorrupt, b.BaseOffset(), b.LastOffsetDelta())
	case b.Count() < 0 || int64(b.Count()) > int64(b.LastOffsetDelta())+1:
		return fmt.Errorf("%w: batch at offset %d: %d records for offset deltas 0..%d", batch.ErrCorrupt, b.BaseOffset(),
			b.Count(), b.LastOffsetDelta())
	case b.Count() == 0 && b.Codec() == batch.None && len(b) != batch.HeaderSize:
		return fmt.Errorf("%w: batch at offset %d: no records, but %d bytes", batch.ErrCorrupt, b.BaseOffset(), len(b)-batch.HeaderSize)
	}
	return nil
}

// records returns the batch's uncompressed records, valid until the next call. For an uncompressed batch they alias b.
func (c *Cleaner) records(b batch.Batch) ([]byte, error) {
	if b.Codec() == batch.None {
		if len(b.Records()) > c.limit {
			return nil, fmt.Errorf("%w: batch at offset %d: %d bytes, the limit is %d", ErrUnreadable, b.BaseOffset(),
				len(b.Records()), c.limit)
		}
		return b.Records(), nil
	}
	if b.Count() == 0 {
		return nil, nil
	}
	var err error
	if c.plain, err = codec.Decode(c.plain[:0], b.Codec(), b.Records(), c.limit); err != nil {
		return nil, c.classify(b, err)
	}
	return c.plain, nil
}

// classify wraps an error in the records. Uncompressed records were validated on append, so the error is disk
// corruption. Compressed ones were not, so it is the producer's.
func (c *Cleaner) classify(b batch.Batch, err error) error {
	if err == nil {
		return nil
	}
	class := ErrUnreadable
	if b.Codec() == batch.None {
		class = batch.ErrCorrupt
	}
	return fmt.Errorf("%w: batch at offset %d, codec %d: %w", class, b.BaseOffset(), b.Codec(), err)
}
