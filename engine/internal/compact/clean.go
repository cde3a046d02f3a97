package compact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Clean appends to dst what remains of b: the same bytes, a smaller batch, or nothing. Every batch below Mapped must
// pass through it in offset order from the log start, including those cleaned earlier. Batches at or above Mapped are
// copied unchanged. dst must not overlap b.
//
// Errors: batch.ErrCorrupt, with dst unchanged (abort the round and keep the old segment); ErrUnreadable, with b
// appended unchanged (count it and continue).
func (c *Cleaner) Clean(dst []byte, b batch.Batch) ([]byte, Stats, error) {
	if err := verify(b); err != nil {
		return dst, Stats{}, err
	}

	st := Stats{Batches: 1, Records: int64(b.Count()), Bytes: int64(len(b))}
	c.beginsEpoch = b.LeaderEpoch() != c.epoch
	c.epoch = b.LeaderEpoch()
	if b.BaseOffset() >= c.mapped {
		return append(dst, b...), st.passed(), nil
	}
	if b.Control() {
		dst, st = c.cleanControl(dst, b, st)
		return dst, st, nil
	}

	plain, err := c.records(b)
	if err == nil {
		var v verdict
		if v, err = c.filter(b, plain, &st); err == nil {
			dst, st = c.write(dst, b, v, st)
			c.markLive(b, st)
			return dst, st, nil
		}
		err = c.classify(b, err)
	}

	// A batch whose records cannot be read is kept whole, so that it does not block compaction.
	if errors.Is(err, ErrUnreadable) {
		st = Stats{Batches: 1, Records: int64(b.Count()), Bytes: int64(len(b)), Unreadable: 1}.passed()
		c.markLive(b, st)
		return append(dst, b...), st, err
	}
	return dst, Stats{}, err
}

// markLive records that a transaction has retained records, so that its marker is kept.
func (c *Cleaner) markLive(b batch.Batch, st Stats) {
	if b.Transactional() && st.KeptRecords > 0 {
		c.live[b.ProducerID()] = struct{}{}
	}
}

// cleanControl appends what remains of a control batch. A marker whose transaction has no records left gets a delete
// horizon, like a tombstone, because a consumer that has read those records may still need it.
func (c *Cleaner) cleanControl(dst []byte, b batch.Batch, st Stats) ([]byte, Stats) {
	t, _, ok := b.ControlType()
	_, live := c.live[b.ProducerID()]
	horizon, hasHorizon := c.ownHorizon(b)
	whole := verdict{kept: b.Records(), count: b.Count(), newest: b.MaxTimestamp()}
	switch marker := ok && (t == batch.Abort || t == batch.Commit); {
	case b.Count() == 0: // an emptied marker
		return c.writeEmpty(dst, b, st)
	case marker && live:
		delete(c.live, b.ProducerID())
		return c.write(dst, b, whole, st)
	case !marker:
	case !hasHorizon:
		whole.tombstones = c.round.Aborted != nil
		return c.write(dst, b, whole, st)
	case c.round.Aborted != nil && c.past(b, horizon):
		st.Markers, st.DeletesEnd = 1, b.NextOffset()
		return c.writeEmpty(dst, b, st)
	}
	return append(dst, b...), st.passed()
}

// passed returns the stats of a batch that was copied unchanged.
func (s Stats) passed() Stats {
	s.KeptBatches, s.KeptRecords, s.KeptBytes = s.Batches, s.Records, s.Bytes
	return s
}

// verdict is the result of filter.
type verdict struct {
	kept       []byte // the retained records, a view
	count      int32  // number of retained records
	tombstones bool   // some are tombstones, so the batch needs a delete horizon
	newest     int64  // their largest timestamp, ms
}

// filterState is the state of filter for one batch.
type filterState struct {
	verdict
	plain    []byte
	pos, run int  // plain[run:pos] is retained but not yet copied; everything before run is copied or dropped
	dropAll  bool // the transaction was aborted
	expired  bool // the tombstones' horizon has passed
}

// filter selects the records to retain. It copies them in runs, and copies nothing until one is dropped.
func (c *Cleaner) filter(b batch.Batch, plain []byte, st *Stats) (verdict, error) {
	horizon, hasHorizon := c.ownHorizon(b)
	s := filterState{plain: plain, dropAll: c.aborted(b), verdict: verdict{newest: math.MinInt64}}
	s.expired = hasHorizon && c.past(b, horizon) && !c.undecided(b)

	// Collect the records in windows, so that their lookups in the offset map can be prefetched together.
	n, end := 0, 0
	err := each(b, plain, func(r record) {
		end += len(r.raw)
		e := &c.window[n]
		e.at = b.BaseOffset() + batch.Offset(r.offsetDelta)
		e.end = end
		e.ms = b.BaseTimestamp() + r.stampDelta
		e.keyed = r.key != nil
		e.tombstone = r.tombstone
		e.digest = c.offsets.hash(r.key)
		n++
		if n == windowSize {
			c.filterWindow(&s, n, st)
			n = 0
		}
	})
	if err != nil {
		return verdict{}, err
	}
	c.filterWindow(&s, n, st)

	if s.count == b.Count() {
		s.kept = plain
		return s.verdict, nil
	}
	c.kept = append(c.kept, plain[s.run:s.pos]...)
	s.kept = c.kept
	return s.verdict, nil
}

// filterWindow filters the first n records of the window.
func (c *Cleaner) filterWindow(s *filterState, n int, st *Stats) {
	c.offsets.prefetch(c.window[:n])
	for i := range n {
		e := &c.window[i]
		if e.at >= c.mapped || (!s.dropAll && c.retain(e, s.expired, st)) {
			s.count++
			s.tombstones = s.tombstones || e.tombstone
			s.newest = max(s.newest, e.ms)
		} else {
			if s.run == 0 { // the first dropped record
				c.kept = slices.Grow(c.kept[:0], len(s.plain))
			}
			c.kept = append(c.kept, s.plain[s.run:s.pos]...)
			s.run = e.end
		}
		s.pos = e.end
	}
}

// retain reports whether to keep a record below c.mapped.
func (c *Cleaner) retain(e *entry, expired bool, st *Stats) bool {
	if !e.keyed {
		st.NoKey++
		return false
	}
	if c.offsets.get(e.digest) > e.at {
		return false
	}
	if e.tombstone && expired {
		st.Tombstones, st.DeletesEnd = st.Tombstones+1, e.at+1
		return false
	}
	return true
}

// deleteHorizon returns the time, in ms, from which the batch's tombstones may be removed, if it has one.
func deleteHorizon(b batch.Batch) (ms int64, ok bool) {
	return b.BaseTimestamp(), b.Attributes()&deleteHorizonBit != 0
}

// ownHorizon is like deleteHorizon, but ok is false if no finished round has cleaned the batch. Such a horizon comes
// from another replica, and says nothing about how long the deleted records have been gone from this one (K10).
func (c *Cleaner) ownHorizon(b batch.Batch) (ms int64, ok bool) {
	ms, ok = deleteHorizon(b)
	return ms, ok && b.NextOffset() <= c.round.Start
}

// past reports whether the tombstones or the marker of a batch with this delete horizon may be removed.
func (c *Cleaner) past(b batch.Batch, horizon int64) bool {
	return horizon <= c.round.NowMs && (c.round.KeepDeletes == nil || !c.round.KeepDeletes(b))
}

// write appends what the verdict leaves of b.
func (c *Cleaner) write(dst []byte, b batch.Batch, v verdict, st Stats) ([]byte, Stats) {
	if v.count == 0 {
		return c.writeEmpty(dst, b, st)
	}

	horizon, stamped := deleteHorizon(b)
	_, own := c.ownHorizon(b)
	// A horizon implies that everything these tombstones delete is gone, so all of them must have been mapped.
	needsHorizon := v.tombstones && !own && b.NextOffset() <= c.mapped && !c.undecided(b)
	dropsHorizon := stamped && !own && !needsHorizon
	if stamped && horizon == c.newHorizon() {
		needsHorizon = false // K4
	}
	if v.count == b.Count() && !needsHorizon && !dropsHorizon {
		return append(dst, b...), st.passed()
	}

	begin := len(dst)
	dst = append(dst, b[:batch.HeaderSize]...)
	h := batch.Batch(dst[begin:])
	if needsHorizon {
		v.kept = c.setHorizon(h, v.kept)
	} else if dropsHorizon { // its value remains the base of the timestamp deltas
		binary.BigEndian.PutUint16(h[atAttributes:], uint16(h.Attributes()&^deleteHorizonBit))
	}
	if h.Attributes()&logAppendTimeBit == 0 { // with LogAppendTime, this field is the timestamp of all records
		binary.BigEndian.PutUint64(h[atMaxTimestamp:], uint64(v.newest))
	}
	binary.BigEndian.PutUint32(h[atCount:], uint32(v.count))

	dst, err := c.round.Levels.Encode(dst, b.Codec(), v.kept)
	if err != nil || len(dst)-begin-batch.Overhead > math.MaxInt32 {
		panic(fmt.Sprintf("compact: cannot encode %d bytes of records within a limit of %d: %v", len(v.kept), c.limit, err))
	}
	finalize(dst[begin:])
	st.KeptBatches, st.KeptRecords, st.KeptBytes, st.Rewritten = 1, int64(v.count), int64(len(dst)-begin), 1
	return dst, st
}

// newHorizon returns the delete horizon that this round sets.
func (c *Cleaner) newHorizon() int64 {
	if horizon := c.round.NowMs + c.round.DeleteRetentionMs; horizon >= c.round.NowMs {
		return horizon
	}
	return math.MaxInt64 // overflow: keep forever
}

// setHorizon writes the delete horizon into a header, and returns the records with timestamp deltas relative to it.
func (c *Cleaner) setHorizon(h batch.Batch, kept []byte) []byte {
	horizon := c.newHorizon()
	c.rebased = appendRebased(c.rebased[:0], kept, horizon-h.BaseTimestamp())
	binary.BigEndian.PutUint16(h[atAttributes:], uint16(h.Attributes()|deleteHorizonBit))
	binary.BigEndian.PutUint64(h[atBaseTimestamp:], uint64(horizon))
	return c.rebased
}

// writeEmpty appends the header of a batch without records if it is still needed: the last batch of the range preserves
// the end offset, the first batch of a leader epoch its start (K9), and a producer's last batch its sequence.
func (c *Cleaner) writeEmpty(dst []byte, b batch.Batch, st Stats) ([]byte, Stats) {
	last := b.NextOffset() >= c.mapped
	id := b.ProducerID()
	if !last && !c.beginsEpoch && (id == batch.NoProducerID || c.round.KeepEmpty == nil || !c.round.KeepEmpty(id, b.LastOffset())) {
		if id != batch.NoProducerID && (c.round.Tracked == nil || !c.round.Tracked(id)) {
			st.ExpiredEnd = b.NextOffset()
		}
		return dst, st
	}
	begin := len(dst)
	dst = append(dst, b[:batch.HeaderSize]...)
	h := batch.Batch(dst[begin:])
	binary.BigEndian.PutUint16(h[atAttributes:], uint16(b.Attributes()&^(codecMask|deleteHorizonBit)))
	binary.BigEndian.PutUint64(h[atBaseTimestamp:], uint64(b.MaxTimestamp()))
	binary.BigEndian.PutUint32(h[atCount:], 0)
	finalize(h)
	st.KeptBatches, st.KeptBytes, st.Emptied = 1, int64(len(h)), 1
	if string(h) != string(b) {
		st.Rewritten = 1
	}
	return dst, st
}

// finalize writes the batch's length and CRC.
func finalize(b batch.Batch) {
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-batch.Overhead))
	binary.BigEndian.PutUint32(b[atCRC:], b.ComputeCRC())
}
