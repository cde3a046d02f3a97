package txn

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	seedFlag      = flag.Uint64("seed", 0, "seed of the first random history; 0 uses the test tier's seed")
	historiesFlag = flag.Int("histories", testenv.Size(500, 3000), "number of random histories")
)

// TestModel runs random histories of appends by several producers, rolls, seals, restarts, truncations and trims. After
// each step the last stable offset must match the naive model for every high watermark, and so must the records that a
// read_committed consumer sees, however it splits its fetches.
func TestModel(t *testing.T) {
	seed := testenv.Seed(*seedFlag)
	histories := *historiesFlag
	aborted, reads := 0, 0
	for i := range uint64(histories) {
		h := newHistory(seed + i)
		for range 10 + h.rng.IntN(60) {
			h.step()
		}
		if h.err != nil {
			t.Fatalf("%v\nrepeat with: go test ./engine/internal/txn -run '^%s$' -seed=%d -histories=1\n%s", h.err,
				t.Name(), seed+i, h.trace.String())
		}
		aborted += len(naiveAborted(h.all))
		reads += h.reads
	}
	t.Logf("seed %d: %d histories, %d transactions aborted, %d reads", seed, histories, aborted, reads)
	if histories >= 100 && (aborted < histories || reads < histories) {
		t.Error("too little coverage")
	}
}

// modelSegment is a segment's index and, once sealed, its checksum.
type modelSegment struct {
	base  batch.Offset
	index Index
	sum   *Sum
}

type history struct {
	rng      *rand.Rand
	d        disk.FS
	all      []batch.Batch // what the Table has seen, in order
	segments []*modelSegment
	table    Table
	next     batch.Offset
	settled  batch.Offset
	reads    int
	trace    bytes.Buffer
	err      error // the first one ends the history
}

func newHistory(seed uint64) *history {
	return &history{rng: rand.New(rand.NewPCG(seed, 0)), d: disk.NewMem(), segments: []*modelSegment{{}}}
}

func (h *history) fail(format string, args ...any) {
	if h.err == nil {
		h.err = fmt.Errorf(format, args...)
	}
}

func (h *history) step() {
	if h.err != nil {
		return
	}
	switch n := h.rng.IntN(100); {
	case n < 70:
		h.append(h.draw())
	case n < 80:
		h.roll()
	case n < 86:
		h.snapshot()
	case n < 89:
		h.truncate(h.next)
		h.tracef("rebuilt")
	case n < 91:
		h.truncate(h.boundary(max(h.settled, h.start())))
		h.tracef("truncated at %d", h.next)
	case n < 93:
		h.trim()
	default:
		h.settled = h.boundary(h.settled)
		h.table.Prune(h.settled)
		h.tracef("settled %d", h.settled)
	}
	h.checkStable()
	if h.rng.IntN(4) == 0 {
		h.checkReads(h.boundary(max(h.settled, h.start())))
	}
}

func (h *history) tracef(format string, args ...any) { fmt.Fprintf(&h.trace, format+"\n", args...) }

func (h *history) start() batch.Offset { return h.segments[0].base }

// boundary returns a random batch boundary, or the log's end, that is at least least.
func (h *history) boundary(least batch.Offset) batch.Offset {
	ends := []batch.Offset{max(least, h.next)}
	for _, b := range h.all {
		if b.NextOffset() >= least {
			ends = append(ends, b.NextOffset())
		}
	}
	return ends[h.rng.IntN(len(ends))]
}

// draw makes a batch of any kind.
func (h *history) draw() batch.Batch {
	id := batch.ProducerID(h.rng.IntN(5))
	switch n := h.rng.IntN(20); {
	case n < 2:
		return data(-1, 1+h.rng.IntN(3), false)
	case n < 3:
		return data(id, 1+h.rng.IntN(3), false)
	case n < 11:
		return data(id, 1+h.rng.IntN(3), true)
	case n < 14:
		return marker(id, batch.Commit)
	case n < 18:
		return marker(id, batch.Abort)
	case n < 19:
		return control(id)
	}
	b := []batch.Batch{data(id, 2, true), marker(id, batch.Abort)}[h.rng.IntN(2)]
	return emptied(b)
}

func (h *history) append(b batch.Batch) {
	if h.rng.IntN(10) == 0 {
		h.next++ // compaction left a gap
	}
	b.Stamp(h.next, 0)
	h.next = b.NextOffset()
	h.all = append(h.all, b)
	c, _, ok := b.ControlType()
	h.tracef("[%d, %d) producer %d, %d records, transactional %t, control %t, type %d %t", b.BaseOffset(),
		b.NextOffset(), b.ProducerID(), b.Count(), b.Transactional(), b.Control(), c, ok)
	h.update(b)
}

func (h *history) update(b batch.Batch) {
	if a, aborted := h.table.Update(b); aborted {
		h.segments[len(h.segments)-1].index.Add(a)
	}
}

// roll seals the last segment and begins another.
func (h *history) roll() {
	last := h.segments[len(h.segments)-1]
	if last.base == h.next {
		return
	}
	sum, err := WriteFile(h.d, "/", last.base, last.index.Entries())
	if err != nil {
		h.fail("sealing %d: %v", last.base, err)
	}
	last.sum = &sum
	h.segments = append(h.segments, &modelSegment{base: h.next})
	h.tracef("rolled at %d", h.next)
}

// snapshot restarts from the encoded state (T7).
func (h *history) snapshot() {
	last := h.segments[len(h.segments)-1]
	b := append(last.index.AppendBefore(h.table.Append([]byte("x")), 1<<62), "rest"...)
	table, rest, err := Parse(b[1:], h.next)
	if err != nil {
		h.fail("snapshot: %v", err)
		return
	}
	index, rest, err := ParseIndex(rest, last.base, h.next)
	if err != nil || string(rest) != "rest" || !bytes.Equal(index.AppendBefore(table.Append([]byte("x")), 1<<62), b[:len(b)-4]) {
		h.fail("snapshot: %v, %d bytes are left", err, len(rest))
		return
	}
	h.table, last.index = table, index
	for i, p := range h.segments[:len(h.segments)-1] {
		b := Bounds{Size: 1 << 20, Next: h.segments[i+1].base, Sum: p.sum}
		if h.rng.IntN(2) == 0 {
			b.Sum = nil
		}
		if p.index, err = ReadFile(h.d, "/", p.base, b); err != nil {
			h.fail("restart: %v", err)
		}
	}
	h.tracef("restarted")
}

// truncate removes offsets from end on, and rebuilds all state from the remaining headers and control batches.
func (h *history) truncate(end batch.Offset) {
	h.table = Table{}
	h.next = h.start()
	var all []batch.Batch
	old := h.segments
	h.segments = nil
	for i, p := range old {
		if i > 0 && p.base > end {
			break
		}
		h.segments = append(h.segments, &modelSegment{base: p.base, sum: p.sum})
		for _, b := range h.all {
			inside := b.BaseOffset() >= p.base && (i == len(old)-1 || b.BaseOffset() < old[i+1].base)
			if !inside || b.BaseOffset() >= end {
				continue
			}
			all = append(all, b)
			if !b.Control() {
				b = b[:batch.HeaderSize]
			}
			h.update(b)
		}
	}
	for i, p := range h.segments[:len(h.segments)-1] { // reseal the rebuilt index, as after corruption of its file
		sum, err := WriteFile(h.d, "/", p.base, p.index.Entries())
		if err != nil {
			h.fail("sealing %d: %v", h.segments[i].base, err)
		}
		p.sum = &sum
	}
	h.all, h.next = all, end
}

// trim drops segments from the front, and leaves the Table unchanged.
func (h *history) trim() {
	n := h.rng.IntN(len(h.segments))
	for n > 0 && h.segments[n].base > h.settled {
		n--
	}
	h.segments = h.segments[n:]
	h.tracef("trimmed to %d", h.start())
}

// checkStable checks the last stable offset for every valid high watermark (T2).
func (h *history) checkStable() {
	ends := outcomes(h.all)
	for _, b := range h.all {
		if high := b.NextOffset(); high >= h.settled {
			if got, want := h.table.Stable(high), naiveStable(h.all, ends, high); got != want {
				h.fail("stable at high watermark %d: %d, want %d", high, got, want)
			}
		}
	}
	open := 0
	for i, b := range h.all {
		if ends[i] != undecided {
			continue
		}
		if o, ok := h.table.Of(b.ProducerID()); !ok || o.First > b.BaseOffset() {
			h.fail("producer %d: %+v %t, open at %d", b.ProducerID(), o, ok, b.BaseOffset())
		} else if o.First == b.BaseOffset() {
			open++
		}
	}
	if h.table.Len() != open {
		h.fail("%d are open, want %d", h.table.Len(), open)
	}
}

// checkReads reads up to the last stable offset, in random steps, as a consumer does.
func (h *history) checkReads(high batch.Offset) {
	var got, want []batch.Offset
	ends := outcomes(h.all)
	stable := max(h.start(), h.table.Stable(high))
	begin := h.start() // or any offset, even inside a batch
	if h.rng.IntN(2) == 0 {
		begin += batch.Offset(h.rng.Int64N(int64(stable-begin) + 1))
	}
	for i, b := range h.all {
		if b.BaseOffset() < h.start() || b.BaseOffset() >= stable || b.Control() {
			continue
		}
		if ends[i] == plain || ends[i] >= 0 && isType(h.all[ends[i]], batch.Commit) {
			want = appendOffsets(want, b, begin)
		}
	}
	for from := begin; from < stable; {
		upper := stable
		if h.rng.IntN(3) > 0 {
			upper = min(h.boundary(from+1), stable)
		}
		got = h.fetch(got, from, upper)
		from = upper
	}
	if !slices.Equal(got, want) {
		h.fail("high watermark %d, stable %d: offsets %v were seen, want %v", high, stable, got, want)
	}
}

// fetch filters one fetch response as the Java client does (KIP-98): it walks the aborted transactions, ordered by
// first offset, along with the batches.
func (h *history) fetch(dst []batch.Offset, from, upper batch.Offset) []batch.Offset {
	h.reads++
	list := h.collect(from, upper)
	slices.SortFunc(list, func(a, b Aborted) int { return int(a.First - b.First) })
	drop := map[batch.ProducerID]bool{}
	for _, b := range h.all {
		if b.NextOffset() <= from || b.BaseOffset() >= upper {
			continue
		}
		for len(list) > 0 && list[0].First <= b.LastOffset() {
			drop[list[0].ProducerID] = true
			list = list[1:]
		}
		switch {
		case b.Control():
			if isType(b, batch.Abort) {
				delete(drop, b.ProducerID())
			}
		case b.Transactional() && drop[b.ProducerID()]:
		default:
			dst = appendOffsets(dst, b, from)
		}
	}
	return dst
}

// collect walks the segments and compares the result with the model (T5).
func (h *history) collect(from, upper batch.Offset) (list []Aborted) {
	done := false
	for i, p := range h.segments {
		if i+1 < len(h.segments) && h.segments[i+1].base <= from || done {
			continue
		}
		list, done = p.index.Collect(list, from, upper)
	}
	var want []Aborted
	for _, a := range naiveAborted(h.all) {
		if a.Last >= from && a.First < upper {
			want = append(want, a)
		}
	}
	if !slices.Equal(list, want) {
		h.fail("aborted in [%d, %d): %v, want %v", from, upper, list, want)
	}
	return list
}

func appendOffsets(dst []batch.Offset, b batch.Batch, from batch.Offset) []batch.Offset {
	for i := range batch.Offset(b.Count()) {
		if o := b.BaseOffset() + i; o >= from {
			dst = append(dst, o)
		}
	}
	return dst
}

func isType(b batch.Batch, want batch.ControlType) bool {
	c, _, ok := b.ControlType()
	return ok && c == want
}

// The outcomes of batches that no marker decides.
const (
	plain     = -1 // not part of a transaction
	undecided = -2
)

// outcomes is the naive model: for each batch, the index in all of the marker that decides it.
func outcomes(all []batch.Batch) []int {
	out := make([]int, len(all))
	for i, b := range all {
		out[i] = plain
		if !b.Transactional() || b.Control() || b.ProducerID() < 0 || b.Count() == 0 {
			continue
		}
		out[i] = undecided
		for j := i + 1; j < len(all) && out[i] == undecided; j++ {
			if m := all[j]; m.ProducerID() == b.ProducerID() && (isType(m, batch.Abort) || isType(m, batch.Commit)) {
				out[i] = j
			}
		}
	}
	return out
}

// naiveStable returns the first offset that is undecided at a high watermark.
func naiveStable(all []batch.Batch, ends []int, high batch.Offset) batch.Offset {
	stable := high
	for i, b := range all {
		if ends[i] == undecided || ends[i] >= 0 && all[ends[i]].BaseOffset() >= high {
			stable = min(stable, b.BaseOffset())
		}
	}
	return stable
}

// naiveAborted is one entry for each abort marker that decides any batch, in their order.
func naiveAborted(all []batch.Batch) (list []Aborted) {
	ends := outcomes(all)
	for j, m := range all {
		i := slices.Index(ends, j)
		if i < 0 || !isType(m, batch.Abort) {
			continue
		}
		before := outcomes(all[:j+1])
		list = append(list, Aborted{m.ProducerID(), all[i].BaseOffset(), m.BaseOffset(), naiveStable(all[:j+1], before, m.NextOffset())})
	}
	return list
}
