package share

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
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
		"K5 a new leader holds only the keys in flight, until their locks expire": func(n *node) {
			n.ordered("ab abc")
			a, b := n.join("a", 1), n.join("b", 1)
			a.fetch(1, "0-0#1")
			time.Sleep(20 * time.Second)
			a.ack(0, 0, renew)
			for range 2 {
				time.Sleep(10 * time.Second)
				n.failOver()
			}
			b.fetch(10, "1-1#1 4-4#1")
			time.Sleep(9 * time.Second)
			b.fetch(10, "")
			time.Sleep(2 * time.Second)
			b.fetch(10, "0-0#1")
		},
		"K5 a new leader whose clock is ahead holds a key that much longer, up to a whole lock": func(n *node) {
			n.ordered("aa")
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			for _, c := range []struct{ lead, hold time.Duration }{{15 * time.Second, 5 * time.Second}, {time.Hour, 30 * time.Second}} {
				n.failOver()
				time.Sleep(40 * time.Second) // by the new leader's clock, the lock ended 10 s ago
				n.clockLead.Store(int64(c.lead))
				a.fetch(1, "")
				time.Sleep(c.hold - time.Second)
				a.fetch(1, "")
				time.Sleep(2 * time.Second)
				a.fetch(1, "0-0#1")
			}
		},
		"K5 a restart keeps the locks, although it closes the sessions": func(n *node) {
			n.ordered("aab")
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			n.Drain()
			a.disconnect()
			n.Close()
			n.Manager = n.newManager(n.store)
			n.join("b", 1).fetch(10, "2-2#1")
		},
		"K5 a lock that cannot be saved is not delivered, and uses no attempt": func(n *node) {
			n.ordered("ab")
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			n.store.pause()
			a.fetch(1, "")
			n.store.resume()
			n.equal("after the pause", a.fetchWith(a.options(1, time.Second)), "1-1#1")
		},
		"at the limit of blocked records, the leader names the one that blocks them": func(n *node) {
			n.backlogBytes.Add(maxBacklogBytes)
			n.configure(func(s *config.Share) { s.MaxLocks = 3 })
			n.ordered("ba aaa c")
			a := n.join("a", 1)
			a.fetch(10, "0-1#1")
			got := n.probe(0, Retention{})
			n.equal("blocker, blocked and next", []int64{got.Blocker, got.Blocked, got.Next}, "[1 3 6]")
			time.Sleep(3 * tickInterval)
			n.equal("warnings", n.log.count(`blocking_offset=1 blocked_by_it=3 limit=3 reason="this broker's memory for blocked records is full"`), 1)
			a.ack(1, 1, accept)
			a.fetch(10, "2-2#1 5-5#1")
			a.ack(2, 2, accept)
			time.Sleep(3 * tickInterval)
			n.equal("notes of its end", n.log.count("no longer hold up"), 1)
		},
		"a broker's backlogs have a memory limit": func(n *node) {
			n.backlogBytes.Add(maxBacklogBytes)
			n.ordered(strings.Repeat("a", 2001) + " b")
			a := n.join("a", 1)
			a.fetch(10, "0-0#1")
			n.equal("blocked", n.probe(0, Retention{}).Blocked, 2000)
			time.Sleep(2 * tickInterval)
			n.equal("warnings", n.log.count("memory for blocked records is full"), 1)
			n.backlogBytes.Add(-maxBacklogBytes)
			a.fetch(10, "2001-2001#1")
			n.equal("counted", n.Stats().BacklogBytes >= 8*(2000-deferFrom), true)
			n.failOver()
			n.equal("bytes after the leadership", n.Stats().BacklogBytes, 0)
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

// storedRuns returns the runs of partition 0 at the coordinator, without fencing its leader.
func (n *node) storedRuns() (runs []byte) {
	synctest.Wait()
	n.store.with(func() { runs = n.store.latest })
	return runs
}

// TestBusyKey lets other keys pass 100,000 records of one key that lie between theirs, also after a failover.
func TestBusyKey(t *testing.T) {
	const batches, each = 100, 2000 // every other record has the busy key
	inBubble(t, func(n *node) {
		n.ordered("")
		for i := range batches {
			var b batch.Builder
			for j := range each / 2 {
				b.Add(time.Now(), []byte("busy"), nil)
				b.Add(time.Now(), fmt.Append(nil, i, "/", j), nil)
			}
			n.write(0, b.Batch())
		}
		slow, a := n.join("slow", 1), n.join("a", 1)
		slow.fetch(1, "0-0#1")
		for others, failed := 0, false; others < batches*each/2; {
			var acks []window.Ack
			for _, out := range a.Fetch(n.t.Context(), a.options(each, time.Second)) {
				for _, d := range out.Acquired {
					if d.Len() != 1 || d.First%2 == 0 || d.Count != 1 {
						n.t.Fatalf("acquired %v, want only first deliveries of the other keys", d)
					}
					acks = append(acks, window.Ack{First: d.First, Last: d.First, Types: []window.AckType{accept}})
				}
				out.Release()
			}
			c, err := a.Acknowledge(TopicPartition{Topic: topicID}, acks, false)
			others += len(acks)
			if len(acks) == 0 || err != nil || c.Wait(n.t.Context(), time.Now().Add(SaveTimeout)) != nil {
				n.t.Fatalf("stuck after %d records of other keys: %v", others, err)
			}
			if !failed && others > batches*each/4 {
				failed = true
				n.failOver()
			}
		}
		n.equal("counts", n.Stats().Partitions[0].Counts, window.Counts{BackingOff: 1, Blocked: batches*each/2 - 1, Done: batches * each / 2})
		if state, memory := len(n.storedRuns()), n.Stats().BacklogBytes; state > 4<<10 || memory < 8*99_000 || memory > 2<<20 {
			n.t.Errorf("the state has %d bytes, and the backlog %d", state, memory)
		}
		time.Sleep(time.Minute)
		for o := batch.Offset(0); o < 2*(deferFrom+600); o += 2 {
			a.fetch(10, fmt.Sprintf("%d-%d#1", o, o))
			a.ack(o, o, accept)
			time.Sleep(10 * time.Millisecond) // Saves are paced
		}
	})
}

// A fetch takes records from only a few batches. Looking ahead for as many keys as it asks for would inflate every Save.
func TestBurstsOfKeys(t *testing.T) {
	inBubble(t, func(n *node) {
		n.ordered("")
		for key := range 600 {
			var b batch.Builder
			for range 100 {
				b.Add(time.Now(), fmt.Append(nil, key), nil)
			}
			n.write(0, b.Batch())
		}
		a := n.join("a", 1)
		n.equal("deliveries", len(strings.Fields(a.fetchWith(a.options(500, time.Second)))), maxSpans)
		if blocked, state := n.Stats().Partitions[0].Blocked, len(n.storedRuns()); blocked > 2*maxSpans*100 || state > 500 {
			n.t.Errorf("%d records are blocked, and the state has %d bytes", blocked, state)
		}
	})
}

// An ordered window must not lock an offset that compaction has removed from within a batch since the scan.
func TestWithoutGaps(t *testing.T) {
	whole := &cachedBatch{Batch: window.Batch{Range: window.Range{First: 0, Next: 6}}}
	whole.index(keyed("abcdef"))
	span := whole.excerpt([]window.Delivery{{Range: window.Range{First: 0, Next: 1}}, {Range: window.Range{First: 3, Next: 5}}})
	data, _ := span.AppendTo(nil)
	compacted := &cachedBatch{Batch: describe(data, nil)}
	compacted.index(data)
	p := &sharePartition{log: sourceLog{rules: &admit.Any}}
	for _, cached := range []*cachedBatch{nil, compacted} {
		c := chunk{Span: span, Range: window.Range{First: 1, Next: 6}, batches: []window.Batch{compacted.Batch}}
		w, policy := window.New(1), &window.Policy{MaxUnfinished: 10, MaxBlocked: 10, DeliveryLimit: 5, Ordered: true}
		w.Configure(policy)
		scanned := window.KeyedBatch{Batch: whole.Batch}
		for o := range batch.Offset(6) {
			scanned.Keys = append(scanned.Keys, window.Key{Offset: o, Hash: 7 + uint64(o%3)})
		}
		w.Scan(c.Range, []window.KeyedBatch{scanned}, time.Now(), policy)
		var got []window.Delivery
		for range 2 {
			got, _ = w.Acquire(got, &window.Fetch{Owner: 1, Records: 10, Exact: true}, c.Range, p.withoutGaps(&c, cached), time.Now(), policy)
		}
		if fmt.Sprint(got) != "[{{3 5} 1}]" || w.Counts() != (window.Counts{Acquired: 2, Done: 1}) {
			t.Errorf("cached %v: acquired %v, and the counts are %+v", cached != nil, got, w.Counts())
		}
	}
}

// Nor must any window lock such an offset for a fetch that may get nothing else.
func TestGapsWithoutOrder(t *testing.T) {
	sparse := func(n *node) *member {
		whole := &cachedBatch{Batch: window.Batch{Range: window.Range{First: 0, Next: 6}}}
		whole.index(keyed("abcdef"))
		data, _ := whole.excerpt([]window.Delivery{{Range: window.Range{First: 3, Next: 5}}}).AppendTo(nil)
		n.write(0, data)
		return n.join("a", 1)
	}
	run(t, map[string]func(*node){
		"with a record limit": func(n *node) { sparse(n).fetch(1, "3-3#1") },
		"in a redelivery": func(n *node) {
			a := sparse(n)
			o := a.options(10, time.Second)
			o.Exact = false
			n.equal("first delivery", a.fetchWith(o), "0-5#1")
			a.ack(0, 5, release, accept, accept, accept, release, accept)
			n.equal("redelivery", a.fetchWith(o), "4-4#2")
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
