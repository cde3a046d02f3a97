package logstate

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// history is a segment and the state derived from its batches.
type history struct {
	disk  *disk.Mem
	seg   *segment.Segment
	state State
	all   []batch.Batch
}

func newHistory(t testing.TB) *history {
	t.Helper()
	h := &history{disk: disk.NewMem()}
	if err := h.disk.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	var err error
	if h.seg, err = segment.Create(h.disk, "/d", 0, 100); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *history) apply(t testing.TB, b batch.Batch, epoch batch.Epoch) {
	t.Helper()
	if _, again, err := h.state.Check(b, 0); again || err != nil {
		t.Fatal(again, err)
	}
	b.Stamp(h.seg.Next(), epoch)
	if a, aborted := h.state.Apply(b); aborted {
		h.seg.Aborted().Add(a)
	}
	h.state.Epochs.Add(epoch, b.BaseOffset())
	if err := h.seg.Write([][]byte{b}, h.seg.Size()); err != nil {
		t.Fatal(err)
	}
	h.seg.Append(b, int64(len(b)))
	h.all = append(h.all, b)
}

func newBatch(id batch.ProducerID, epoch batch.ProducerEpoch, sequence batch.Sequence, transactional bool) batch.Batch {
	b := batch.Builder{ProducerID: id, ProducerEpoch: epoch, BaseSequence: sequence, Sequenced: id != batch.NoProducerID,
		Transactional: transactional}
	b.Add(time.UnixMilli(1_700_000_000_000), nil, []byte("value"))
	return b.Batch()
}

func (h *history) point() Point {
	last := h.all[len(h.all)-1]
	return Point{Log: 7, Truncations: 2, Segment: 0, Position: h.seg.Size(), Next: h.seg.Next(),
		LastPos: h.seg.Size() - int64(len(last)), LastCRC: last.CRC()}
}

func TestSnapshotRoundTrip(t *testing.T) {
	h := newHistory(t)
	for i := range 40 {
		h.apply(t, newBatch(3, 0, batch.Sequence(i), false), batch.Epoch(i/10))
	}
	h.apply(t, newBatch(4, 1, 0, true), 9)
	b := h.state.Encode(h.point(), h.state.EncodeProducers(), []*segment.Segment{h.seg})
	if err := Write(h.disk, "/d/recap", b); err != nil {
		t.Fatal(err)
	}
	r, err := Read(h.disk, "/d/recap")
	if err != nil {
		t.Fatal(err)
	}
	if _, again, err := r.Check(newBatch(3, 0, 39, false), 0); !again || err != nil {
		t.Errorf("the producer's newest batch is not a duplicate: %t, %v", again, err)
	}
	if _, _, err := r.Check(newBatch(4, 1, 1, false), 0); !errors.Is(err, fault.ErrInvalidTxnState) {
		t.Errorf("the open transaction was lost: %v", err)
	}
	if e, at, _ := r.Epochs.EndOf(2, 100); e != 2 || at != 30 {
		t.Errorf("epoch 2 ends at %d (%d), want 30", at, e)
	}
	seg, err := segment.Open(h.disk, "/d", 0, 100)
	if err != nil {
		t.Fatal(err)
	}
	if same, err := r.Matches(seg); !same || err != nil {
		t.Errorf("the last batch is not found: %v", err)
	}
	if err := r.Restore(seg); err != nil || seg.Size() != h.seg.Size() || !r.RestoreAborted(seg) {
		t.Errorf("%v; %d of %d bytes", err, seg.Size(), h.seg.Size())
	}
	again := r.Encode(r.Point, r.EncodeProducers(), []*segment.Segment{seg})
	if len(again) != len(b) {
		t.Errorf("re-encoded snapshot has %d bytes, want %d", len(again), len(b))
	}
	for n := range b { // truncated, but with a valid checksum
		if n < header {
			continue
		}
		half := bytes.Clone(b[:n])
		putCRC(half)
		if _, err := Parse(half); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("truncated to %d of %d bytes: %v", n, len(b), err)
		}
	}
}

// For any batch that a client may still send, the state after a rollback equals the state built without the removed
// batches.
func TestRollbackMatchesRebuild(t *testing.T) {
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 3))
	taken := 0
	for range 300 {
		h := newHistory(t)
		next := map[string]batch.Sequence{}
		epochs := map[batch.ProducerID]batch.ProducerEpoch{}
		n := 5 + rng.IntN(60)
		for i := range n {
			id := batch.ProducerID(rng.IntN(4)) - 1
			if id < 0 {
				h.apply(t, newBatch(batch.NoProducerID, -1, batch.NoSequence, false), batch.Epoch(i/8))
				continue
			}
			if rng.IntN(25) == 0 {
				epochs[id]++
			}
			key := fmt.Sprint(id, epochs[id])
			h.apply(t, newBatch(id, epochs[id], next[key], false), batch.Epoch(i/8))
			next[key]++
		}
		keep := n - 1 - rng.IntN(min(n-1, 8))
		var want Rebuilder
		for _, b := range h.all[:keep] {
			if err := want.Replay(b, nil); err != nil {
				t.Fatal(err)
			}
		}
		if !h.state.Rollback(h.all[keep:]) {
			continue // the tail may hold all of a producer's retained batches
		}
		taken++
		describe := func(m *State) string {
			var s strings.Builder
			for id := range batch.ProducerID(3) {
				for sequence := range batch.Sequence(n) {
					if sequence+5 < next[fmt.Sprint(id, epochs[id])] { // no client has so many in flight
						continue
					}
					at, again, err := m.Check(newBatch(id, epochs[id], sequence, false), 0)
					fmt.Fprintf(&s, "%d/%d: %d %t %v\n", id, sequence, at, again, err)
				}
			}
			for e := range batch.Epoch(10) {
				epoch, at, _ := m.Epochs.EndOf(e, batch.Offset(keep))
				fmt.Fprintf(&s, "epoch %d: %d %d\n", e, epoch, at)
			}
			return s.String()
		}
		if got, want := describe(&h.state), describe(&want.State); got != want {
			t.Fatalf("%d of %d batches kept:\n%s\nwant\n%s", keep, n, got, want)
		}
	}
	if taken < 100 {
		t.Errorf("only %d rollbacks succeeded", taken)
	}
}

func TestTransactionsAreNotRolledBack(t *testing.T) {
	h := newHistory(t)
	h.apply(t, newBatch(1, 0, 0, false), 0)
	h.apply(t, newBatch(1, 0, 1, true), 0)
	if h.state.Rollback(h.all[1:]) {
		t.Error("rolled back a batch that opened a transaction")
	}
}

func FuzzParse(f *testing.F) {
	h := newHistory(f)
	h.apply(f, newBatch(3, 0, 0, false), 1)
	h.apply(f, newBatch(4, 0, 0, true), 2)
	f.Add(h.state.Encode(h.point(), h.state.EncodeProducers(), []*segment.Segment{h.seg}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= header {
			b = bytes.Clone(b)
			copy(b, magic)
			putCRC(b)
		}
		if r, err := Parse(b); err == nil && r.Next < r.Segment && r.Position > 0 {
			t.Errorf("snapshot ends at %d, below its segment's base offset %d", r.Next, r.Segment)
		}
	})
}

// In transaction protocol 1 the next transaction has the same epoch, so only the marker's number shows that it is late.
func TestLateMarkerDoesNotEndNextTransaction(t *testing.T) {
	h := newHistory(t)
	marker := func(coordinator int32, number int64) batch.Batch {
		return batch.NumberedMarker(batch.Commit, 7, 0, coordinator, number, time.UnixMilli(1))
	}
	h.apply(t, newBatch(7, 0, 0, true), 0)
	h.apply(t, marker(3, 12), 0) // the retry
	h.apply(t, marker(3, 11), 0) // the original arrives while no transaction is open
	h.apply(t, newBatch(7, 0, 1, true), 0)
	for _, c := range []struct {
		coordinator int32
		number      int64
		late        bool
	}{{3, 11, true}, {3, 12, true}, {3, 13, false}, {3, 0, false}, {2, 13, true}, {4, 1, false}} {
		if _, _, err := h.state.Check(marker(c.coordinator, c.number), 0); errors.Is(err,
			fault.ErrFencedCoordinator) != c.late || err != nil && !c.late {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
