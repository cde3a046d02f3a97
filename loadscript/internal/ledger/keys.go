package ledger

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// keys tracks the latest record of each key in a compacted partition, by key hash. Compaction may remove any other
// record, so only these must be present.
type keys struct {
	mu   sync.Mutex
	last map[uint64]newest // guarded by mu, like full
	full bool              // maxKeys was reached, so further keys are unchecked
}

// newest is the latest record of a key.
type newest struct {
	offset int64
	acked  bool
	null   bool // a tombstone, which compaction eventually removes too
}

// maxKeys limits the keys tracked per partition. Each costs about 50 bytes.
const maxKeys = 1 << 20

// hashOf is FNV-1a, which is the same in all processes whose ledgers are joined.
func hashOf(key []byte) uint64 {
	hash := uint64(14695981039346656037)
	for _, b := range key {
		hash = (hash ^ uint64(b)) * 1099511628211
	}
	return hash
}

// Keyed records that a record with the key was acknowledged or read at the offset. It does nothing unless the topic is
// compacted.
func (t *Topic) Keyed(partition int32, key []byte, offset int64, null, acked bool) {
	if t.keyed == nil || offset < 0 {
		return
	}
	k := &t.keyed[partition]
	k.mu.Lock()
	defer k.mu.Unlock()
	k.note(hashOf(key), newest{offset: offset, acked: acked, null: null})
}

// note keeps the record if it is the latest of its key. The caller holds k.mu.
func (k *keys) note(hash uint64, n newest) {
	have, known := k.last[hash]
	switch {
	case !known && len(k.last) >= maxKeys:
		k.full = true
	case !known || n.offset > have.offset:
		k.last[hash] = n
	case n.offset == have.offset && n.acked:
		have.acked = true
		k.last[hash] = have
	}
}

// KeyState is the latest record of a key that one process knows.
type KeyState struct {
	Partition int32  `json:"partition"`
	Hash      uint64 `json:"hash,string"`
	Offset    int64  `json:"offset"`
	Acked     bool   `json:"acked,omitempty"`
	Null      bool   `json:"null,omitempty"`
}

func (t *Topic) keyState() (list []KeyState) {
	for p := range t.keyed {
		k := &t.keyed[p]
		k.mu.Lock()
		for _, hash := range slices.Sorted(maps.Keys(k.last)) {
			n := k.last[hash]
			list = append(list, KeyState{int32(p), hash, n.offset, n.acked, n.null})
		}
		k.mu.Unlock()
	}
	return list
}

func (t *Topic) joinKeys(list []KeyState) error {
	for _, s := range list {
		if s.Partition < 0 || int(s.Partition) >= len(t.keyed) {
			return fmt.Errorf("%w: a key in partition %d of topic %s, which is not compacted or has no such partition",
				ErrState, s.Partition, t.name)
		}
		t.keyed[s.Partition].note(s.Hash, newest{s.Offset, s.Acked, s.Null})
	}
	return nil
}

// missingKeys counts the keys whose latest record is missing from a partition that the reader has read to its end. The
// caller holds p.mu.
func (r *Reader) missingKeys(partition int32, p *readerPart, found *examples) (lost int64) {
	k := &r.topic.keyed[partition]
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, n := range k.last {
		if _, ok := p.offsets.find(n.offset); ok || !n.acked || n.null {
			continue
		}
		lost++
		found.add(Example{
			Kind: Lost, Topic: r.topic.name, Partition: partition, Sequence: -1, Offset: n.offset, Other: -1, Reader: r.name,
			Text: "the latest record of its key, acknowledged but missing",
		})
	}
	return lost
}

// ahead returns the number of offsets between the reader's position and the last acknowledged record.
func (r *Reader) ahead(partition int32) int64 {
	return max(r.topic.End(partition)-max(r.Position(partition), 0), 0)
}
