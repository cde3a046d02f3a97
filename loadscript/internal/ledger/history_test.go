package ledger

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	historySeed = flag.Uint64("ledger.seed", 0, "seed of the first history of TestHistories; 0: see testenv.Seed")
	historyMany = flag.Int("ledger.histories", testenv.Size(500, 2000), "number of histories to generate")
)

// modelRecord is one record and its outcome.
type modelRecord struct {
	stamps.Stamp
	outcome  string // "acked", "failed", "aborted" or "", which is unknown
	offset   int64  // the acknowledged offset, even if not reported; -1 if none
	together int    // its transaction, if undecided; otherwise 0
}

// slot is one offset of a log.
type slot struct {
	holds  *modelRecord // nil: a transaction's marker
	hidden bool         // hidden from read_committed readers
	gone   bool
}

// model simulates a cluster with one topic. It reports events to the ledger and remembers every record, so it knows the
// correct verdict.
type model struct {
	rng       *rand.Rand
	told      *strings.Builder
	topic     *Topic
	logs      [][]slot
	starts    []int64 // log start offsets, without the incarnation's base
	base      int64
	deeds     []*modelRecord
	onlookers []*modelReader
	troubles  uint32 // the anomalies that this history may contain
	keeps     bool   // records were removed by something other than retention
	back      bool   // a log was truncated and its offsets were reused
	undecided int
	double    int64 // offsets that were acknowledged for two records
	prints    []map[int64]*modelRecord
}

// modelReader is a reader and the records that it received.
type modelReader struct {
	*Reader
	next     []int64
	high     []int64                  // one more than the highest offset read
	got      map[*modelRecord][]int64 // the distinct offsets of each record, in the order seen
	complete []bool
}

const (
	refusals = 1 << iota
	timeouts
	repeats
	overtakings
	transactions
	retention
	holes
	cuts
	rebirths
	strangers
	fillers
)

func generateHistory(rng *rand.Rand, told *strings.Builder) *model {
	partitions := int32(1 + rng.IntN(3))
	s := &model{rng: rng, told: told, troubles: rng.Uint32() & rng.Uint32(), keeps: rng.IntN(4) == 0}
	if rng.IntN(4) > 0 {
		s.troubles &^= fillers // these are slow
	}
	s.topic = NewTopic("orders", partitions, runID, Options{Exclusive: true, Window: pageLen})
	s.logs, s.starts = make([][]slot, partitions), make([]int64, partitions)
	for range partitions {
		s.prints = append(s.prints, map[int64]*modelRecord{})
	}
	for i := range rng.IntN(3) {
		name := fmt.Sprintf("group %d", i)
		if rng.IntN(2) == 0 {
			s.watch(s.topic.CommittedReader(name))
		} else {
			s.watch(s.topic.Reader(name))
		}
	}
	for range 5 + rng.IntN(60) {
		s.step()
	}
	s.lose()
	for _, o := range s.onlookers {
		if rng.IntN(2) == 0 {
			for p := range s.logs {
				s.read(o, p, len(s.logs[p]))
			}
		}
	}
	if rng.IntN(6) > 0 {
		o := s.watch(s.topic.LogReader("reading back", s.can(transactions) || rng.IntN(2) == 0))
		for p := range s.logs {
			s.read(o, p, len(s.logs[p]))
		}
	}
	for _, o := range s.onlookers {
		for p := range s.logs {
			if o.complete[p] = o.next[p] == s.base+int64(len(s.logs[p])); o.complete[p] {
				o.Complete(int32(p))
			}
		}
	}
	return s
}

func (s *model) logf(format string, args ...any) { fmt.Fprintf(s.told, format+"\n", args...) }

func (s *model) can(anomaly uint32) bool { return s.troubles&anomaly != 0 }

func (s *model) watch(r *Reader) *modelReader {
	n := len(s.logs)
	o := &modelReader{Reader: r, next: make([]int64, n), high: make([]int64, n), got: map[*modelRecord][]int64{}, complete: make([]bool, n)}
	s.onlookers = append(s.onlookers, o)
	return o
}

// send makes some records of one producer in one partition.
func (s *model) send(producer uint32, partition int32, n int) (list []*modelRecord) {
	stream := s.topic.Stream(producer, partition)
	for range n {
		d := &modelRecord{Stamp: stamps.Stamp{RunID: runID, Producer: producer, Partition: partition, Sequence: stream.Sent()}, offset: -1}
		s.deeds, list = append(s.deeds, d), append(list, d)
	}
	return list
}

// store appends records to the log and returns the first offset.
func (s *model) store(list []*modelRecord, hidden bool) int64 {
	p := list[0].Partition
	first := int64(len(s.logs[p]))
	for _, d := range list {
		s.logs[p] = append(s.logs[p], slot{holds: d, hidden: hidden})
	}
	s.logf("%d/%d: %d records from sequence %d at %d, hidden %t", p, list[0].Producer, len(list), list[0].Sequence, first, hidden)
	return first + s.base
}

// note mirrors the ledger's fingerprints: it keeps the first record reported at an offset, and returns false for a
// different one.
func (s *model) note(d *modelRecord, offset int64) bool {
	have := s.prints[d.Partition][offset]
	if have == nil {
		s.prints[d.Partition][offset] = d
	}
	return have == nil || have == d
}

func (s *model) ack(list []*modelRecord, first int64) {
	for i, d := range list {
		d.outcome, d.offset = "acked", first+int64(i)
		if !s.note(d, d.offset) {
			s.double++
		}
		s.topic.Stream(d.Producer, d.Partition).Acked(d.Sequence, d.offset)
	}
}

func (s *model) step() {
	producer, partition := uint32(s.rng.IntN(4)), int32(s.rng.IntN(len(s.logs)))
	n := 1 + s.rng.IntN(5)
	what := uint32(0)
	if s.rng.IntN(2) == 0 {
		what = 1 << s.rng.IntN(11) & s.troubles
	}
	switch what {
	case refusals:
		list := s.send(producer, partition, n)
		if s.rng.IntN(5) == 0 {
			s.store(list, false)
		}
		for _, d := range list {
			d.outcome = "failed"
			s.topic.Stream(producer, partition).Failed(d.Sequence)
		}
	case timeouts:
		if list := s.send(producer, partition, n); s.rng.IntN(2) == 0 {
			s.store(list, false)
		}
	case repeats:
		list := s.send(producer, partition, n)
		first := s.store(list, false)
		if s.rng.IntN(2) == 0 {
			s.ack(s.send(producer+4, partition, 1), s.store(s.deeds[len(s.deeds)-1:], false))
		}
		if again := s.store(list, false); s.rng.IntN(2) == 0 {
			first = again
		}
		s.ack(list, first)
	case overtakings:
		early, late := s.send(producer, partition, n), s.send(producer, partition, n)
		s.ack(late, s.store(late, false))
		s.ack(early, s.store(early, false))
	case transactions:
		s.transact(producer)
	case retention:
		if n := int64(len(s.logs[partition])); n > s.starts[partition] {
			s.starts[partition] += s.rng.Int64N(n - s.starts[partition] + 1)
			s.logf("%d begins at %d", partition, s.starts[partition])
		}
	case holes:
		list := s.send(producer, partition, n)
		first := s.store(list, false)
		s.ack(list, first)
		for i := range list {
			s.logs[partition][first-s.base+int64(i)].gone = true
		}
		s.logf("… and they are gone")
	case cuts:
		if log := s.logs[partition]; int64(len(log)) > s.starts[partition] {
			s.logs[partition] = log[:s.starts[partition]+s.rng.Int64N(int64(len(log))-s.starts[partition])]
			s.back = true
			s.logf("%d is truncated to %d", partition, len(s.logs[partition]))
		}
	case rebirths:
		if s.rng.IntN(3) == 0 {
			s.base += IncarnationStride
			clear(s.logs)
			clear(s.starts)
			s.logf("the topic is re-created")
		}
	case strangers:
		p := int(partition)
		s.logs[p] = append(s.logs[p], slot{})
	case fillers:
		if s.rng.IntN(4) == 0 {
			list := s.send(producer, partition, pageLen)
			s.ack(list, s.store(list, false))
		}
	default:
		list := s.send(producer, partition, n)
		s.ack(list, s.store(list, false))
	}
	for _, o := range s.onlookers {
		if p := s.rng.IntN(len(s.logs)); s.rng.IntN(3) == 0 {
			s.read(o, p, s.rng.IntN(30))
		} else if s.rng.IntN(10) == 0 && o.next[p] > s.base { // the next member begins at the last commit
			o.next[p] -= s.rng.Int64N(min(o.next[p]-s.base, 10) + 1)
		}
	}
}

// transact writes a transaction to some partitions and gives it a random outcome.
func (s *model) transact(producer uint32) {
	end := s.rng.IntN(4)
	torn := s.rng.IntN(4) == 0
	shown := end == 1 && s.rng.IntN(6) == 0 // although it was aborted
	ok := s.rng.IntN(2) == 0
	var parts []Part
	if end == 2 {
		s.undecided++
	}
	for _, p := range s.rng.Perm(len(s.logs))[:1+s.rng.IntN(len(s.logs))] {
		list := s.send(producer, int32(p), 1+s.rng.IntN(5))
		hidden := end == 1 && !shown || end == 2 && !ok
		if end == 2 && torn {
			hidden = s.rng.IntN(2) == 0
		}
		first := s.store(list, hidden)
		stream := s.topic.Stream(producer, int32(p))
		switch end {
		case 1:
			for i, d := range list {
				d.outcome = "aborted"
				stream.Aborted(d.Sequence, first+int64(i))
			}
		case 2:
			for i, d := range list {
				d.together, d.offset = s.undecided, first+int64(i)
			}
			parts = append(parts, Part{Stream: stream, Lo: list[0].Sequence, Hi: list[len(list)-1].Sequence + 1})
		default:
			s.ack(list, first)
		}
		s.logs[p] = append(s.logs[p], slot{})
	}
	if end == 2 {
		s.topic.Undecided(parts)
	}
}

// lose removes records from the start, the end or the middle of the logs after all writes.
func (s *model) lose() {
	for p, log := range s.logs {
		left := log[min(s.starts[p], int64(len(log))):]
		if !s.can(holes) || len(left) == 0 || s.rng.IntN(2) == 0 {
			continue
		}
		n := 1 + s.rng.IntN(min(len(left), 12))
		at := []int{0, len(left) - n, s.rng.IntN(len(left) - n + 1)}[s.rng.IntN(3)]
		for i := range left[at : at+n] {
			left[at+i].gone = true
		}
		s.logf("%d loses %d records at %d", p, n, int(s.starts[p])+at)
	}
}

// read advances a reader by n offsets.
func (s *model) read(o *modelReader, p, n int) {
	if o.next[p] < s.base { // the reader has noticed the re-creation
		o.next[p] = s.base
	}
	end := s.base + int64(len(s.logs[p]))
	o.next[p] = min(max(o.next[p], s.base+s.starts[p]), end)
	for ; n > 0 && o.next[p] < end; n-- {
		offset := o.next[p]
		at := s.logs[p][offset-s.base]
		o.next[p]++
		switch {
		case at.gone || at.hidden && o.committed:
			continue
		case at.holds == nil:
			o.Skip(int32(p), offset)
		default:
			s.note(at.holds, offset)
			o.Seen(int32(p), offset, at.holds.Stamp)
			if !slices.Contains(o.got[at.holds], offset) {
				o.got[at.holds] = append(o.got[at.holds], offset)
			}
		}
		o.high[p] = max(o.high[p], offset+1)
	}
}

// expectation is the view that the ledger must report for a reader.
type expectation struct {
	lost, expired, unseen, duplicates, phantom, abortedRead, torn int64
	reordered                                                     bool
}

// expect classifies each record individually and returns the lost ones.
func (s *model) expect(o *modelReader, starts []int64) (v expectation, lost map[stamps.Stamp]int64) {
	type part struct{ seen, absent int }
	deals, streams, lost := map[int]*part{}, map[[2]uint32][]*modelRecord{}, map[stamps.Stamp]int64{}
	for _, d := range s.deeds {
		at, p, start := o.got[d], d.Partition, int64(0)
		if starts != nil {
			start = starts[p]
		}
		stream := [2]uint32{d.Producer, uint32(p)}
		if len(at) > 0 {
			v.duplicates += int64(len(at) - 1)
			streams[stream] = append(streams[stream], d) // in the order of their sequences
		}
		ok := o.complete[p] || o.high[p] > d.offset // the reader has passed every offset that could hold it
		switch {
		case d.outcome == "acked" && len(at) == 0:
			switch {
			case d.offset < start && d.offset/IncarnationStride == start/IncarnationStride:
				v.expired++
			case ok:
				v.lost++
				lost[d.Stamp] = d.offset % IncarnationStride
			default:
				v.unseen++
			}
		case d.outcome == "failed" && len(at) > 0:
			v.phantom++
		case d.outcome == "aborted" && len(at) > 0 && o.committed:
			v.abortedRead++
		case d.together > 0 && o.committed:
			if deals[d.together] == nil {
				deals[d.together] = &part{}
			}
			if len(at) > 0 {
				deals[d.together].seen++
			} else if before := streams[stream]; ok && (start == 0 || len(before) > 0 && o.got[before[len(before)-1]][0] >= start) {
				// its offset is unknown: if its predecessor is also missing, retention may have deleted it
				deals[d.together].absent++
			}
		}
	}
	for _, p := range deals {
		if p.seen > 0 && p.absent > 0 {
			v.torn++
		}
	}
	for _, list := range streams {
		v.reordered = v.reordered ||
			!slices.IsSortedFunc(list, func(a, b *modelRecord) int { return cmp.Compare(o.got[a][0], o.got[b][0]) })
	}
	return v, lost
}

// check compares the ledger's verdict with the model's.
func (s *model) check() error {
	var starts []int64
	if !s.keeps {
		for _, start := range s.starts {
			starts = append(starts, start+s.base)
		}
	}
	joined, err := Join([]State{s.topic.State()}, Options{Exclusive: true})
	if err != nil {
		return err
	}
	if n := s.topic.inconsistent; n != s.double && !s.evicted() {
		return fmt.Errorf("%d offsets acknowledged for two records, want %d", n, s.double)
	}
	for i, o := range s.onlookers {
		if err := s.compare(o, o.Reader, starts, s.evicted()); err != nil {
			return err
		}
		if err := s.compare(o, joined.readers[i], starts, true); err != nil {
			return fmt.Errorf("joined: %w", err)
		}
	}
	return s.sums(s.topic.Verify(starts))
}

func (s *model) evicted() bool {
	return slices.ContainsFunc(s.topic.windows, func(w *window) bool { return w.since() > 0 })
}

// compare checks a reader's view. The ledger may know less than the model, but must then report a loss at least as
// unseen.
func (s *model) compare(o *modelReader, r *Reader, starts []int64, evicted bool) error {
	want, lost := s.expect(o, starts)
	found := examples{limit: 20}
	view, c, _ := r.verify(starts, &found)
	got := expectation{view.Lost, view.Expired, view.Unseen, c.duplicates, c.phantom, c.abortedRead, r.torn(starts, &found), c.reordered > 0}
	full := got
	if !view.Complete { // not everything near the reader's position can be decided
		got.torn = max(got.torn, want.torn)
	}
	if more := want.lost - got.lost; more > 0 && (!view.Complete || evicted && o.committed) {
		got.lost, got.unseen = got.lost+more, got.unseen-more
	}
	// an empty offset may have held any producer's record, or a duplicate
	if less := want.expired - got.expired; less > 0 && (evicted || s.can(repeats)) {
		wrong := min(less, max(got.lost-want.lost, 0))
		if wrong > 0 && (o.committed && !s.can(repeats) || !s.can(holes|cuts)) {
			return fmt.Errorf("%s: %d records that retention took are lost", o.name, wrong)
		}
		got.expired, got.lost, got.unseen = got.expired+less, got.lost-wrong, got.unseen-(less-wrong)
	}
	// retention deleted one duplicate and the other is lost
	if more := got.expired - want.expired; more > 0 && s.can(repeats) && s.can(holes) && got.lost > 0 {
		got.expired, got.lost = got.expired-more, got.lost+more
	}
	if s.back { // reused offsets are reported as inconsistent, and the other counts are inexact
		got.reordered, got.duplicates, got.torn = want.reordered, want.duplicates, want.torn
		sum := want.lost + want.expired + want.unseen
		if got.lost+got.expired+got.unseen == sum && (want.lost == 0 || got.lost+got.unseen > 0 || s.topic.Diverged()) {
			got.lost, got.expired, got.unseen = want.lost, want.expired, want.unseen
		}
	}
	if got != want {
		return fmt.Errorf("%s (committed %t, log %t, forgotten %t), logs begin at %v:\n got %+v\nwant %+v", o.name,
			o.committed, o.log, evicted, starts, full, want)
	}
	if s.back || evicted || s.can(repeats) || !view.Complete {
		return nil
	}
	for _, e := range found.list {
		at, is := lost[stamps.Stamp{RunID: runID, Producer: e.Producer, Partition: e.Partition, Sequence: e.Sequence}]
		if e.Kind == Lost && (!is || e.Offset >= 0 && e.Offset != at) {
			return fmt.Errorf("%v: is lost %t, at offset %d", e, is, at)
		}
	}
	return nil
}

// sums checks the verdict's totals over all readers.
func (s *model) sums(v Verdict) error {
	want := Verdict{Sent: int64(len(s.deeds))}
	for _, d := range s.deeds {
		switch d.outcome {
		case "acked":
			want.Acked++
		case "failed":
			want.Failed++
		case "aborted":
			want.Aborted++
		default:
			want.Unknown++
			if slices.ContainsFunc(s.onlookers, func(o *modelReader) bool { return len(o.got[d]) > 0 }) {
				want.UnknownSeen++
			}
		}
	}
	for _, view := range v.Views {
		want.Lost = max(want.Lost, view.Lost)
	}
	unread := int64(0)
	for _, d := range s.deeds {
		if d.outcome == "acked" && !slices.ContainsFunc(s.onlookers, func(o *modelReader) bool { return len(o.got[d]) > 0 }) {
			unread++
		}
	}
	if v.ExpiredUnread > unread || unread > v.Lost+v.Unseen+v.ExpiredUnread && v.Lost == 0 {
		return fmt.Errorf("no reader saw %d acknowledged records, but %d are unseen and %d expired unread", unread, v.Unseen, v.ExpiredUnread)
	}
	got := Verdict{Sent: v.Sent, Acked: v.Acked, Failed: v.Failed, Aborted: v.Aborted, Unknown: v.Unknown,
		UnknownSeen: v.UnknownSeen, Lost: max(v.Gone, v.Undelivered)}
	if diff := gocmp.Diff(want, got); diff != "" || v.Lost != want.Lost {
		return fmt.Errorf("%d lost, and the sums differ:\n%s", v.Lost, diff)
	}
	return nil
}

// TestHistories generates random histories of a topic: several producers; rejected, timed-out and repeated writes;
// transactions; retention; losses; truncation; re-creation; and readers that are slow or read twice. The verdict must
// match a model that tracks every record.
func TestHistories(t *testing.T) {
	seed, n := testenv.Seed(*historySeed), *historyMany
	t.Logf("%d histories, first seed %d", n, seed)
	for i := range uint64(n) {
		var told strings.Builder
		if err := generateHistory(rand.New(rand.NewPCG(seed+i, 11)), &told).check(); err != nil {
			t.Fatalf("%v\nrepeat: go test ./loadscript/internal/ledger -run '^%s$' -ledger.seed=%d -ledger.histories=1\n%s",
				err, t.Name(), seed+i, told.String())
		}
	}
}
