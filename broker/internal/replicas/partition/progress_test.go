package partition

import (
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

func TestProgress(t *testing.T) {
	t.Parallel()
	var p Progress
	want := func(when string, next batch.Offset, paused bool) {
		t.Helper()
		if p.Next() != next || p.Paused() != paused {
			t.Fatalf("%s: next %d, paused %t; want %d, %t", when, p.Next(), p.Paused(), next, paused)
		}
	}
	p.Ack(10, 0)
	want("a first fetch", 10, false)
	p.Sent(12, 1)
	want("one response without a window", 12, true)
	p.Ack(12, 100)
	p.Sent(14, 60)
	want("an open window", 14, false)
	p.Sent(16, 60)
	want("a full window", 16, true)
	p.Ack(12, 100)
	want("a repeated acknowledgement", 16, true)
	p.Ack(14, 100)
	want("an acknowledgement of the first response", 16, false)
	p.Ack(14, 0)
	want("a fetch without a window", 14, false)
	p.Sent(30, 500)
	want("a batch larger than the window", 30, true)
	p.Ack(20, 100)
	want("an acknowledgement of a response that ends in a compacted range", 30, false)
	p.Ack(40, 100)
	want("an acknowledgement beyond the send position", 40, false)
}
