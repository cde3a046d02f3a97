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

	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	historySeed = flag.Uint64("ledger.seed", 0, "seed of the first history of TestHistories; 0: see testenv.Seed")
	historyMany = flag.Int("ledger.histories", testenv.Size(500, 2000), "how many of them are told")
)

// deed is one record, and all that became of it.
type deed struct {
	gen.Stamp
	outcome  string // "acked", "failed", "aborted" or "", which is unknown
	offset   int64  // the one that was acknowledged, told or not; -1: none
	together int    // its transaction, if nobody knows how that ended; 0: another one, or none
}

// slot is one offset of a log.
type slot struct {
	holds  *deed // nil: a transaction's marker
	hidden bool  // from readers of committed records
	gone   bool
}

// story is a cluster with one topic: it tells the ledger what happens, and remembers each record. The verdict on a record can be read off it.
type story struct {
	rng       *rand.Rand
	told      *strings.Builder
	topic     *Topic
	logs      [][]slot
	starts    []int64 // where the logs begin, without the life
	life      int64
	deeds     []*deed
	onlookers []*onlooker
	troubles  uint32 // those that this story may have
	keeps     bool   // what is removed is not the retention's doing
	back      bool   // a log was cut, and offsets were given again
	undecided int
	double    int64 // offsets that were acknowledged for two records
	prints    []map[int64]*deed
}

// onlooker is a reader, and each record that it got.
type onlooker struct {
	*Reader
	next     []int64
	high     []int64           // one more than the highest offset read
	got      map[*deed][]int64 // at which offsets, each once, the first that it saw first
	complete []bool
}

const (
	refusals = 1 << iota
	silences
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

func tellStory(rng *rand.Rand, told *strings.Builder) *story {
	partitions := int32(1 + rng.IntN(3))
	s := &story{rng: rng, told: told, troubles: rng.Uint32() & rng.Uint32(), keeps: rng.IntN(4) == 0}
	if rng.IntN(4) > 0 {
		s.troubles &^= fillers // they take long
	}
	s.topic = NewTopic("orders", partitions, runID, Options{Exclusive: true, Window: pageLen})
	s.logs, s.starts = make([][]slot, partitions), make([]int64, partitions)
	for range partitions {
		s.prints = append(s.prints, map[int64]*deed{})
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
			if o.complete[p] = o.next[p] == s.life+int64(len(s.logs[p])); o.complete[p] {
				o.Complete(int32(p))
			}
		}
	}
	return s
}

func (s *story) tell(format string, args ...any) { fmt.Fprintf(s.told, format+"\n", args...) }

func (s *story) can(trouble uint32) bool { return s.troubles&trouble != 0 }

func (s *story) watch(r *Reader) *onlooker {
	n := len(s.logs)
	o := &onlooker{Reader: r, next: make([]int64, n), high: make([]int64, n), got: map[*deed][]int64{}, complete: make([]bool, n)}
	s.onlookers = append(s.onlookers, o)
	return o
}

// send makes some records of one producer in one partition.
func (s *story) send(producer uint32, partition int32, n int) (list []*deed) {
	lane := s.topic.Lane(producer, partition)
	for range n {
		d := &deed{Stamp: gen.Stamp{RunID: runID, Producer: producer, Partition: partition, Sequence: lane.Sent()}, offset: -1}
		s.deeds, list = append(s.deeds, d), append(list, d)
	}
	return list
}

// store puts records into the log, and says where the first one is.
func (s *story) store(list []*deed, hidden bool) int64 {
	p := list[0].Partition
	first := int64(len(s.logs[p]))
	for _, d := range list {
		s.logs[p] = append(s.logs[p], slot{holds: d, hidden: hidden})
	}
	s.tell("%d/%d: %d records from sequence %d at %d, hidden %t", p, list[0].Producer, len(list), list[0].Sequence, first, hidden)
	return first + s.life
}

// note is what the ledger will know of an offset: which record it was first told of there. It says false for another one.
func (s *story) note(d *deed, offset int64) bool {
	have := s.prints[d.Partition][offset]
	if have == nil {
		s.prints[d.Partition][offset] = d
	}
	return have == nil || have == d
}

func (s *story) ack(list []*deed, first int64) {
	for i, d := range list {
		d.outcome, d.offset = "acked", first+int64(i)
		if !s.note(d, d.offset) {
			s.double++
		}
		s.topic.Lane(d.Producer, d.Partition).Acked(d.Sequence, d.offset)
	}
}

func (s *story) step() {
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
			s.topic.Lane(producer, partition).Failed(d.Sequence)
		}
	case silences:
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
			s.tell("%d begins at %d", partition, s.starts[partition])
		}
	case holes:
		list := s.send(producer, partition, n)
		first := s.store(list, false)
		s.ack(list, first)
		for i := range list {
			s.logs[partition][first-s.life+int64(i)].gone = true
		}
		s.tell("… and they are gone")
	case cuts:
		if log := s.logs[partition]; int64(len(log)) > s.starts[partition] {
			s.logs[partition] = log[:s.starts[partition]+s.rng.Int64N(int64(len(log))-s.starts[partition])]
			s.back = true
			s.tell("%d is cut to %d", partition, len(s.logs[partition]))
		}
	case rebirths:
		if s.rng.IntN(3) == 0 {
			s.life += Life
			clear(s.logs)
			clear(s.starts)
			s.tell("the topic is made anew")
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
		} else if s.rng.IntN(10) == 0 && o.next[p] > s.life { // the next member begins at the last commit
			o.next[p] -= s.rng.Int64N(min(o.next[p]-s.life, 10) + 1)
		}
	}
}

// transact writes to some partitions and ends in one of the ways that there are.
func (s *story) transact(producer uint32) {
	end := s.rng.IntN(4)
	torn := s.rng.IntN(4) == 0
	shown := end == 1 && s.rng.IntN(6) == 0 // although it was aborted
	there := s.rng.IntN(2) == 0
	var parts []Part
	if end == 2 {
		s.undecided++
	}
	for _, p := range s.rng.Perm(len(s.logs))[:1+s.rng.IntN(len(s.logs))] {
		list := s.send(producer, int32(p), 1+s.rng.IntN(5))
		hidden := end == 1 && !shown || end == 2 && !there
		if end == 2 && torn {
			hidden = s.rng.IntN(2) == 0
		}
		first := s.store(list, hidden)
		lane := s.topic.Lane(producer, int32(p))
		switch end {
		case 1:
			for i, d := range list {
				d.outcome = "aborted"
				lane.Aborted(d.Sequence, first+int64(i))
			}
		case 2:
			for i, d := range list {
				d.together, d.offset = s.undecided, first+int64(i)
			}
			parts = append(parts, Part{Lane: lane, Lo: list[0].Sequence, Hi: list[len(list)-1].Sequence + 1})
		default:
			s.ack(list, first)
		}
		s.logs[p] = append(s.logs[p], slot{})
	}
	if end == 2 {
		s.topic.Undecided(parts)
	}
}

// lose takes some records from the logs when all is written: the first ones, the last ones, or some between.
func (s *story) lose() {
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
		s.tell("%d loses %d records at %d", p, n, int(s.starts[p])+at)
	}
}

// read lets an onlooker go on for n offsets.
func (s *story) read(o *onlooker, p, n int) {
	if o.next[p] < s.life { // he has noticed that the topic is another one
		o.next[p] = s.life
	}
	end := s.life + int64(len(s.logs[p]))
	o.next[p] = min(max(o.next[p], s.life+s.starts[p]), end)
	for ; n > 0 && o.next[p] < end; n-- {
		offset := o.next[p]
		at := s.logs[p][offset-s.life]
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

// sight is what an onlooker's view must say.
type sight struct {
	lost, expired, unseen, duplicates, phantom, abortedRead, torn int64
	reordered                                                     bool
}

// judge decides on each record by itself, and says which are lost.
func (s *story) judge(o *onlooker, starts []int64) (v sight, lost map[gen.Stamp]int64) {
	type part struct{ seen, absent int }
	deals, lanes, lost := map[int]*part{}, map[[2]uint32][]*deed{}, map[gen.Stamp]int64{}
	for _, d := range s.deeds {
		at, p, start := o.got[d], d.Partition, int64(0)
		if starts != nil {
			start = starts[p]
		}
		lane := [2]uint32{d.Producer, uint32(p)}
		if len(at) > 0 {
			v.duplicates += int64(len(at) - 1)
			lanes[lane] = append(lanes[lane], d) // in the order of their sequences
		}
		there := o.complete[p] || o.high[p] > d.offset // if it is anywhere, he has come by
		switch {
		case d.outcome == "acked" && len(at) == 0:
			switch {
			case d.offset < start && d.offset/Life == start/Life:
				v.expired++
			case there:
				v.lost++
				lost[d.Stamp] = d.offset % Life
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
			} else if before := lanes[lane]; there && (start == 0 || len(before) > 0 && o.got[before[len(before)-1]][0] >= start) {
				deals[d.together].absent++ // nobody was told its offset: if the log does not have the record before it either, retention may have taken it
			}
		}
	}
	for _, p := range deals {
		if p.seen > 0 && p.absent > 0 {
			v.torn++
		}
	}
	for _, list := range lanes {
		v.reordered = v.reordered || !slices.IsSortedFunc(list, func(a, b *deed) int { return cmp.Compare(o.got[a][0], o.got[b][0]) })
	}
	return v, lost
}

// check compares the ledger's verdict with what can be read off the story.
func (s *story) check() error {
	var starts []int64
	if !s.keeps {
		for _, start := range s.starts {
			starts = append(starts, start+s.life)
		}
	}
	joined, err := Join([]State{s.topic.State()}, Options{Exclusive: true})
	if err != nil {
		return err
	}
	if n := s.topic.inconsistent; n != s.double && !s.forgotten() {
		return fmt.Errorf("%d offsets acknowledged for two records, want %d", n, s.double)
	}
	for i, o := range s.onlookers {
		if err := s.compare(o, o.Reader, starts, s.forgotten()); err != nil {
			return err
		}
		if err := s.compare(o, joined.readers[i], starts, true); err != nil {
			return fmt.Errorf("joined: %w", err)
		}
	}
	return s.sums(s.topic.Judge(starts))
}

func (s *story) forgotten() bool {
	return slices.ContainsFunc(s.topic.windows, func(w *window) bool { return w.since() > 0 })
}

// compare judges a reader's view, which may know less than the onlooker. Then it must not call a loss anything better than unseen.
func (s *story) compare(o *onlooker, r *Reader, starts []int64, forgotten bool) error {
	want, lost := s.judge(o, starts)
	found := examples{limit: 20}
	view, c, expired, _ := r.judge(starts, &found)
	got := sight{view.Lost, expired, view.Unseen, c.duplicates, c.phantom, c.abortedRead, r.torn(starts, &found), c.reordered > 0}
	full := got
	if !view.Complete { // of what lies where he stopped, not all can be told
		got.torn = max(got.torn, want.torn)
	}
	if more := want.lost - got.lost; more > 0 && (!view.Complete || forgotten && o.committed) {
		got.lost, got.unseen = got.lost+more, got.unseen-more
	}
	if less := want.expired - got.expired; less > 0 && (forgotten || s.can(repeats)) { // an empty offset may have been anybody's, or a second copy's
		wrong := min(less, max(got.lost-want.lost, 0))
		if wrong > 0 && (o.committed && !s.can(repeats) || !s.can(holes|cuts)) {
			return fmt.Errorf("%s: %d records that retention took are lost", o.name, wrong)
		}
		got.expired, got.lost, got.unseen = got.expired+less, got.lost-wrong, got.unseen-(less-wrong)
	}
	if more := got.expired - want.expired; more > 0 && s.can(repeats) && s.can(holes) && got.lost > 0 { // one copy went by retention, and the other is lost
		got.expired, got.lost = got.expired-more, got.lost+more
	}
	if s.back { // old offsets have new records: that is said as such, and the rest is not exact
		got.reordered, got.duplicates, got.torn = want.reordered, want.duplicates, want.torn
		sum := want.lost + want.expired + want.unseen
		if got.lost+got.expired+got.unseen == sum && (want.lost == 0 || got.lost+got.unseen > 0 || s.topic.Doubtful()) {
			got.lost, got.expired, got.unseen = want.lost, want.expired, want.unseen
		}
	}
	if got != want {
		return fmt.Errorf("%s (committed %t, log %t, forgotten %t), logs begin at %v:\n got %+v\nwant %+v", o.name, o.committed, o.log, forgotten, starts, full, want)
	}
	if s.back || forgotten || s.can(repeats) || !view.Complete {
		return nil
	}
	for _, e := range found.list {
		at, is := lost[gen.Stamp{RunID: runID, Producer: e.Producer, Partition: e.Partition, Sequence: e.Sequence}]
		if e.Kind == Lost && (!is || e.Offset >= 0 && e.Offset != at) {
			return fmt.Errorf("%v: is lost %t, at offset %d", e, is, at)
		}
	}
	return nil
}

// sums checks what the verdict says of all readers together.
func (s *story) sums(v Verdict) error {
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
			if slices.ContainsFunc(s.onlookers, func(o *onlooker) bool { return len(o.got[d]) > 0 }) {
				want.UnknownSeen++
			}
		}
	}
	for _, view := range v.Views {
		want.Lost = max(want.Lost, view.Lost)
	}
	got := Verdict{Sent: v.Sent, Acked: v.Acked, Failed: v.Failed, Aborted: v.Aborted, Unknown: v.Unknown, UnknownSeen: v.UnknownSeen, Lost: max(v.Gone, v.Undelivered)}
	if diff := gocmp.Diff(want, got); diff != "" || v.Lost != want.Lost {
		return fmt.Errorf("%d lost, and the sums differ:\n%s", v.Lost, diff)
	}
	return nil
}

// TestHistories tells random histories of a topic: several producers, writes that are refused, unanswered or done twice, transactions, retention,
// losses, cut logs, topics made anew, and readers that are slow or read twice. The verdict must be that of a model which looks at each record.
func TestHistories(t *testing.T) {
	seed, n := testenv.Seed(*historySeed), *historyMany
	t.Logf("%d histories, first seed %d", n, seed)
	for i := range uint64(n) {
		var told strings.Builder
		if err := tellStory(rand.New(rand.NewPCG(seed+i, 11)), &told).check(); err != nil {
			t.Fatalf("%v\nrepeat: go test ./loadscript/internal/ledger -run '^%s$' -ledger.seed=%d -ledger.histories=1\n%s", err, t.Name(), seed+i, told.String())
		}
	}
}
