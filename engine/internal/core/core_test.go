package core

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	histories = flag.Int("core.histories", testenv.Size(5000, 30_000), "number of histories to run")
	seed      = flag.Uint64("core.seed", 0, "seed of the first history; 0 uses the test tier's seed")
)

// entry is a frame of the commit log: a batch of one record, or a trim.
type entry struct {
	trim  bool
	at    batch.Offset
	value int
}

// disk is the state that survives a crash: the last checkpoint, all frames, and the segment's records by offset.
type disk struct {
	start, end batch.Offset
	lsn        int // the checkpoint covers the frames below this index
	frames     []entry
	segment    map[batch.Offset]int
}

// recover replays as internal/recovery does.
func (d *disk) recover() (start batch.Offset, got []int, err error) {
	start, end := d.start, d.end
	records := map[batch.Offset]int{}
	for at := start; at < end; at++ {
		records[at] = d.segment[at]
	}
	for _, e := range d.frames[d.lsn:] {
		switch {
		case e.trim:
			start = max(start, e.at)
		case e.at+1 <= end:
		case e.at != end:
			return 0, nil, fmt.Errorf("log ends at %d, but the commit log continues at %d", end, e.at)
		default:
			records[e.at], end = e.value, e.at+1
		}
	}
	for at := start; at < end; at++ {
		got = append(got, records[at])
	}
	return start, got, nil
}

// TestCrashKeepsAcknowledgedRecords runs appends, trims, truncations, resets and checkpoints, some of which fail,
// against a crash model. It must detect the bug that NeedsCheckpoint prevents.
func TestCrashKeepsAcknowledgedRecords(t *testing.T) {
	first := testenv.Seed(*seed)
	found := false
	for i := range uint64(*histories) {
		if err := play(rand.New(rand.NewPCG(first+i, 7)), false); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine/internal/core -core.histories=1 -core.seed=%d", err, first+i)
		}
		found = found || play(rand.New(rand.NewPCG(first+i, 7)), true) != nil
	}
	if !found && *histories > 1000 {
		t.Error("planted bug not detected: appending before a truncation is checkpointed lost nothing")
	}
}

// play runs one history. If planted is set, appends ignore NeedsCheckpoint.
func play(rng *rand.Rand, planted bool) error {
	s, d := New(0, 0), disk{segment: map[batch.Offset]int{}}
	acked := map[batch.Offset]int{} // records that must survive
	var queue []entry
	lsn, value, trace := 0, 0, ""
	promised := false // a record was appended after a truncation that is not checkpointed
	write := func() {
		for at := s.Written; at < s.Flushed; at++ {
			d.segment[at] = acked[at]
		}
		s.Write(s.Flushed)
		lsn = len(d.frames)
	}
	checkpoint := func() (ok bool) {
		if ok = rng.IntN(3) > 0; ok {
			d.start, d.end, d.lsn = s.Start, s.Written, lsn
			s.Checkpointed()
		}
		return ok
	}
	flush := func() {
		for _, e := range queue {
			d.frames = append(d.frames, e)
			if e.trim {
				write()
				s.Trimmed(e.at)
				continue
			}
			acked[e.at] = e.value
			s.Flush(e.at + 1)
		}
		queue = queue[:0]
		s.Notify(s.Flushed)
	}
	for range 25 {
		blocked := s.Blocked()
		if planted {
			blocked &^= NeedsCheckpoint
		}
		switch n := rng.IntN(8); {
		case n < 2 && blocked == 0:
			value++
			queue = append(queue, entry{at: s.Next, value: value})
			s.Assign(s.Next + 1)
			promised = s.Blocked()&NeedsCheckpoint != 0
			trace += fmt.Sprintf(" append%d", value)
		case n == 2:
			flush()
			trace += " flush"
		case n == 3:
			write()
			trace += " write"
		case n == 4:
			write()
			trace += fmt.Sprintf(" say(%v)", checkpoint())
		case n == 5 && blocked == 0:
			to := s.Start + batch.Offset(rng.Int64N(int64(s.Flushed-s.Start)+1))
			s.Trim()
			queue = append(queue, entry{trim: true, at: to})
			trace += fmt.Sprintf(" trim%d", to)
		case n >= 6:
			flush()
			write()
			s.RequestExclusive()
			s.TryExclusive()
			if to := s.Start + batch.Offset(rng.Int64N(int64(s.Next-s.Start)+1)); n == 6 {
				s.Reset(min(s.Start, to), to)
				trace += fmt.Sprintf(" cut%d", to)
			} else {
				to = batch.Offset(rng.Int64N(int64(s.Next) + 3))
				s.Reset(to, to)
				trace += fmt.Sprintf(" restart%d", to)
			}
			lsn = len(d.frames)
			trace += fmt.Sprintf("(%v)", checkpoint())
			s.Unlock(MaintenanceLock | SegmentListLock)
			s.EndExclusive()
		}
	}
	start, got, err := d.recover()
	if s.Blocked()&NeedsCheckpoint != 0 && !promised {
		return err // the truncation may or may not have survived
	}
	var want []int
	for at := s.Start; at < s.Flushed; at++ {
		want = append(want, acked[at])
	}
	if err != nil || start != s.Start || !slices.Equal(got, want) {
		return fmt.Errorf("%s\nrecovered %v from offset %d (%v), want %v from offset %d", trace, got, start, err, want, s.Start)
	}
	return nil
}

// TestLockCompatibility checks which locks can be held together.
func TestLockCompatibility(t *testing.T) {
	locks := []Locks{MaintenanceLock, SegmentListLock, SnapshotLock, WriteBehindLock}
	for _, a := range locks {
		for _, b := range locks {
			s := New(0, 0)
			if !s.TryLock(a) || s.TryLock(b) != (a != b) {
				t.Errorf("wrong result for lock %b while %b is held", b, a)
			}
		}
		s := New(0, 0)
		s.TryLock(a)
		s.RequestExclusive()
		conflicts := a == MaintenanceLock || a == SegmentListLock
		if s.TryExclusive() == conflicts {
			t.Errorf("exclusive access while lock %b is held: %v", a, !conflicts)
		}
		if !s.Interrupted() || conflicts && (s.TryLock(MaintenanceLock) || s.TryLock(SegmentListLock)) {
			t.Errorf("a request for exclusive access has no priority: %+v", s)
		}
		if !conflicts {
			s.Unlock(MaintenanceLock | SegmentListLock)
		}
		s.EndExclusive()
		s.Unlock(a)
		if s.Interrupted() || s.Blocked() != 0 || s.Held(MaintenanceLock|SegmentListLock|SnapshotLock|WriteBehindLock) {
			t.Errorf("state is not clean after all locks were released: %+v", s)
		}
	}
	s := New(0, 0)
	s.TryLock(SegmentListLock)
	s.Pause()
	if s.Blocked() != Paused {
		t.Error("appends are not paused")
	}
	s.Unlock(SegmentListLock)
	if s.Blocked() != 0 {
		t.Error("appends are still paused after SegmentListLock was released")
	}
}
