package share

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
)

// keyed returns a batch with a record for each letter of keys. A hyphen is a null key.
func keyed(keys string) batch.Batch {
	var b batch.Builder
	for _, k := range []byte(keys) {
		key := []byte{k}
		if k == '-' {
			key = nil
		}
		b.Add(time.Now(), key, []byte(rand.Text()))
	}
	return b.Batch()
}

// ordered turns ordering on, and produces a batch for each word.
func (n *node) ordered(words string) {
	n.configure(func(s *config.Share) { s.Ordered = true })
	for keys := range strings.FieldsSeq(words) {
		n.write(0, keyed(keys))
	}
}

func TestOrder(t *testing.T) {
	run(t, map[string]func(*node){
		"K2 one record of each key, and all without one": func(n *node) {
			n.ordered("aab- -bc")
			a := n.join("a", 1)
			a.fetch(10, "0-0#1 2-4#1 6-6#1")
			n.equal("counts", n.Stats().Partitions[0].Counts, window.Counts{Acquired: 5, Blocked: 2})
			a.ack(2, 2, accept)
			a.fetch(10, "5-5#1")
		},
		"K1, K3 a successor waits for the commit, and then wakes a fetch": func(n *node) {
			n.ordered("aa")
			a := n.join("a", 1)
			a.fetch(10, "0-0#1")
			p := n.join("b", 1).poll(10)
			n.store.pause()
			_, _ = a.send(0, 0, accept)
			p.is(waits)
			n.store.resume()
			p.is("1-1#1")
		},
		"a back-off blocks only its key, also after a failover": func(n *node) {
			n.configure(func(s *config.Share) { s.Backoff = 10 * time.Second })
			n.ordered("ab ab")
			a := n.join("a", 1)
			a.fetch(10, "0-1#1")
			a.ack(0, 1, release, accept)
			n.failOver()
			a.fetch(10, "3-3#1")
			time.Sleep(13 * time.Second)
			a.fetch(10, "0-0#2")
		},
		"a key continues after a reject, before its dead letter is written": func(n *node) {
			n.configure(func(s *config.Share) { s.DeadLetterTopic = "dlq.jobs" })
			n.sink.fail(true)
			n.ordered("aa")
			a := n.join("a", 1)
			a.fetch(10, "0-0#1")
			a.ack(0, 0, reject)
			a.fetch(10, "1-1#1")
		},
		"a batch that cannot be decoded is a barrier": func(n *node) {
			n.ordered("a")
			n.write(0, keyed("bc").Recoded(append(make([]byte, batch.HeaderSize), "not zstd"...), batch.Zstd))
			n.ordered("d")
			a := n.join("a", 1)
			for o := range batch.Offset(4) {
				a.fetch(10, fmt.Sprintf("%d-%d#1", o, o))
				a.fetch(10, "")
				a.ack(o, o, accept)
			}
		},
		"a hot key fills the look-ahead, and the leader names it": func(n *node) {
			n.configure(func(s *config.Share) { s.MaxLocks = 4 })
			n.ordered("ba aa c")
			a := n.join("a", 1)
			a.fetch(10, "0-1#1")
			got := n.probe(0, Retention{})
			n.equal("blocker, blocked and next", []int64{got.Blocker, got.Blocked, got.Next}, "[1 2 5]")
			a.ack(0, 0, accept)
			a.fetch(10, "4-4#1")
		},
		"the setting changes without ending a lock": func(n *node) {
			n.write(0, keyed("aaab"))
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			n.ordered("")
			a.fetch(10, "3-3#1")
			a.ack(0, 0, accept)
			a.fetch(10, "1-1#1")
			n.configure(func(s *config.Share) { s.Ordered = false })
			a.fetch(10, "2-2#1")
		},
		"a fetch gets only the bytes of its scattered records": func(n *node) {
			n.ordered("aabbaacc ddaaeeff")
			a := n.join("a", 1)
			o := a.options(500, time.Second)
			o.Exact = false
			var sent []batch.Offset
			for _, s := range a.Fetch(n.t.Context(), o)[0].Spans {
				data, _ := s.AppendTo(nil)
				s.Release()
				n.fails("check", batch.Batch(data).Check(), nil)
				n.fails("decode", admit.Any.EachRecord(data, func(r batch.Record) bool { sent = append(sent, r.Offset); return true }), nil)
			}
			n.equal("offsets", sent, "[0 2 6 8 12 14]")
		},
	})
}

func TestExcerptOfCompactedBatch(t *testing.T) {
	whole := &cachedBatch{Batch: window.Batch{Range: window.Range{First: 0, Next: 6}}}
	whole.index(keyed("abcdef"))
	offsetsOf := func(b *cachedBatch, ranges ...batch.Offset) (data batch.Batch, all []batch.Offset) {
		var deliveries []window.Delivery
		for i := 0; i < len(ranges); i += 2 {
			deliveries = append(deliveries, window.Delivery{Range: window.Range{First: ranges[i], Next: ranges[i+1]}})
		}
		data, _ = b.excerpt(deliveries).AppendTo(nil)
		if err := data.Check(); err != nil {
			t.Fatal(err)
		}
		_ = data.Each(func(r batch.Record) bool { all = append(all, r.Offset); return true })
		return data, all
	}
	data, _ := offsetsOf(whole, 1, 2, 4, 6)
	compacted := &cachedBatch{Batch: whole.Batch}
	compacted.index(data)
	for want, ranges := range map[string][]batch.Offset{"[1 4]": {0, 2, 3, 5}, "[5]": {5, 9}, "[1]": {2, 4}} {
		if _, got := offsetsOf(compacted, ranges...); fmt.Sprint(got) != want {
			t.Errorf("%v: got %v, want %s", ranges, got, want)
		}
	}
}
