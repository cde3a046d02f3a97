package compact

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"math/bits"
	"unsafe"

	"github.com/streambus/streambus/engine/batch"
)

// SlotSize is the memory that one key takes in an OffsetMap, in bytes, whatever the key's length.
const SlotSize = int(unsafe.Sizeof(slot{}))

// LoadFactor is how full an OffsetMap gets, as Kafka's log.cleaner.io.buffer.load.factor.
const LoadFactor = 0.9

// maxTail is the number of overflow slots after the last home slot. The overflow behaves like an M/D/1 queue with load
// 0.9: it exceeds k with a probability of about exp(-0.207 k), here 1e-23.
const maxTail = 256

// digest is a key's hash.
type digest struct{ hi, lo uint64 }

// slot holds a key's hash and the offset after its last record, so that 0 means free.
type slot struct {
	digest
	next int64
}

// OffsetMap maps each key to its last offset, in a table that grows with the keys up to a limit. It is not safe for
// concurrent use.
//
// It uses open addressing with clusters sorted by hash. A key's home slot is its hash scaled to the table, keys are
// placed after smaller hashes, and the tail takes the overflow. A miss, the common case in the cleaned part of a log,
// probes about 5 slots at full load, where plain linear probing needs 50.
type OffsetMap struct {
	table
	maxSlots int
	expected int64 // an upper bound on the keys, which keeps the last growth small; 0: unknown

	draw  func([]byte) // fills the salt; tests replace crypto/rand for determinism
	short [256]byte    // salt and key, for a key that fits
	long  hash.Hash
	sum   [sha256.Size]byte

	prefetched int64 // see prefetch
}

const saltSize = 16

// table is an OffsetMap's slots at one size.
type table struct {
	slots []slot
	home  uint64 // number of home slots
	limit int    // maximum number of keys
	n     int
}

// A table starts with initialSlots, the size from which its tail is whole, and then grows fourfold. The old table then
// adds only a quarter to the peak, and all copying together is a third of the final size.
const (
	initialSlots = 8 * maxTail
	growth       = 4
)

func newTable(slots int) table {
	home, limit := tableShape(slots)
	return table{slots: make([]slot, slots), home: uint64(home), limit: limit}
}

func tableShape(slots int) (home, limit int) {
	home = slots - min(slots/8, maxTail)
	return home, max(1, int(float64(home)*LoadFactor))
}

// NewOffsetMap returns a map whose table grows up to sizeBytes, at least SlotSize.
func NewOffsetMap(sizeBytes int) (*OffsetMap, error) {
	total := sizeBytes / SlotSize
	if total < 1 {
		return nil, fmt.Errorf("offset map of %d bytes has no slot: give it at least %d", sizeBytes, SlotSize)
	}
	// rand.Read cannot fail.
	m := &OffsetMap{table: newTable(min(total, initialSlots)), maxSlots: total, long: sha256.New(), draw: func(p []byte) { _, _ = rand.Read(p) }}
	m.draw(m.short[:saltSize])
	return m, nil
}

// Reset removes all keys and draws a new salt. The table keeps its size.
func (m *OffsetMap) Reset() {
	if m.n > 0 {
		clear(m.slots)
		m.n = 0
	}
	m.draw(m.short[:saltSize])
}

// Len returns the number of keys.
func (m *OffsetMap) Len() int { return m.n }

// Cap is the number of keys that fit. A map of less than 48 KiB may be full a little earlier (see maxTail).
func (m *OffsetMap) Cap() int {
	_, limit := tableShape(m.maxSlots)
	return limit
}

// Put records that key occurs at offset; the largest offset wins. It returns false and changes nothing if the key is
// new and the map is full. An empty map accepts any key. Put does not retain key.
func (m *OffsetMap) Put(key []byte, offset batch.Offset) bool {
	return m.put(m.hash(key), offset)
}

func (m *OffsetMap) put(d digest, offset batch.Offset) bool {
	if offset < 0 || offset == maxOffset {
		panic(fmt.Sprintf("compact: offset %d is out of range for an offset map", offset))
	}
	for !m.insert(slot{digest: d, next: int64(offset) + 1}) {
		if !m.grow() {
			return false
		}
	}
	return true
}

// grow moves the keys to a larger table, or returns false. They are in the order of their hashes, so both tables are
// accessed sequentially.
func (m *OffsetMap) grow() bool {
	if len(m.slots) == m.maxSlots {
		return false
	}
	size := m.maxSlots
	if m.expected > int64(m.limit) && m.expected < int64(m.Cap()) {
		size = min(size, int(float64(m.expected)/LoadFactor)+2*maxTail)
	}
	// Work back from the final size, so that the last growth ends exactly there.
	for size/growth > len(m.slots) {
		size /= growth
	}
	larger := newTable(size)
	for _, s := range m.slots {
		if s.next != 0 && !larger.insert(s) {
			return false
		}
	}
	m.table = larger
	return true
}

// insert adds or updates a key. It returns false and changes nothing if the key is new and the table is full.
func (m *table) insert(s slot) bool {
	i, found := m.find(s.digest)
	if found {
		m.slots[i].next = max(m.slots[i].next, s.next)
		return true
	}
	if m.n >= m.limit {
		return false
	}
	free := i
	for free < len(m.slots) && m.slots[free].next != 0 {
		free++
	}
	if free == len(m.slots) {
		return false
	}
	copy(m.slots[i+1:free+1], m.slots[i:free])
	m.slots[i] = s
	m.n++
	return true
}

// Get is the largest offset put for the key, or NoOffset.
func (m *OffsetMap) Get(key []byte) batch.Offset {
	return m.get(m.hash(key))
}

func (m *OffsetMap) get(d digest) batch.Offset {
	if i, found := m.find(d); found {
		return batch.Offset(m.slots[i].next - 1)
	}
	return batch.NoOffset
}

// prefetch reads the home slot of each digest, so that their cache misses overlap. That is 1.6 times as fast for
// 100-byte records.
func (m *OffsetMap) prefetch(window []entry) {
	sum := int64(0)
	for i := range window {
		home, _ := bits.Mul64(window[i].hi, m.home)
		sum += m.slots[home].next
	}
	m.prefetched = sum // so that the reads are not optimised away
}

// find returns the slot that holds the key, or where it would be inserted.
func (m *table) find(d digest) (at int, found bool) {
	home, _ := bits.Mul64(d.hi, m.home)
	for i := int(home); i < len(m.slots); i++ {
		s := &m.slots[i]
		if s.next == 0 || s.hi > d.hi {
			return i, false
		}
		if s.digest == d {
			return i, true
		}
	}
	return len(m.slots), false
}

func (m *OffsetMap) hash(key []byte) digest {
	if len(key) <= len(m.short)-saltSize {
		m.sum = sha256.Sum256(m.short[:saltSize+copy(m.short[saltSize:], key)])
	} else {
		m.long.Reset()
		m.long.Write(m.short[:saltSize])
		m.long.Write(key)
		m.long.Sum(m.sum[:0])
	}
	return digest{hi: binary.LittleEndian.Uint64(m.sum[:]), lo: binary.LittleEndian.Uint64(m.sum[8:])}
}
