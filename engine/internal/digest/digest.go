// Package digest sums up the effective contents of a log, so that replicas can compare them although each compacts on
// its own schedule. It has no files, clock or goroutines.
//
//	   From                      Compacted                     To
//	log ├────────────────────────────┼──────────────────────────┤
//	    └───────── the table: the last value of each key ───────┘   only if Compacted > From
//	                                 └─ every batch, unchanged ─┘
//
// The table is what a read_committed consumer has after reading the range: for each key the offset, timestamp, value and
// headers of its last record, unless that is a tombstone. Aborted records, records without a key and control batches are
// not part of it. A batch counts by its header, which includes its offsets, its leader epoch and the CRC of its records.
//
// # Invariants
//
//	G1  Compaction of records below To does not change the table of [From, To), whatever From is (compact.K1, K8).
//	G2  If compaction has changed a batch of the range, or removed one, Digest.Compacted is above it. An offset gap is no
//	    evidence of that: only Log.Compacted tells it from a lost batch.
//	G3  Without a table, the sums of adjacent ranges add up to the sum of the whole, wherever they are divided.
//	G4  Memory is maxKeys entries and one batch. A larger table takes more passes, which do not change the sum.
//
// # Collisions
//
// Keys and values are reduced to 64 bits of a salted SHA-256. Two keys that collide may make equal tables differ, so a
// caller must confirm a difference with another salt.
package digest

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"maps"
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/compact"
)

// Range selects what a Digest covers. Replicas must use the same one.
type Range struct {
	From, To  batch.Offset // a batch belongs to the range that has its last offset
	Compacted batch.Offset // records below it may have been compacted
	Salt      uint64
	// Unstable means that the range lies above the leader's last stable offset. It has no table, and Log.Open does not count,
	// because replicas learn at different times that a transaction has ended.
	Unstable bool
}

// HasTable reports whether the digest includes the last value of each key.
func (r Range) HasTable() bool { return r.Compacted > r.From }

// Digest is the sum of a Range.
type Digest struct {
	Sum uint64
	// Compacted is above the batches that compaction has changed or removed. If it is above Range.From and Range.Compacted,
	// a different Sum proves nothing.
	Compacted batch.Offset
}

// Log is an unchanging view of a replica.
type Log struct {
	// Scan calls f with at least the verified batches that overlap the Range, in order, until f fails.
	Scan    func(f func(batch.Batch) error) error
	Aborted func(batch.Batch) bool // reports whether a transactional batch was aborted; needed only for a table
	// Open is the first offset of a transaction that the replica has not seen the end of, or batch.NoOffset. Within a
	// stable Range it is a difference, because it stops read_committed consumers.
	Open batch.Offset
	// Compacted is how far the log is known to be compacted, here or where it was copied from.
	Compacted batch.Offset
}

// Compute returns the digest of a range. It scans once, and once more for about each further 3/4 × maxKeys keys of a
// table. Errors: those of Scan, batch.ErrCorrupt.
func Compute(log Log, r Range, maxKeys int) (Digest, error) {
	s := summer{log: log, r: r, sha: sha256.New(),
		table: table{last: math.MaxUint64, limit: max(maxKeys, 1), values: map[uint64]uint64{}}}
	if !r.Unstable && r.From <= log.Open && log.Open < r.To {
		s.Sum = s.hash(nil, int64(log.Open))
	}
	for first := true; first || s.table.advance(); first = false {
		err := log.Scan(func(b batch.Batch) error {
			if b.NextOffset() <= r.From || b.BaseOffset() >= r.To {
				return nil
			}
			if first {
				s.addBatch(b)
			}
			return s.addRecords(b, first)
		})
		if err != nil {
			return Digest{}, err
		}
		s.Sum += s.table.sum()
	}
	s.Compacted = max(s.Compacted, log.Compacted)
	return s.Digest, nil
}

// summer is a Compute in progress.
type summer struct {
	Digest
	log    Log
	r      Range
	table  table
	reader compact.Reader

	sha     hash.Hash
	scratch [sha256.Size]byte
}

// hash returns the salted hash of some bytes and at most three numbers.
func (s *summer) hash(p []byte, numbers ...int64) uint64 {
	head := binary.BigEndian.AppendUint64(s.scratch[:0], s.r.Salt)
	for _, n := range numbers {
		head = binary.BigEndian.AppendUint64(head, uint64(n))
	}
	s.sha.Reset()
	s.sha.Write(head)
	s.sha.Write(p)
	return binary.BigEndian.Uint64(s.sha.Sum(s.scratch[:0]))
}

// addBatch notes the traces of compaction (G2), and adds a batch that must have none.
func (s *summer) addBatch(b batch.Batch) {
	next := b.NextOffset()
	if b.Count()-1 != b.LastOffsetDelta() || b.DeleteHorizon() {
		s.Compacted = next
	}
	if s.r.Compacted < next && next <= s.r.To {
		s.Sum += s.hash(b[:batch.HeaderSize])
	}
}

// addRecords applies a batch to the table. The cleaner never changes an unreadable batch, so that counts as a whole.
func (s *summer) addRecords(b batch.Batch, firstPass bool) error {
	if !s.r.HasTable() || b.Control() || (b.Transactional() && s.log.Aborted(b)) {
		return nil
	}
	err := s.reader.Each(b, func(r compact.Record) {
		if r.Key == nil || r.Offset < s.r.From || r.Offset >= s.r.To {
			return
		}
		switch key := s.hash(r.Key); {
		case !s.table.covers(key):
		case r.Tombstone:
			delete(s.table.values, key)
		default:
			s.table.put(key, s.hash(r.Content, int64(r.Offset), r.Timestamp))
		}
	})
	if !errors.Is(err, compact.ErrUnreadable) {
		return err
	}
	if firstPass {
		s.Sum += s.hash(b[:batch.HeaderSize])
	}
	return nil
}

// table holds the hash of the last value of the keys whose hashes are in [first, last]. When it is full it narrows that
// interval, and leaves the other keys to later passes (G4).
type table struct {
	first, last uint64
	limit       int
	values      map[uint64]uint64
}

func (t *table) covers(key uint64) bool { return t.first <= key && key <= t.last }

func (t *table) put(key, value uint64) {
	t.values[key] = value
	for len(t.values) > t.limit {
		t.last = t.first + (t.last-t.first)/4*3
		maps.DeleteFunc(t.values, func(key, _ uint64) bool { return key > t.last })
	}
}

func (t *table) sum() (sum uint64) {
	for _, value := range t.values {
		sum += value
	}
	return sum
}

// advance empties the table and moves it to the next interval of the same width. It returns false if there is none.
func (t *table) advance() bool {
	if t.last == math.MaxUint64 {
		return false
	}
	width := t.last - t.first
	t.first = t.last + 1
	t.last = t.first + min(width, math.MaxUint64-t.first)
	clear(t.values)
	return true
}
