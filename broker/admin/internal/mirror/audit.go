package mirror

import (
	"fmt"
	"hash/maphash"
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An audit decides whether the target's copy of a partition, continued with what the source has left, gives consumers the
// source's table. It does not if compaction has removed a tombstone or a transaction marker that the copy needs. The audit
// reads the copy and then the source, through the Kafka protocol alone, and requires:
//
//	A1  For each key that has a committed value in the copy, the source has a committed record at that offset or later.
//	A2  For each transaction that is open in the copy, the next marker of its producer on the source is its own, or aborts it.
//	A3  Each key whose last committed record on the source is a value below the copy's end has that value in the copy.
//	    It has not if the copy missed the marker that aborts a tombstone.
//
// To bound its memory, one audit covers only the keys whose hash is shard modulo shards.
type audit struct {
	seed          maphash.Seed
	shard, shards uint64
	end           int64 // of the copy
	keptSinceMs   int64 // the source has certainly kept the markers written since then

	keys       map[uint64]keyState
	missing    int                              // keys that violate A1 or A3 so far
	open       map[batch.ProducerID]*openTxn    // in the copy
	pending    map[batch.ProducerID][]keyRecord // of the source's open transactions
	lastMarker int64                            // timestamp of the copy's last marker, in ms
	contiguous int64                            // the source has every offset from end up to here
	read       int64                            // the source has been read up to here
	finding
}

// finding is the result of an audit.
type finding struct {
	stale string // why the copy cannot continue; empty if it can
	// horizonMs is when the source may remove the first tombstone or marker that the copy needs, and whose records it has
	// already removed. It is math.MaxInt64 if there is none.
	horizonMs int64
}

// keyState has the offsets of a key's last committed records, or -1.
type keyState struct {
	copy, source int64
	deleted      bool // the copy's record is a tombstone
	undecided    bool // an open transaction of the copy has the key
	live         bool // the source's record is a value below the copy's end
}

func (k keyState) missing() bool { return !k.deleted && k.source < k.copy }

// lost reports whether the key violates A3.
func (k keyState) lost() bool { return k.live && k.source != k.copy }

type keyRecord struct {
	key       uint64
	offset    int64
	tombstone bool
	horizonMs int64
}

type openTxn struct {
	first    int64
	last     int64 // offset
	records  []keyRecord
	retained bool // the source still has one of its records, and therefore its marker
}

func newAudit(seed maphash.Seed, shard, shards uint64, end, keptSinceMs int64) *audit {
	return &audit{
		seed: seed, shard: shard, shards: shards, end: end, keptSinceMs: keptSinceMs, contiguous: end, lastMarker: math.MinInt64,
		keys: map[uint64]keyState{}, open: map[batch.ProducerID]*openTxn{}, pending: map[batch.ProducerID][]keyRecord{},
		finding: finding{horizonMs: math.MaxInt64},
	}
}

// addCopy adds the copy's next batch.
func (a *audit) addCopy(b batch.Batch) {
	id := b.ProducerID()
	switch txn := a.open[id]; {
	case int64(b.BaseOffset()) >= a.end || b.Count() == 0:
	case b.Control():
		if kind, ok := markerOf(b); ok {
			a.lastMarker = b.MaxTimestamp()
			a.endCopyTxn(id, kind)
		}
	case b.Transactional():
		if txn == nil {
			txn = &openTxn{first: int64(b.BaseOffset())}
			a.open[id] = txn
		}
		txn.last, txn.records = int64(b.LastOffset()), append(txn.records, a.decode(b)...)
	default:
		a.commitCopy(a.decode(b))
	}
}

// endCopy follows the copy's last batch.
func (a *audit) endCopy() {
	for _, txn := range a.open {
		for _, r := range txn.records {
			a.update(r.key, func(k *keyState) { k.undecided = true })
		}
	}
}

func (a *audit) endCopyTxn(id batch.ProducerID, kind batch.ControlType) {
	if txn := a.open[id]; txn != nil && kind == batch.Commit {
		a.commitCopy(txn.records)
	}
	delete(a.open, id)
}

func (a *audit) commitCopy(records []keyRecord) {
	for _, r := range records {
		a.update(r.key, func(k *keyState) {
			if r.offset > k.copy {
				k.copy, k.deleted = r.offset, r.tombstone
			}
		})
	}
}

func (a *audit) update(key uint64, change func(*keyState)) {
	k, ok := a.keys[key]
	if !ok {
		k = keyState{copy: -1, source: -1}
	}
	if k.missing() || k.lost() {
		a.missing--
	}
	change(&k)
	if k.missing() || k.lost() {
		a.missing++
	}
	a.keys[key] = k
}

// addSource adds the source's next batch, which it modifies.
func (a *audit) addSource(b batch.Batch) {
	base, records := int64(b.BaseOffset()), a.decode(b)
	if b.Transactional() {
		b.Adopt(b.LeaderEpoch()) // gives it the producer ID that it has in the copy
	}
	id := b.ProducerID()
	switch txn := a.open[id]; {
	case b.Control():
		a.addSourceMarker(b, txn)
	case b.Transactional():
		if txn != nil && b.Count() > 0 && base >= txn.first && base < a.end {
			txn.retained = true
		}
		a.pending[id] = append(a.pending[id], records...)
	default:
		a.commitSource(records)
	}
	a.read = int64(b.NextOffset())
	if base == a.contiguous && complete(b) {
		a.contiguous = int64(b.NextOffset())
	}
}

func (a *audit) addSourceMarker(b batch.Batch, txn *openTxn) {
	id, base := b.ProducerID(), int64(b.BaseOffset())
	kind, ok := markerOf(b)
	if !ok {
		return
	}
	if kind == batch.Commit {
		a.commitSource(a.pending[id])
	}
	delete(a.pending, id)
	if txn == nil || base < a.end {
		return
	}
	// A marker after the copy's end is younger than the copy's last one, whose timestamp is a broker's too.
	if own := txn.retained || base == a.contiguous || a.lastMarker >= a.keptSinceMs; !own && kind == batch.Commit {
		a.stale = lostMarker(txn.first)
	}
	if !txn.retained {
		a.horizonMs = min(a.horizonMs, horizonOf(b))
	}
	a.endCopyTxn(id, kind)
}

func lostMarker(first int64) string {
	return fmt.Sprintf("the source has removed the records of the transaction at offset %d, and may have removed the marker "+
		"that aborts it", first)
}

func (a *audit) commitSource(records []keyRecord) {
	for _, r := range records {
		k, ok := a.keys[r.key]
		live := !r.tombstone && r.offset < a.end
		if !ok && !live {
			continue
		}
		if r.tombstone && r.offset >= a.end && (k.missing() || k.undecided) {
			a.horizonMs = min(a.horizonMs, r.horizonMs)
		}
		a.update(r.key, func(k *keyState) {
			if r.offset > k.source {
				k.source, k.live = r.offset, live
			}
		})
	}
}

// decided reports whether the rest of the source cannot change the result.
func (a *audit) decided() bool {
	return a.stale != "" || a.missing == 0 && len(a.open) == 0 && a.read >= a.end
}

// finish returns the result. start is the source's log start offset after it was read: the target follows that too.
func (a *audit) finish(start int64) finding {
	first := int64(math.MaxInt64)
	for _, txn := range a.open {
		if a.stale == "" && !txn.retained && txn.last >= start {
			first = min(first, txn.first)
		}
	}
	if first < math.MaxInt64 {
		a.stale = lostMarker(first)
	}
	for _, k := range a.keys {
		if k.missing() && k.copy >= start {
			first = min(first, k.copy)
		}
	}
	if a.stale == "" && first < math.MaxInt64 {
		a.stale = fmt.Sprintf("the source has deleted the key of the record at offset %d, and removed its tombstone before "+
			"it was mirrored", first)
	}
	for _, k := range a.keys {
		if k.lost() && k.source >= start {
			first = min(first, k.source)
		}
	}
	if a.stale == "" && first < math.MaxInt64 {
		a.stale = fmt.Sprintf("the record at offset %d is the value of its key on the source, but not in the copy", first)
	}
	return a.finding
}

// decode returns the keyed records of this shard. A batch that cannot be decoded has none: compaction keeps it as it is.
func (a *audit) decode(b batch.Batch) (records []keyRecord) {
	if b.Control() {
		return nil
	}
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
		&kmsg.FetchResponseTopicPartition{RecordBatches: b}, decompressor, nil)
	for _, r := range p.Records {
		if key := maphash.Bytes(a.seed, r.Key); p.Err == nil && r.Key != nil && key%a.shards == a.shard {
			records = append(records, keyRecord{key, r.Offset, r.Value == nil, horizonOf(b)})
		}
	}
	return records
}

var decompressor = kgo.DefaultDecompressor()

func markerOf(b batch.Batch) (batch.ControlType, bool) {
	kind, _, ok := b.ControlType()
	return kind, ok && (kind == batch.Commit || kind == batch.Abort)
}

// horizonOf returns a batch's delete horizon (KIP-534). Kafka before 3.1 does not tell, so without one it is 0.
func horizonOf(b batch.Batch) int64 {
	if b.DeleteHorizon() {
		return b.BaseTimestamp()
	}
	return 0
}
