package search

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// testLog is a real log that is written as a follower's, so that it can have any gaps.
type testLog struct {
	t     testing.TB
	log   *engine.Log
	next  batch.Offset
	reads int
}

func openLogs(t testing.TB, o engine.Options, n int, segmentBytes int64) (logs []*testLog) {
	o.Logger = slog.New(slog.DiscardHandler)
	if o.Dir == "" {
		o.Dir, o.FS, o.CommitFileBytes = "/data", disk.NewMem(), 1<<20
	}
	e, err := engine.Open(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	for i := range n {
		l, err := e.OpenLog(fmt.Sprint("t-", i), engine.LogOptions{SegmentBytes: segmentBytes, MaxBatchBytes: 32 << 20})
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, &testLog{t: t, log: l})
	}
	return logs
}

func (l *testLog) add(b batch.Batch, c batch.Codec) {
	if c != batch.None {
		out, _ := codec.Encode(make([]byte, batch.HeaderSize), c, b.Records())
		b = b.Recoded(out, c)
	}
	b.Stamp(l.next, 0)
	l.next = b.NextOffset()
	if err := l.log.Receive(b, nil); err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLog) put(at int64, c batch.Codec, values ...string) {
	var b batch.Builder
	for _, v := range values {
		b.Add(time.UnixMilli(at), nil, []byte(v))
	}
	l.add(b.Batch(), c)
}

func (l *testLog) flush() {
	testenv.Eventually(l.t, "the flush", func() bool { return l.log.FlushedEnd() == l.log.EndOffset() })
}

func (l *testLog) Bounds() (start, stable, high batch.Offset) {
	high = l.log.FlushedEnd()
	return l.log.StartOffset(), l.log.Stable(high), high
}

func (l *testLog) OffsetForTime(ms int64) (batch.Offset, error) {
	found, ok, err := l.log.OffsetForTime(ms)
	if !ok {
		return batch.NoOffset, err
	}
	return found.Offset, err
}

func (l *testLog) Read(from, end batch.Offset, maxBytes int) (Span, error) {
	l.reads++
	s, err := l.log.Read(from, end, maxBytes)
	if err != nil {
		return nil, err
	}
	aborted, err := l.log.Aborted(nil, from, s.Next())
	return &testSpan{s, aborted}, err
}

type testSpan struct {
	engine.Span
	aborted []engine.AbortedTxn
}

func (s *testSpan) Aborted() []engine.AbortedTxn { return s.aborted }

// step runs one step, with each partition on a broker of its own if split is set. The cursor passes through its text form.
func step(t testing.TB, s Scanner, req Request, c *Cursor, split bool) []Record {
	var results []*Result
	size := len(c.Parts)
	req.Backward = c.Backward
	if split {
		size = 1
	}
	for req.Ranges = range slices.Chunk(c.Pending(), size) {
		result, err := s.Scan(context.Background(), req)
		if err != nil {
			t.Fatal(err)
		}
		results = append(results, result)
	}
	records := c.Advance(results, req.Matches)
	parsed, err := ParseCursor(c.String())
	if err != nil {
		t.Fatal(err)
	}
	*c = *parsed
	return records
}

// scannerOf returns a scanner whose steps do not depend on the machine's speed.
func scannerOf(logs []*testLog) Scanner {
	return Scanner{stepTime: time.Hour, Open: func(p int32) (Log, error) { return logs[p], nil }}
}

// written is a record of a random log.
type written struct {
	offset        int64
	value         string
	aborted, open bool
}

// fillRandomly writes batches of all codecs, with gaps, disordered timestamps, and transactions that may stay open.
func fillRandomly(rng *rand.Rand, l *testLog) (all []*written) {
	open, sequences := map[batch.ProducerID][]*written{}, map[batch.ProducerID]batch.Sequence{}
	for i := range 20 + rng.IntN(80) {
		at, id := time.UnixMilli(int64(1000+10*i+rng.IntN(50))), batch.ProducerID(rng.IntN(4))
		if rng.IntN(6) == 0 {
			l.next += batch.Offset(rng.Int64N(1 << rng.IntN(30)))
		}
		if len(open[id]) > 0 && rng.IntN(3) > 0 {
			outcome := batch.ControlType(rng.IntN(2))
			for _, w := range open[id] {
				w.open, w.aborted = false, outcome == batch.Abort
			}
			delete(open, id)
			l.add(batch.EndTxnMarker(outcome, id, 0, 0, at), batch.None)
			continue
		}
		var b batch.Builder
		if id < 2 {
			b = batch.Builder{ProducerID: id, BaseSequence: sequences[id], Sequenced: true, Transactional: true}
		}
		for j := range 1 + rng.IntN(12) {
			w := &written{offset: int64(l.next) + int64(j), open: b.Transactional,
				value: fmt.Sprintf(`{"n":%d,"pad":"%s"}`, rng.IntN(10), strings.Repeat("x", rng.IntN(1<<rng.IntN(15))))}
			b.Add(at, nil, []byte(w.value))
			all, sequences[id] = append(all, w), sequences[id]+1
			if b.Transactional {
				open[id] = append(open[id], w)
			}
		}
		l.add(b.Batch(), []batch.Codec{batch.None, batch.None, batch.None, batch.Snappy, batch.LZ4}[rng.IntN(5)])
	}
	l.flush()
	return all
}

// TestStepsEqualFullScan checks S1 and S2 on random logs, with small steps and partitions that fail now and then.
func TestStepsEqualFullScan(t *testing.T) {
	seed := testenv.Seed(0)
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range testenv.Rounds(6, 200) {
		logs := openLogs(t, engine.Options{}, 3, 64<<10)
		var model [][]*written
		for _, l := range logs {
			model = append(model, fillRandomly(rng, l))
		}
		for variant := range 8 {
			backward, below := variant&1 != 0, []int{10, 2}[variant>>2]
			req := Request{Query: fmt.Sprint(".n<", below), Uncommitted: variant&2 != 0, Matches: 1 + rng.IntN(60), FieldBytes: 7}
			s := Scanner{ReadBytes: rng.Int64N(100_000), Open: func(p int32) (Log, error) {
				if rng.IntN(5) == 0 {
					return nil, errors.New("not the leader")
				}
				return logs[p], nil
			}}
			c, got := NewCursor([]int32{0, 1, 2}, 0, End, backward), make([][]string, 3)
			for len(c.Pending()) > 0 {
				for _, r := range step(t, s, req, c, rng.IntN(2) == 0) {
					got[r.Partition] = append(got[r.Partition], fmt.Sprint(r.Offset, string(r.Value.Data), r.Value.Size, r.Aborted))
				}
			}
			for p, all := range model {
				var want []string
				for _, w := range all {
					if w.open && !req.Uncommitted {
						break
					}
					if int(w.value[5]-'0') < below && (!w.aborted || req.Uncommitted) {
						want = append(want, fmt.Sprint(w.offset, w.value[:7], len(w.value), w.aborted))
					}
				}
				if backward {
					slices.Reverse(want)
				}
				if !slices.Equal(got[p], want) {
					t.Fatalf("partition %d, backward %t, %+v:\n got %v\nwant %v", p, backward, req, got[p], want)
				}
				_, end, high := logs[p].Bounds()
				if req.Uncommitted {
					end = high
				}
				if covered, _ := c.Covered(c.Parts[p]); covered.From != 0 || covered.To != int64(end) {
					t.Fatalf("covered %+v of [0, %d)", covered, end)
				}
			}
		}
	}
}

func offsetsOf(records []Record) (s string) {
	for _, r := range records {
		s += fmt.Sprintf("%d@%d ", r.Partition, r.Offset)
	}
	return strings.TrimSpace(s)
}

func TestPagesAreOrderedByTime(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 2, 0)
	for i, p := range []int{0, 0, 0, 1, 0, 1, 1, 1} {
		logs[p].put(int64(100+i), batch.None, "v")
	}
	logs[0].flush()
	logs[1].flush()
	for _, split := range []bool{false, true} {
		for _, c := range []struct {
			cursor *Cursor
			pages  []string
		}{
			{NewCursor([]int32{0, 1}, 0, End, true), []string{"1@3 1@2 1@1", "0@3 1@0 0@2", "0@1 0@0"}},
			{NewCursor([]int32{0, 1}, 0, End, false), []string{"0@0 0@1 0@2", "1@0 0@3 1@1", "1@2 1@3"}},
			{NewCursor([]int32{0, 1}, AtTime, End, false), []string{"1@1 1@2 1@3"}},
			{NewCursor([]int32{0, 1}, 0, AtTime, true), []string{"0@3 1@0 0@2", "0@1 0@0"}},
			{NewCursor([]int32{1}, 99, End, false), []string{""}},
		} {
			var pages []string
			first := c.cursor.Parts[0]
			req := Request{Matches: 3, Time: 105, Bounded: first.From == AtTime || first.To == AtTime}
			for len(c.cursor.Pending()) > 0 {
				pages = append(pages, offsetsOf(step(t, scannerOf(logs), req, c.cursor, split)))
			}
			if !slices.Equal(pages, c.pages) {
				t.Errorf("split %t: got %q, want %q", split, pages, c.pages)
			}
		}
	}
}

// TestTimeBoundsTimestamps checks S6 on a log whose timestamps are disordered, both nearby and beyond lateOffsets.
func TestTimeBoundsTimestamps(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 1, 64<<10)
	l := logs[0]
	for _, at := range []int64{100, 300, 200, 400} {
		l.put(at, batch.None, "v")
	}
	for range 3 * lateOffsets / 100 {
		l.put(500, batch.None, slices.Repeat([]string{"filler"}, 100)...)
	}
	for _, at := range []int64{150, 900, 600, 950} {
		l.put(at, batch.LZ4, "v")
	}
	l.flush()
	search := func(c *Cursor, ms int64) (found string) {
		var all []Record
		for len(c.Pending()) > 0 {
			all = append(all, step(t, scannerOf(logs), Request{Query: "v", Matches: 2, Bounded: true, Time: ms}, c, false)...)
		}
		return offsetsOf(all)
	}

	backward := NewCursor([]int32{0}, 0, AtTime, true)
	if got := search(backward, 201); got != "0@2 0@0 0@30004" {
		t.Errorf("before 201: %s", got)
	}
	covered, _ := backward.Covered(backward.Parts[0])
	if searched, _, _ := backward.Progress(); searched != int64(l.next) || covered != (Range{0, 0, int64(l.next)}) {
		t.Errorf("searched %d offsets, %+v", searched, covered)
	}
	if got := search(NewCursor([]int32{0}, AtTime, End, false), 300); got != "0@1 0@3 0@30005 0@30006 0@30007" {
		t.Errorf("since 300: %s", got)
	}
	recent := NewCursor([]int32{0}, AtTime, End, false)
	if got := search(recent, 900); got != "0@30005 0@30007" || recent.Bytes > 100 {
		t.Errorf("since 900: %s, in %d bytes", got, recent.Bytes)
	}
}

// TestOrderedAcrossSteps checks S5 with steps so small that each reads one chunk of one partition.
func TestOrderedAcrossSteps(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(0), 0))
	logs := openLogs(t, engine.Options{}, 3, 0)
	var want []int64
	for at := int64(1); at <= 300; at++ {
		if rng.IntN(10) > 0 {
			logs[rng.IntN(2)].put(at, batch.None, strings.Repeat("x", 10_000))
			continue
		}
		logs[rng.IntN(3)].put(at, batch.None, "v")
		logs[rng.IntN(3)].put(at, batch.None, "v")
		want = append(want, at, at)
	}
	for _, l := range logs {
		l.flush()
	}
	for _, backward := range []bool{false, true} {
		for _, split := range []bool{false, true} {
			s, c := scannerOf(logs), NewCursor([]int32{0, 1, 2}, 0, End, backward)
			s.ReadBytes = 1
			var got []int64
			for steps := 0; len(c.Pending()) > 0 && steps < 5000; steps++ {
				c.Ordered = true
				for _, r := range step(t, s, Request{Query: "v", Matches: 5}, c, split) {
					got = append(got, r.Time)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("backward %t, split %t:\n got %v\nwant %v", backward, split, got, want)
			}
		}
		slices.Reverse(want)
	}
}

func TestFollow(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 1, 0)
	l, c := logs[0], NewCursor([]int32{0}, 0, End, true)
	for _, next := range []struct {
		produce int
		want    string
	}{{5, "0@4 0@3, 0"}, {0, ", 0"}, {2, "0@6 0@5, 0"}, {5, "0@11 0@10, 3"}, {1, "0@12, 3"}} {
		for range next.produce {
			l.put(1, batch.None, "v")
		}
		l.flush()
		records := step(t, scannerOf(logs), Request{Matches: 2}, c, false)
		if c = c.Follow(); fmt.Sprintf("%s, %d", offsetsOf(records), c.Skipped) != next.want {
			t.Fatalf("got %s with %d skipped, want %s", offsetsOf(records), c.Skipped, next.want)
		}
	}
}

func TestRetentionOvertakes(t *testing.T) {
	for backward, want := range map[bool]string{false: "0@0 0@4 0@5", true: "0@5 0@4"} {
		logs := openLogs(t, engine.Options{}, 1, 0)
		logs[0].put(1, batch.None, "a", "b", "c", "d", "e", "f")
		logs[0].flush()
		var got []Record
		for c := NewCursor([]int32{0}, 0, End, backward); len(c.Pending()) > 0; {
			got = append(got, step(t, scannerOf(logs), Request{Matches: 1}, c, false)...)
			if err := logs[0].log.Trim(4); err != nil {
				t.Fatal(err)
			}
		}
		if offsetsOf(got) != want {
			t.Errorf("got %s, want %s", offsetsOf(got), want)
		}
	}
}

// TestCompactionGaps counts reads instead of time: 50 records over a billion offsets must need few.
func TestCompactionGaps(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 1, 0)
	for i := range 50 {
		logs[0].next = batch.Offset(i) * 20_000_000
		logs[0].put(int64(1+i), batch.None, strings.Repeat("v", 1+i/49*chunkBytes)) // a large one follows the last gap
	}
	logs[0].flush()
	for _, backward := range []bool{true, false} {
		logs[0].reads = 0
		c, n := NewCursor([]int32{0}, 0, End, backward), 0
		for len(c.Pending()) > 0 {
			n += len(step(t, scannerOf(logs), Request{Matches: 100}, c, false))
		}
		if n != 50 || logs[0].reads > 200 {
			t.Errorf("backward %t: %d records in %d reads", backward, n, logs[0].reads)
		}
	}
}

// S3: a step that is out of time stops, but not before it has made progress.
func TestStepOutOfTime(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 2, 0)
	for _, l := range logs {
		l.put(1, batch.None, "v")
		l.flush()
	}
	s, c := scannerOf(logs), NewCursor([]int32{0, 1}, 0, End, false)
	s.stepTime = -1
	for _, want := range []string{"0@0", "1@0"} {
		if got := offsetsOf(step(t, s, Request{Matches: 10}, c, false)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBatchOfManyRecords(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 1, 0)
	values := slices.Repeat([]string{"-"}, 2*maxViews+3)
	for _, i := range []int{0, maxViews - 1, maxViews, len(values) - 1} {
		values[i] = "x"
	}
	logs[0].put(1, batch.None, values...)
	logs[0].flush()
	for backward, want := range map[bool]string{false: "0@0 0@8191 0@8192 0@16386", true: "0@16386 0@8192 0@8191 0@0"} {
		var got []Record
		for c := NewCursor([]int32{0}, 0, End, backward); len(c.Pending()) > 0; {
			got = append(got, step(t, scannerOf(logs), Request{Query: "x", Matches: 100}, c, false)...)
		}
		if offsetsOf(got) != want {
			t.Errorf("got %s, want %s", offsetsOf(got), want)
		}
	}
}

// TestMemoryLimit searches a batch that expands a thousandfold, with and without the memory for it.
func TestMemoryLimit(t *testing.T) {
	logs := openLogs(t, engine.Options{}, 1, 0)
	logs[0].put(1, batch.Zstd, "needle", strings.Repeat("0", 3<<20)+"needle")
	logs[0].put(2, batch.Zstd, "needle")
	logs[0].flush()
	for limit, want := range map[int]string{8 << 20: "0@2, 2 skipped", 16 << 20: "0@0 0@1 0@2, 0 skipped"} {
		s, c := scannerOf(logs), NewCursor([]int32{0}, 0, End, false)
		s.Reserve = func(n int) bool { return n <= limit }
		var found []Record
		for len(c.Pending()) > 0 {
			found = append(found, step(t, s, Request{Query: "needle", Matches: 50, FieldBytes: 1024}, c, false)...)
		}
		if got := fmt.Sprintf("%s, %d skipped", offsetsOf(found), c.Skipped); got != want {
			t.Errorf("with %d bytes: %s, want %s", limit, got, want)
		}
		if slices.ContainsFunc(found, func(r Record) bool { return cap(r.Value.Data) > 1024 }) {
			t.Error("a match holds more than FieldBytes")
		}
	}
	s, c := scannerOf(logs), NewCursor([]int32{0}, 0, End, false)
	for len(c.Pending()) > 0 {
		step(t, s, Request{Query: `/\d{200}\D{9}/`}, c, false)
	}
	if c.Skipped != 1 {
		t.Errorf("a pattern that would take seconds for one record skips %d", c.Skipped)
	}
	c = NewCursor([]int32{0}, 0, End, false)
	s.Reserve = func(int) bool { return false }
	step(t, s, Request{}, c, false)
	if len(c.Pending()) != 1 {
		t.Error("a step without any memory has covered the log")
	}
}

func TestFirstRecord(t *testing.T) {
	l := openLogs(t, engine.Options{}, 1, 0)[0]
	for i, outcome := range []batch.ControlType{batch.Abort, batch.Commit} {
		b := batch.Builder{ProducerID: batch.ProducerID(i), Sequenced: true, Transactional: true}
		b.Add(time.UnixMilli(int64(100+i)), nil, []byte("a"))
		b.Add(time.UnixMilli(500), nil, []byte("b"))
		l.add(b.Batch(), batch.None)
		l.add(batch.EndTxnMarker(outcome, batch.ProducerID(i), 0, 0, time.UnixMilli(900)), batch.None)
	}
	l.flush()
	var buffer []byte
	for from, want := range []string{"3 101", "3 101", "3 101", "3 101", "4 101", "6 0", "6 0"} { // a trailing marker is no record
		if next, ms, err := FirstRecord(l, batch.Offset(from), l.next, &buffer); err != nil || fmt.Sprint(next, ms) != want {
			t.Errorf("from %d: %d %d, %v; want %s", from, next, ms, err, want)
		}
	}
}

// BenchmarkSearch_Core scans 64 MB of 500-byte JSON records from the page cache on one core. The baseline only reads them.
func BenchmarkSearch_Core(b *testing.B) {
	testenv.Heavy(b)
	rng := rand.New(rand.NewPCG(1, 0))
	for c, codecName := range map[batch.Codec]string{batch.None: "none", batch.LZ4: "lz4", batch.Zstd: "zstd"} {
		logs := openLogs(b, engine.Options{Dir: testenv.MemDir(b), ReserveBytes: -1}, 1, 0)
		size := 0
		for i := 0; size < 64<<20; {
			var builder batch.Builder
			for range 128 {
				value := fmt.Appendf(nil, `{"id":%d,"customer":{"name":"customer %d","country":"DE"},"items":[`, rng.Int64(), rng.IntN(1e5))
				for range 5 {
					value = fmt.Appendf(value, `{"sku":"SKU-%06d","title":"A product with a name","quantity":%d,"price":%d.99},`,
						rng.IntN(1e6), rng.IntN(9), rng.IntN(200))
				}
				value = append(bytes.TrimSuffix(value, []byte(",")), `],"status":"SHIPPED"}`...)
				builder.Add(time.UnixMilli(int64(1+i)), fmt.Append(nil, "o-", i), value)
				i, size = i+1, size+len(value)
			}
			logs[0].add(builder.Batch(), c)
		}
		logs[0].flush()
		b.Run(codecName+"/baseline", func(b *testing.B) {
			b.SetBytes(int64(size))
			var buffer []byte
			for b.Loop() {
				for from := batch.Offset(0); from < logs[0].next; {
					span, _ := logs[0].Read(from, logs[0].next, chunkBytes)
					buffer, _ = span.AppendTo(buffer[:0])
					from = span.Next()
					span.Release()
				}
			}
		})
		for _, q := range [][2]string{{"key", "key:o-x"}, {"text", "FAILED"}, {"pattern", `/FAILED-\d+/`}, {"any-case", "/(?i)failed/"},
			{"field", ".status=FAILED"}, {"order", ".status>T"}} {
			b.Run(codecName+"/"+q[0], func(b *testing.B) {
				b.SetBytes(int64(size))
				for b.Loop() {
					for c := NewCursor([]int32{0}, 0, End, true); len(c.Pending()) > 0; {
						step(b, scannerOf(logs), Request{Query: q[1], Matches: 50}, c, false)
					}
				}
			})
		}
	}
}
