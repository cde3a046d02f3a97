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
	histories = flag.Int("core.histories", testenv.Size(5000, 30_000), "how many to play")
	seed      = flag.Uint64("core.seed", 0, "the first one's; 0: the tier's")
)

// entry is a frame of the commit log: a batch of one record, or a trim.
type entry struct {
	trim  bool
	at    batch.Offset
	value int
}

// disk is what a crash leaves: the last checkpoint's word on the log, all frames, the segment's records by offset.
type disk struct {
	start, end batch.Offset
	lsn        int // frames below it are in what stands here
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
			return 0, nil, fmt.Errorf("it ends at %d, the commit log goes on at %d", end, e.at)
		default:
			records[e.at], end = e.value, e.at+1
		}
	}
	for at := start; at < end; at++ {
		got = append(got, records[at])
	}
	return start, got, nil
}

// TestACrashLeavesWhatWasPromised plays appends, trims, cuts, restarts and checkpoints, some of which fail, against a model of what a crash leaves. It
// must find the fault that Owing is there for.
func TestACrashLeavesWhatWasPromised(t *testing.T) {
	first := testenv.Seed(*seed)
	found := false
	for i := range uint64(*histories) {
		if err := play(rand.New(rand.NewPCG(first+i, 7)), false); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine/internal/core -core.histories=1 -core.seed=%d", err, first+i)
		}
		found = found || play(rand.New(rand.NewPCG(first+i, 7)), true) != nil
	}
	if !found && *histories > 1000 {
		t.Error("a log that is appended to before a checkpoint has spoken of its cut loses nothing: this test cannot fail")
	}
}

// play plays one history; planted has appends go on though a checkpoint is owed.
func play(rng *rand.Rand, planted bool) error {
	s, d := New(0, 0), disk{segment: map[batch.Offset]int{}}
	acked := map[batch.Offset]int{} // what must come back
	var queue []entry
	lsn, value, story := 0, 0, ""
	promised := false // something behind a cut of which no checkpoint has spoken
	write := func() {
		for at := s.Written; at < s.Flushed; at++ {
			d.segment[at] = acked[at]
		}
		s.Write(s.Flushed)
		lsn = len(d.frames)
	}
	say := func() (room bool) {
		if room = rng.IntN(3) > 0; room {
			d.start, d.end, d.lsn = s.Start, s.Written, lsn
			s.Said()
		}
		return room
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
		s.Tell(s.Flushed)
	}
	for range 25 {
		shut := s.Shut()
		if planted {
			shut &^= Owing
		}
		switch n := rng.IntN(8); {
		case n < 2 && shut == 0:
			value++
			queue = append(queue, entry{at: s.Next, value: value})
			s.Give(s.Next + 1)
			promised = s.Shut()&Owing != 0
			story += fmt.Sprintf(" append%d", value)
		case n == 2:
			flush()
			story += " flush"
		case n == 3:
			write()
			story += " write"
		case n == 4:
			write()
			story += fmt.Sprintf(" say(%v)", say())
		case n == 5 && shut == 0:
			to := s.Start + batch.Offset(rng.Int64N(int64(s.Flushed-s.Start)+1))
			s.Trim()
			queue = append(queue, entry{trim: true, at: to})
			story += fmt.Sprintf(" trim%d", to)
		case n >= 6:
			flush()
			write()
			s.Ask()
			s.Alone()
			if to := s.Start + batch.Offset(rng.Int64N(int64(s.Next-s.Start)+1)); n == 6 {
				s.Move(min(s.Start, to), to)
				story += fmt.Sprintf(" cut%d", to)
			} else {
				to = batch.Offset(rng.Int64N(int64(s.Next) + 3))
				s.Move(to, to)
				story += fmt.Sprintf(" restart%d", to)
			}
			lsn = len(d.frames)
			story += fmt.Sprintf("(%v)", say())
			s.Leave(Care | Turn)
			s.Done()
		}
	}
	start, got, err := d.recover()
	if s.Shut()&Owing != 0 && !promised {
		return err // the cut may be there or not
	}
	var want []int
	for at := s.Start; at < s.Flushed; at++ {
		want = append(want, acked[at])
	}
	if err != nil || start != s.Start || !slices.Equal(got, want) {
		return fmt.Errorf("%s\na crash leaves %v from %d on (%v); promised was %v from %d on", story, got, start, err, want, s.Start)
	}
	return nil
}

// TestWhoWorksBesideWhom is the table of lanes: who is let in while another is there.
func TestWhoWorksBesideWhom(t *testing.T) {
	lanes := []Lanes{Care, Turn, Notes, Pen}
	for _, a := range lanes {
		for _, b := range lanes {
			s := New(0, 0)
			if !s.Enter(a) || s.Enter(b) != (a != b) {
				t.Errorf("lane %b beside %b", b, a)
			}
		}
		s := New(0, 0)
		s.Enter(a)
		s.Ask()
		hinders := a == Care || a == Turn
		if s.Alone() == hinders {
			t.Errorf("the log is given away alone beside lane %b: %v", a, !hinders)
		}
		if !s.CalledOff() || hinders && (s.Enter(Care) || s.Enter(Turn)) {
			t.Errorf("somebody wants the log alone, and others go before him: %+v", s)
		}
		if !hinders {
			s.Leave(Care | Turn)
		}
		s.Done()
		if s.Leave(a); s.CalledOff() || s.Shut() != 0 || s.Has(Care|Turn|Notes|Pen) {
			t.Errorf("something is left when all have gone: %+v", s)
		}
	}
	s := New(0, 0)
	s.Enter(Turn)
	s.Hush()
	if s.Shut() != Still {
		t.Error("nobody keeps quiet")
	}
	if s.Leave(Turn); s.Shut() != 0 {
		t.Error("appends stay out though the Turn was left")
	}
}
