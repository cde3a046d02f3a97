// Package producer tracks the state of idempotent producers in one log, to detect duplicate batches and sequence gaps
// (KIP-98). It is pure: no I/O, and no clock other than SetTime. When a log is opened, the state is rebuilt from the
// batch headers in order.
//
// Transactions are tracked by internal/txn. This package uses only a marker's epochs: a marker with a newer producer
// epoch fences the producer's delayed batches (KIP-890).
//
// # Invariants
//
//	I1  An accepted batch continues its producer's last one, begins a newer epoch at sequence 0, or is that
//	    producer's first known data batch (older state may have been evicted, as in Kafka), which InSequence tells
//	    apart. A marker may also begin an epoch.
//	I2  A batch with the same epoch and sequences as one of the last Window batches is a duplicate, and gets that
//	    batch's offsets.
//	I3  At most MaxProducers are tracked. Update never refuses one: EvictIfFull evicts all but MaxKept, and keeps the
//	    busy producers and the latest writers. Expire removes idle producers (KIP-854).
//	I4  A marker has no sequence: it can be fenced, but is never a duplicate or out of order, and does not change
//	    its epoch's sequences. The same holds for a batch without sequences, such as the group coordinator's
//	    transactional offsets.
//	I5  A marker is also fenced if a coordinator with a higher epoch has ended a transaction of its producer. It was
//	    in flight during the failover, and could arrive in the middle of the next transaction (KAFKA-9144).
//	I6  Ended orders two markers of one coordinator by their numbers. Snapshots omit the numbers, because a request
//	    sent to one process never reaches the next.
//	I7  A mirrored batch of a producer shows that it has continued on another cluster, so its sequences here are
//	    forgotten, and it may return with any.
package producer

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Window is the number of batches kept per producer, which is the most that a client may have in flight.
const Window = 5

// MaxProducers bounds the memory of a Table to about 9 MiB.
const MaxProducers = 1 << 16

// MaxKept is how many producers survive an eviction.
const MaxKept = MaxProducers / 8 * 7

// The reasons for rejecting a batch.
var (
	ErrOutOfOrder = errors.New("sequence is out of order")
	ErrFenced     = errors.New("producer epoch is fenced")
	ErrReplaced   = errors.New("the transaction coordinator has been replaced")
)

// Table is the producer state of one log. The zero value is empty. The log's lock guards it.
type Table struct {
	of   map[batch.ProducerID]*state
	peak int   // peak size of the map since it was allocated, because maps do not shrink
	now  stamp // 0 until SetTime

	// recent caches the result of Recent. If recentAfter is not 0, recent is an upper bound on the number of
	// producers that are busy or have written after that time.
	recent      int
	recentAfter stamp

	coordinators map[batch.ProducerID]lastMarker // the last marker of each tracked producer, if any
}

// lastMarker identifies the marker that ended a transaction.
type lastMarker struct {
	by     int32 // coordinator epoch
	number int64 // highest marker number from that coordinator (batch.NumberedMarker); 0 if unknown
}

// anySequence replaces the first sequence of a producer whose epoch is known only from a marker. Its earlier batches
// may have been deleted or compacted, and it continues their sequence unless the marker bumped its epoch.
const anySequence batch.Sequence = -2

// state is kept small, because most producers write only once.
type state struct {
	before *history // the batches before the newest one, or nil
	newest sent     // if only a marker began the epoch, last is NoSequence and base is the marker's offset
	seen   stamp    // time of the last write; 0 if unknown
	epoch  batch.ProducerEpoch
}

// history is a ring of batches.
type history struct {
	n, next uint8 // valid entries, and where the next one goes
	ring    [Window - 1]sent
}

// stamp is Unix time in seconds. It overflows in 2106.
type stamp uint32

func stampOf(ms int64) stamp { return stamp(min(max(ms/1000, 0), math.MaxUint32)) }

// sent identifies one batch of a producer by its sequences and its base offset.
type sent struct {
	first, last batch.Sequence
	base        batch.Offset
}

// Len returns the number of tracked producers.
func (t *Table) Len() int { return len(t.of) }

// Epoch is the newest epoch that a producer has written in.
func (t *Table) Epoch(id batch.ProducerID) (e batch.ProducerEpoch, known bool) {
	s := t.of[id]
	if s == nil {
		return 0, false
	}
	return s.epoch, true
}

// LastWrite returns when a producer has last written, in Unix milliseconds, or 0 if that is unknown.
func (t *Table) LastWrite(id batch.ProducerID) int64 {
	if s := t.of[id]; s != nil {
		return int64(s.seen) * 1000
	}
	return 0
}

// HasSequence reports whether a producer's next sequence is known. Otherwise any is accepted (I1).
func (t *Table) HasSequence(id batch.ProducerID) bool {
	s := t.of[id]
	return s != nil && s.newest.first != anySequence
}

// InSequence reports whether a batch has no predecessor, or its predecessor is the producer's newest tracked batch.
func (t *Table) InSequence(b batch.Batch) bool {
	first := b.BaseSequence()
	if b.ProducerID() == batch.NoProducerID || first == batch.NoSequence || first == 0 {
		return true
	}
	s := t.of[b.ProducerID()]
	return s != nil && s.epoch == b.ProducerEpoch() && s.wrote() && s.newest.last.Add(1) == first
}

// IdleSince reports whether a producer is tracked, and its newest batch begins below an offset.
func (t *Table) IdleSince(id batch.ProducerID, offset batch.Offset) bool {
	s := t.of[id]
	return s != nil && s.newest.base < offset
}

// Check validates an incoming batch. If it is a duplicate, base is the offset of the original. Check changes nothing,
// and allocates only on error. Errors: ErrOutOfOrder, ErrFenced, ErrReplaced.
func (t *Table) Check(b batch.Batch) (base batch.Offset, duplicate bool, err error) {
	id := b.ProducerID()
	if id == batch.NoProducerID {
		return 0, false, nil
	}
	s := t.of[id]
	// An unknown producer may start with any sequence, because its state may have been evicted (I1).
	if s == nil {
		return 0, false, nil
	}

	// Check the epoch. Only a data batch of the current epoch goes on to the sequence checks.
	epoch, first := b.ProducerEpoch(), b.BaseSequence()
	switch {
	case epoch < s.epoch:
		return 0, false, fmt.Errorf("%w: producer %d has epoch %d, batch has %d", ErrFenced, id, s.epoch, epoch)
	case b.Control():
		if by, ended := coordinator(b); ended && by < t.Coordinator(id) {
			return 0, false, fmt.Errorf("%w: producer %d has seen coordinator epoch %d, but the marker has %d",
				ErrReplaced, id, t.Coordinator(id), by)
		}
		return 0, false, nil // I4
	case first == batch.NoSequence: // I4
		return 0, false, nil
	case epoch > s.epoch:
		if first != 0 {
			return 0, false, fmt.Errorf("%w: producer %d begins epoch %d with sequence %d", ErrOutOfOrder, id, epoch, first)
		}
		return 0, false, nil
	}

	// A retry of one of the last Window batches gets that batch's offset (I2).
	last := b.LastSequence()
	if e := s.newest; e.first == first && e.last == last {
		return e.base, true, nil
	}
	if s.before != nil {
		for _, e := range s.before.ring[:s.before.n] {
			if e.first == first && e.last == last {
				return e.base, true, nil
			}
		}
	}

	// Any other batch must continue the sequence, if that is known.
	if want := s.newest.last.Add(1); first != want && s.newest.first != anySequence {
		return 0, false, fmt.Errorf("%w: producer %d epoch %d sends sequence %d, expected %d", ErrOutOfOrder, id, epoch, first, want)
	}
	return 0, false, nil
}

// Update records an appended batch; h needs only its header. Until SetTime is called, the batch's timestamp is the
// producer's last write time.
func (t *Table) Update(h batch.Batch) {
	id := h.ProducerID()
	if id == batch.NoProducerID {
		return
	}

	// A mirrored batch shows that the producer has continued on another cluster (I7).
	if id.Foreign() && !h.Control() {
		t.drop(id.Original())
	}

	s := t.of[id]
	if s == nil {
		if t.of == nil {
			t.of = make(map[batch.ProducerID]*state)
		}
		t.EvictIfFull(id, func(batch.ProducerID) bool { return false })
		s = newState(h)
		s.newest.first = anySequence
		t.of[id] = s
		t.peak = max(t.peak, len(t.of))
	}

	if s.seen <= t.recentAfter {
		t.recent++
	}
	if s.epoch != h.ProducerEpoch() {
		*s = *newState(h)
	}
	s.seen = t.now
	if s.seen == 0 {
		s.seen = stampOf(h.MaxTimestamp())
	}

	// A marker records its coordinator (I5), and leaves the sequences as they are (I4).
	if by, ended := coordinator(h); ended {
		t.end(id, lastMarker{by, batch.MarkerNumber(h)})
	}
	if h.Control() || h.BaseSequence() == batch.NoSequence {
		return
	}
	s.push(sent{first: h.BaseSequence(), last: h.LastSequence(), base: h.BaseOffset()})
}

// ForgetSequence lets a producer continue with any sequence, if only a marker has begun its epoch.
func (t *Table) ForgetSequence(id batch.ProducerID) {
	if s := t.of[id]; s != nil && !s.wrote() {
		s.newest.first = anySequence
	}
}

// coordinator returns the coordinator epoch of a marker. ended is false for other batches.
func coordinator(b batch.Batch) (epoch int32, ended bool) {
	if !b.Control() {
		return 0, false
	}
	_, epoch, ok := b.ControlType()
	return epoch, ok && epoch != batch.NoCoordinatorEpoch
}

// Coordinator returns the epoch of the coordinator that ended the producer's last transaction, or NoCoordinatorEpoch.
func (t *Table) Coordinator(id batch.ProducerID) int32 {
	if last, known := t.coordinators[id]; known {
		return last.by
	}
	return batch.NoCoordinatorEpoch
}

// Ended reports whether a marker's transaction has already ended: the producer's last marker is this one, or a newer
// one from the same coordinator.
func (t *Table) Ended(marker batch.Batch) bool {
	last, known := t.coordinators[marker.ProducerID()]
	if !known || last.number == 0 {
		return false
	}
	by, ends := coordinator(marker)
	number := batch.MarkerNumber(marker)
	return ends && by == last.by && number > 0 && number <= last.number
}

// end records the marker that ended a producer's transaction.
func (t *Table) end(id batch.ProducerID, e lastMarker) {
	if t.coordinators == nil {
		t.coordinators = make(map[batch.ProducerID]lastMarker)
	}
	if last := t.coordinators[id]; last.by == e.by {
		e.number = max(e.number, last.number)
	}
	t.coordinators[id] = e
}

// drop removes a producer.
func (t *Table) drop(id batch.ProducerID) {
	delete(t.of, id)
	delete(t.coordinators, id)
}

// newState returns the state of a producer that has only begun the epoch of h.
func newState(h batch.Batch) *state {
	return &state{epoch: h.ProducerEpoch(), newest: sent{batch.NoSequence, batch.NoSequence, h.BaseOffset()}}
}

// wrote reports whether the producer has sent a batch in its epoch.
func (s *state) wrote() bool { return s.newest.last != batch.NoSequence }

// push records the newest batch.
func (s *state) push(e sent) {
	if s.wrote() {
		if s.before == nil {
			s.before = new(history)
		}
		b := s.before
		b.ring[b.next] = s.newest
		b.next = (b.next + 1) % uint8(len(b.ring))
		b.n = min(b.n+1, uint8(len(b.ring)))
	}
	s.newest = e
}

// Each calls f for each producer, in any order: its epoch, the sequence of its last record in it, and where its newest
// batch begins.
func (t *Table) Each(f func(id batch.ProducerID, epoch batch.ProducerEpoch, last batch.Sequence, at batch.Offset)) {
	for id, s := range t.of {
		f(id, s.epoch, s.newest.last, s.newest.base)
	}
}

// Needs reports whether compaction must keep the batch that ends at offset last, so that its producer's state survives
// a truncation to end. That is the producer's newest batch below end, or the marker that began its epoch. If all
// tracked batches are at or above end, any batch may be needed.
func (t *Table) Needs(id batch.ProducerID, last, end batch.Offset) bool {
	s := t.of[id]
	if s == nil {
		return false
	}
	if !s.wrote() {
		return s.newest.base >= end || s.newest.base == last
	}
	newest := sent{base: batch.NoOffset}
	for e := range s.all() {
		if e.base < end {
			newest = e
		}
	}
	return newest.base == batch.NoOffset || newest.end() == last
}

// end is the offset of the last record.
func (e sent) end() batch.Offset {
	records := int64(e.last) - int64(e.first)
	if records < 0 { // the sequence wrapped around
		records += 1 << 31
	}
	return e.base + batch.Offset(records)
}

// EvictIfFull evicts producers if the table is full and does not track id. It keeps MaxKept: the busy ones, and then those
// that have written last. It needs no clock, so that followers and recovery keep what the leader has kept.
func (t *Table) EvictIfFull(id batch.ProducerID, busy func(batch.ProducerID) bool) {
	if len(t.of) < MaxProducers || t.of[id] != nil {
		return
	}
	type candidate struct {
		id   batch.ProducerID
		rank uint64
	}
	all := make([]candidate, 0, len(t.of))
	for id, s := range t.of {
		c := candidate{id, uint64(s.newest.base)}
		if busy(id) {
			c.rank |= 1 << 63
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	for _, c := range all[:len(all)-MaxKept] {
		t.drop(c.id)
	}
}

// Recent returns the number of producers that are busy or have written within a duration. If the true number is
// below enough, the result may be higher than it. That lets Recent use a cached upper bound. It recounts at most
// once a second, and only if the bound has reached enough.
func (t *Table) Recent(within time.Duration, enough int, busy func(batch.ProducerID) bool) int {
	if len(t.of) < enough {
		return len(t.of)
	}
	after := stamp(max(int64(t.now)-int64(within/time.Second), 1))
	if t.recentAfter == 0 || (t.recent >= enough && after != t.recentAfter) {
		t.recent, t.recentAfter = 0, after
		for id, s := range t.of {
			if s.seen > after || busy(id) {
				t.recent++
			}
		}
	}
	return t.recent
}

// SetTime sets the time recorded for later writes. It should not jump.
func (t *Table) SetTime(now time.Time) { t.now = max(stampOf(now.UnixMilli()), 1) }

// Expire removes the producers that have been idle for the given duration as of the last SetTime, unless busy reports
// an open transaction. A last write time that is unknown or in the future is reset to now.
func (t *Table) Expire(after time.Duration, busy func(batch.ProducerID) bool) {
	limit := int64(t.now) - int64((after+time.Second-1)/time.Second)
	for id, s := range t.of {
		if s.seen == 0 || s.seen > t.now {
			s.seen = t.now
		}
		if int64(s.seen) <= limit && !busy(id) {
			t.drop(id)
		}
	}

	// Maps do not shrink, so copy the table once it has lost three quarters of its producers.
	if len(t.of) < t.peak/4 {
		of := make(map[batch.ProducerID]*state, len(t.of))
		maps.Copy(of, t.of)
		t.of = of
		t.peak = len(of)
		t.coordinators = maps.Clone(t.coordinators)
	}
}

// Rollback undoes the log's last batches, given their headers and first offset. It changes nothing and returns false if
// one of their producers has no earlier tracked batch, because only the log can then supply its previous state.
func (t *Table) Rollback(tail []batch.Batch, end batch.Offset) bool {
	before := map[batch.ProducerID]*state{}
	for _, h := range tail {
		id := h.ProducerID()
		s := t.of[id]
		if s == nil || before[id] != nil { // expired since, or already handled
			continue
		}
		before[id] = s.until(end)
		if before[id] == nil {
			return false
		}
	}
	for id, s := range before {
		t.of[id] = s
	}
	return true
}

// Below returns the state as of an offset. It omits producers that have since begun an epoch or sent Window batches.
func (t *Table) Below(end batch.Offset) Table {
	was := Table{of: map[batch.ProducerID]*state{}}
	for id, s := range t.of {
		before := s.until(end)
		if before == nil && !s.wrote() && s.newest.base < end {
			marked := *s
			before = &marked
		}
		if before == nil {
			continue
		}
		was.of[id] = before
		if last, ended := t.coordinators[id]; ended {
			was.end(id, last)
		}
	}
	was.peak = len(was.of)
	return was
}

// until returns a producer's state as of an offset, or nil if that is unknown.
func (s *state) until(end batch.Offset) *state {
	was := &state{seen: s.seen, epoch: s.epoch, newest: sent{batch.NoSequence, batch.NoSequence, 0}}
	for e := range s.all() {
		if e.base < end {
			was.push(e)
		}
	}
	if !was.wrote() {
		return nil
	}
	return was
}

// all yields the tracked batches, oldest first.
func (s *state) all() iter.Seq[sent] {
	return func(yield func(sent) bool) {
		if b := s.before; b != nil {
			for i := range b.n {
				if !yield(b.ring[(int(b.next)+len(b.ring)-int(b.n)+int(i))%len(b.ring)]) {
					return
				}
			}
		}
		if s.wrote() {
			yield(s.newest)
		}
	}
}
