package ledger

import (
	"runtime"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// heap is what is in use after a collection.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Memory grows with gaps, not records. Up to a hundred million records from four producers (as many as two seconds
// allow) leave the heap unchanged, and allocate only fingerprint pages. A gap costs one interval.
func TestMemoryGrowsWithGapsNotWithRecords(t *testing.T) {
	const producers, window = 4, 64 << 10
	topic := NewTopic("orders", 1, runID, Options{Window: window})
	r := topic.Reader("group billing")
	streams := make([]*Stream, producers)
	for i := range streams {
		streams[i] = topic.Stream(uint32(i), 0)
	}
	offset := int64(0)
	send := func(n int64) {
		for range n {
			stream := streams[offset%producers]
			seq := stream.Sent()
			stream.Acked(seq, offset)
			if !r.Seen(0, offset, stamps.Stamp{RunID: runID, Producer: stream.producer, Sequence: seq}) {
				t.Fatalf("offset %d was not new", offset)
			}
			offset++
		}
	}
	send(window * 2) // the window is full
	before := heap()
	for end := time.Now().Add(2 * time.Second); offset < 100_000_000 && time.Now().Before(end); {
		send(100_000)
	}
	grown := heap() - before
	t.Logf("%d records: the heap grew by %d bytes", offset, grown)
	if grown > 64<<10 {
		t.Errorf("%d records made the heap grow by %d bytes", offset, grown)
	}
	for _, stream := range streams {
		if len(stream.acked.runs) != 1 || len(r.parts[0].streams[stream.producer].runs) != 1 {
			t.Errorf("producer %d: %d intervals acknowledged, %d seen; want one each", stream.producer,
				len(stream.acked.runs), len(r.parts[0].streams[stream.producer].runs))
		}
	}

	if n := testing.AllocsPerRun(1000, func() { send(1) }); n > 0.1 {
		t.Errorf("%v allocations per record", n)
	}

	const gaps = 10_000
	before = heap()
	for range gaps {
		streams[0].Sent() // unacknowledged and absent: a gap in both sets
		send(producers)
	}
	grown = heap() - before
	if grown > gaps*2*64*2 { // two lists of spans of 32 bytes, which double when they are full
		t.Errorf("%d gaps cost %d bytes", gaps, grown)
	}
	r.Complete(0)
	if v := topic.Verify(nil); v.Violated() || v.Unknown != gaps || v.Views[0].Seen != offset {
		t.Errorf("verdict %+v: want %d unknown and nothing wrong", v, gaps)
	}
}
