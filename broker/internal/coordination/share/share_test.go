package share

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

const (
	accept  = window.Accept
	release = window.Release
	reject  = window.Reject
	renew   = window.Renew
)

func run(t *testing.T, scenarios map[string]func(*node)) {
	for name, f := range scenarios {
		t.Run(name, func(t *testing.T) { inBubble(t, f) })
	}
}

func TestSessions(t *testing.T) {
	run(t, map[string]func(*node){
		"epochs count up, for one principal": func(n *node) {
			id := n.join("a/+", 1).id // KAFKA-19846
			for _, step := range []struct {
				id    SessionID
				epoch int32
				want  error
			}{{id, 2, ErrSessionEpoch}, {id, 1, nil}, {id, 1, ErrSessionEpoch}, {id, 2, nil}, {id, FinalEpoch, nil},
				{SessionID{"User:other", id.Group, id.Member}, 3, ErrSessionNotFound}} {
				_, err := n.Continue(step.id, step.epoch)
				n.fails(fmt.Sprint(step), err, step.want)
			}
		},
		"KAFKA-19950 locks survive a new session and the end of the old connection": func(n *node) {
			n.produce(0, 1, 4)
			old := n.join("a", 1)
			old.fetch(4, "0-3#1")
			waiting := old.poll(1)
			a := n.join("a", 1)
			waiting.is("")
			old.disconnect()
			a.ack(0, 0, accept)
			b := n.join("b", 1).poll(10)
			a.disconnect()
			b.is("1-3#2")
		},
		"locks survive a forgotten partition, until the session closes": func(n *node) {
			n.produce(0, 1, 4)
			a := n.join("a", 1)
			a.fetch(2, "0-1#1")
			n.fails("forget", a.Update(nil, []TopicPartition{{Topic: topicID}}), nil)
			time.Sleep(5 * tickInterval)
			a.fetch(2, "")
			a.ack(0, 0, accept)
			a.Close()
			n.join("b", 1).fetch(10, "1-1#2 2-3#1")
		},
		"the number of sessions is limited": func(n *node) {
			for i := range n.o.MaxSessions {
				n.join(fmt.Sprint(i), 0)
			}
			_, err := n.Open(n.t.Context(), SessionID{Principal: "User:u", Member: "more"}, false)
			n.fails("one more", err, ErrSessionLimit)
			n.join("0", 0).Close()
			n.join("more", 0)
		},
		"the user that has all sessions loses its newest to another": func(n *node) {
			var newest *member
			for i := range n.o.MaxSessions {
				newest = n.join(fmt.Sprint(i), 1)
			}
			_, err := n.Open(n.t.Context(), SessionID{Principal: "User:other"}, false)
			n.fails("another user", err, nil)
			_, err = n.Continue(newest.id, 1)
			n.fails("the newest session", err, ErrSessionNotFound)
			_, err = n.Open(n.t.Context(), newest.id, false)
			n.fails("opening it again", err, ErrSessionLimit)
			n.equal("sessions", n.Stats().Sessions, fmt.Sprint(n.o.MaxSessions))
		},
		"a waiting fetch gives way": func(n *node) {
			a, giveWay := n.join("a", 1), make(chan struct{})
			o, began := a.options(10, time.Hour), time.Now()
			o.GiveWay = giveWay
			time.AfterFunc(time.Second, func() { close(giveWay) })
			a.Fetch(n.t.Context(), o)
			n.equal("the wait", time.Since(began), "1s")
		},
		"a relayed session ends when it is idle": func(n *node) {
			request, done := context.WithCancel(n.t.Context())
			r, _ := n.Open(request, SessionID{Member: "a"}, true)
			done()
			for epoch := range int32(3) {
				time.Sleep(unboundTimeout - time.Second)
				_, err := n.Continue(r.id, epoch+1)
				n.fails("in time", err, nil)
			}
			time.Sleep(unboundTimeout + time.Second)
			_, err := n.Continue(r.id, 4)
			n.fails("too late", err, ErrSessionNotFound)
		},
		"nothing remains when the sessions have closed": func(n *node) {
			n.produce(0, 1, 2)
			a := n.join("a", 3)
			a.fetch(10, "0-1#1")
			a.disconnect()
			time.Sleep(3 * tickInterval)
			synctest.Wait()
			n.equal("sessions, entries and share partitions", []int{n.Stats().Sessions, int(n.entries.Used()), len(n.partitions)}, "[0 0 0]")
			n.join("b", 1).fetch(10, "0-1#2") // KAFKA-19972: the attempt was saved
		},
	})
}

func TestFetch(t *testing.T) {
	run(t, map[string]func(*node){
		"S11 waiting fetches share new records, oldest first": func(n *node) {
			var polls []poll
			for _, name := range strings.Fields("a b c d") {
				polls = append(polls, n.join(name, 1).poll(2))
			}
			polls[0].c.disconnect()
			polls[0].is("")
			n.produce(0, 1, 3)
			polls[1].is("0-1#1")
			polls[2].is("2-2#1")
			polls[3].is(waits)
			n.produce(0, 1, 1)
			polls[3].is("3-3#1")
		},
		"S11 a fetch that two partitions wake passes one on": func(n *node) {
			n.configure(func(s *config.Share) { s.Delay = time.Minute })
			a, b := n.join("a", 2).poll(1), n.join("b", 2).poll(1)
			n.produce(0, 1, 1)
			n.produce(1, 1, 1)
			time.Sleep(time.Minute)
			got := []string{<-a.done, <-b.done}
			slices.Sort(got)
			n.equal("both", got, "[0-0#1 p1:0-0#1]")
		},
		"S11 release, expiry and the end of a back-off": func(n *node) {
			n.produce(0, 1, 2)
			a, b := n.join("a", 1), n.join("b", 1)
			a.fetch(2, "0-1#1")
			p := b.poll(2)
			a.ack(0, 0, release)
			p.is("0-0#2")
			time.Sleep(20 * time.Second)
			b.ack(0, 0, renew)
			p = b.poll(2)
			time.Sleep(10 * time.Second)
			p.is("1-1#2")
			n.fails("after the expiry", a.tryAck(1, 1, accept), window.ErrRecordState)
			n.configure(func(s *config.Share) { s.Backoff = 100 * time.Millisecond })
			p = a.poll(2)
			b.ack(0, 0, release)
			time.Sleep(199 * time.Millisecond)
			p.is(waits)
			time.Sleep(41 * time.Millisecond)
			p.is("0-0#3")
			n.equal("events", n.Stats().Events,
				window.Events{Acknowledged: [5]int64{release: 2, renew: 1}, Delivered: 5, Redelivered: 3, Expired: 1})
		},
		"KAFKA-19227 an acknowledgement or a new setting makes room": func(n *node) {
			n.configure(func(s *config.Share) { s.MaxLocks = 10 })
			n.produce(0, 4, 10)
			a := n.join("a", 1)
			a.fetch(50, "0-9#1")
			a.ack(0, 4, accept)
			a.fetch(50, "10-14#1")
			p := n.join("b", 1).poll(50)
			a.ack(5, 5, accept)
			p.is("15-15#1")
			p = a.poll(50)
			n.configure(func(s *config.Share) { s.MaxLocks = 12 })
			time.Sleep(tickInterval)
			p.is("16-17#1")
		},
		"share.fetch.max.records limits a client that asks for whole batches, over all partitions": func(n *node) {
			n.configure(func(s *config.Share) { s.MaxRecords = 3 })
			n.produce(0, 1, 100)
			n.produce(1, 1, 100)
			a := n.join("a", 1)
			o := a.options(500, time.Second)
			o.Exact = false
			n.equal("above the limit", a.fetchWith(o), "0-2#1")
			o.MaxRecords = 1
			n.equal("below it", a.fetchWith(o), "3-3#1")
			_ = a.Update([]TopicPartition{{topicID, 1}}, nil)
			a.fetch(500, "4-6#1")
		},
		"timestamps in the future hold a queue for one delay, and not once that is removed": func(n *node) {
			future := func() {
				var b batch.Builder
				b.Add(time.Now().Add(time.Hour), nil, nil)
				n.write(0, b.Batch())
			}
			n.configure(func(s *config.Share) { s.Delay = time.Minute })
			future()
			future()
			n.produce(0, 1, 1)
			a := n.join("a", 1)
			p := a.poll(10)
			time.Sleep(time.Minute - time.Millisecond)
			p.is(waits)
			time.Sleep(time.Millisecond)
			p.is("0-2#1")
			a.ack(0, 2, accept)
			future()
			p = a.poll(10)
			n.configure(func(s *config.Share) { s.Delay = 0 })
			time.Sleep(tickInterval)
			p.is("3-3#1")
		},
		"KAFKA-21344 no partition starves": func(n *node) {
			a := n.join("a", 3)
			a.fetch(1, "")
			for i := range 3 {
				n.produce(i, 1, 10)
			}
			for _, want := range strings.Fields("p1:0-1#1 p2:0-1#1 0-1#1 p1:2-3#1") {
				a.fetch(2, want)
			}
		},
		"KAFKA-19808 bytes are limited, except for the first batch": func(n *node) {
			n.produce(0, 3, 10)
			a := n.join("a", 1)
			o := a.options(100, time.Second)
			o.MaxBytes = 1
			n.equal("one byte", a.fetchWith(o), "0-9#1")
			o.MaxBytes = 300
			n.equal("a batch and a half", a.fetchWith(o), "10-19#1")
		},
		"scattered redeliveries take a span each": func(n *node) {
			n.produce(0, 30, 2)
			a := n.join("a", 1)
			a.fetch(60, "0-59#1")
			a.ack(0, 59, slices.Repeat([]window.AckType{release, accept, accept, accept, accept, accept}, 10)...)
			a.fetch(60, "0-0#2 6-6#2 12-12#2 18-18#2 24-24#2 30-30#2 36-36#2 42-42#2")
			a.fetch(60, "48-48#2 54-54#2")
		},
		"headers are read from a segment too": func(n *node) {
			var b batch.Builder
			for range 3 {
				b.Add(time.Now(), nil, make([]byte, 40<<10))
				b.Add(time.Now(), nil, nil)
				n.write(0, b.Batch())
			}
			a := n.join("a", 1)
			a.fetch(5, "0-4#1")
			a.fetch(5, "5-5#1")
		},
		"isolation levels": func(n *node) {
			txn := func(id batch.ProducerID, sequence batch.Sequence) {
				b := batch.Builder{ProducerID: id, BaseSequence: sequence, Sequenced: true, Transactional: true}
				b.Add(time.Now(), nil, nil)
				for i := range 2 {
					n.write(i, slices.Clone(b.Batch()))
					b.Add(time.Now(), nil, nil)
				}
			}
			end := func(id batch.ProducerID, how batch.ControlType) {
				for i := range 2 {
					n.write(i, batch.EndTxnMarker(how, id, 0, 0, time.Now()))
				}
			}
			txn(1, 0)
			txn(2, 0)
			end(1, batch.Abort)
			txn(1, 1)
			end(2, batch.Commit)
			a := n.join("a", 0)
			_ = a.Update([]TopicPartition{{topicID, 1}}, nil)
			a.fetch(10, "p1:0-1#1 p1:3-3#1")
			n.configure(func(s *config.Share) { s.ReadCommitted = true })
			b := n.join("b", 1)
			b.fetch(10, "1-1#1")
			p := b.poll(10)
			end(1, batch.Commit)
			p.is("3-3#1")
			b.ack(1, 1, accept)
			b.ack(3, 3, accept)
			b.fetch(10, "")
			time.Sleep(tickInterval)
			n.equal("the start offset is after the markers", n.stored(), 6)
		},
		"records below the log start are not delivered, even inside a batch": func(n *node) {
			n.produce(0, 4, 10)
			a := n.join("a", 1)
			a.fetch(5, "0-4#1")
			n.fails("trim", n.logs[0].Trim(25), nil)
			a.fetch(10, "25-34#1")
			a.ack(0, 4, accept)
			n.equal("start and lost records", []int64{n.stored(), n.Stats().Trimmed}, "[25 20]")
		},
		"a repeated error does not make the client spin": func(n *node) {
			a := n.join("a", 1)
			for _, want := range []time.Duration{0, repeatedErrorDelay} {
				o, began := a.options(1, time.Hour), time.Now()
				o.Resolve = func(TopicPartition) (Source, error) { return Source{}, partition.ErrNotLeader }
				n.equal("result", a.fetchWith(o), partition.ErrNotLeader)
				n.equal("delay", time.Since(began), want)
			}
		},
	})
}

func TestPersistence(t *testing.T) {
	run(t, map[string]func(*node){
		"the start offset is saved before the first delivery": func(n *node) {
			n.configure(func(s *config.Share) { s.Reset = config.OffsetReset{} })
			n.produce(0, 1, 3)
			a := n.join("a", 1)
			a.fetch(10, "")
			n.produce(0, 1, 5)
			a.fetch(10, "3-7#1")
			n.failOver()
			n.fails("the lock is gone", a.tryAck(3, 3, accept), window.ErrRecordState)
			a.fetch(10, "3-7#1")
		},
		"by_duration": func(n *node) {
			n.configure(func(s *config.Share) { s.Reset = config.OffsetReset{ByDuration: true, Duration: time.Second} })
			n.produce(0, 1, 3)
			time.Sleep(2 * time.Second)
			n.produce(0, 1, 2)
			n.join("a", 1).fetch(10, "3-4#1")
		},
		"S2 acknowledgements wait for their Save, and share the next": func(n *node) {
			n.produce(0, 1, 4)
			a := n.join("a", 1)
			a.fetch(4, "0-3#1")
			n.store.pause()
			var commits []*Commit
			for _, o := range []batch.Offset{0, 0, 1, 2} { // the second is a retry, below the start offset
				c, err := a.send(o, o, accept)
				synctest.Wait()
				if err != nil || c.Ready() {
					n.t.Fatalf("offset %d: %v, or it did not wait", o, err)
				}
				commits = append(commits, c)
			}
			a.ack(3, 3, renew)
			n.store.resume()
			n.equal("start and Saves", []any{n.stored(), n.store.saves, commits[3].Ready()}, "[3 2 true]")
		},
		"KAFKA-19476, KAFKA-18084, KAFKA-18129 the coordinator does not respond": func(n *node) {
			n.produce(0, 1, 6)
			a, b, c := n.join("a", 1), n.join("b", 1), n.join("c", 1)
			a.fetch(2, "0-1#1")
			b.fetch(1, "2-2#1")
			c.fetch(1, "3-3#1")
			n.store.pause()
			n.fails("accept", a.tryAck(0, 0, accept), ErrSaveTimeout)
			pb, pc := b.poll(2), c.poll(10)
			n.fails("trim", n.logs[0].Trim(2), nil)
			time.Sleep(time.Minute)
			pb.is(waits)
			pc.c.disconnect()
			pc.is("")
			n.store.resume()
			pb.is("2-3#2")
			n.equal("start", n.stored(), 2)
		},
		"a new leader epoch fails the acknowledgements that wait": func(n *node) {
			n.produce(0, 1, 2)
			a := n.join("a", 1)
			a.fetch(2, "0-1#1")
			a.ack(1, 1, accept)
			n.store.pause()
			c, _ := a.send(0, 0, accept)
			n.failOver()
			n.fails("accept", c.Wait(n.t.Context(), time.Now()), partition.ErrNotLeader)
			p := a.poll(2)
			p.is(waits) // without an error, while Open is pending
			n.store.resume()
			p.is("0-0#1")
		},
		"a reset takes effect although an old session remains": func(n *node) {
			n.produce(0, 1, 10)
			a := n.join("a", 1)
			a.fetch(10, "0-9#1")
			a.ack(0, 9, accept)
			n.store.with(func() { resetTo(&n.store.state, 4) })
			n.join("b", 1).fetch(10, "4-9#1")
		},
		"a reset beyond the log is clamped once": func(n *node) {
			n.produce(0, 1, 10)
			n.store.with(func() { resetTo(&n.store.state, 99) })
			a := n.join("a", 1)
			a.fetch(10, "")
			n.failOver()
			n.produce(0, 1, 2)
			a.fetch(10, "10-11#1")
		},
		"a reset below the log start loses nothing": func(n *node) {
			n.produce(0, 1, 10)
			n.fails("trim", n.logs[0].Trim(8), nil)
			n.store.with(func() { resetTo(&n.store.state, 0) })
			n.join("a", 1).fetch(10, "8-9#1")
			n.equal("lost records", n.Stats().Trimmed, 0)
		},
		"offsets that the log lost and reused are delivered": func(n *node) {
			n.produce(0, 1, 4)
			n.failOver()
			n.produce(0, 1, 6)
			n.store.with(func() { // in epoch 0, the group finished seven records
				o, _, _ := n.store.state.Open(state.Open{Key: state.Key{Topic: topicID}}, 1)
				_, _ = n.store.state.Save(state.Save{Key: state.Key{Topic: topicID}, Token: o.Token, Sequence: 1, State: state.State{Start: 7}})
			})
			n.join("a", 1).fetch(10, "4-9#1")
		},
		"a group without state gets records once it has one": func(n *node) {
			n.produce(0, 1, 1)
			n.store.with(func() { n.store.state.Delete(topicID) })
			a := n.join("a", 1)
			p := a.poll(1)
			time.Sleep(time.Minute)
			p.is(waits)
			_ = a.Update(nil, []TopicPartition{{Topic: topicID}})
			n.store.with(func() { resetTo(&n.store.state, 0) })
			n.join("b", 1).fetch(1, "0-0#1")
		},
		"Saves of a fragmented state are paced": func(n *node) {
			n.produce(0, 2, 1000)
			a := n.join("a", 1)
			a.fetch(2000, "0-1999#1")
			a.ack(100, 1999, slices.Repeat([]window.AckType{release, accept}, 950)...)
			began, size := time.Now(), n.store.bytes
			for o := range batch.Offset(100) {
				a.ack(o, o, accept)
			}
			if rate := float64(n.store.bytes-size) / time.Since(began).Seconds(); rate > 1.01*savedBytesPerSecond {
				n.t.Errorf("%.0f bytes a second", rate)
			}
		},
		"a shutdown commits acknowledgements, and counts no attempt": func(n *node) {
			n.produce(0, 1, 2)
			a := n.join("a", 1)
			a.fetch(2, "0-1#1")
			c, _ := a.send(0, 0, accept)
			n.Close()
			n.fails("accept", c.Wait(n.t.Context(), time.Now()), nil)
			a.disconnect()
			n.Manager = n.newManager(n.store)
			n.join("a", 1).fetch(2, "1-1#1")
		},
	})
}

func TestExcerpts(t *testing.T) {
	for _, c := range []batch.Codec{batch.None, batch.Snappy} {
		inBubble(t, func(n *node) {
			var b batch.Builder
			values := make([]string, 100)
			for i := range values {
				values[i] = rand.Text() + rand.Text() + rand.Text() + strings.Repeat("x", i)
				b.Add(time.Now(), nil, []byte(values[i]))
			}
			stored := b.Batch()
			if c != batch.None {
				packed, _ := codec.Encode(make([]byte, batch.HeaderSize), c, stored.Records())
				stored = stored.Recoded(packed, c)
			}
			n.produce(0, 1, 5)
			n.write(0, stored)
			a := n.join("a", 1)
			a.fetch(5, "0-4#1")
			fetch := func(records int, want string) { // the acquired ranges, and the offsets that were sent
				n.t.Helper()
				out := a.Fetch(n.t.Context(), a.options(records, time.Second))[0]
				data, _ := out.Spans[0].AppendTo(nil)
				out.Spans[0].Release()
				n.fails("check", batch.Batch(data).Check(), nil)
				var sent []batch.Offset
				n.fails("decode", admit.Any.EachRecord(data, func(r batch.Record) bool {
					sent = append(sent, r.Offset)
					return string(r.Value) == values[r.Offset-5]
				}), nil)
				n.equal("fetch", fmt.Sprint(out.Acquired, sent[0], sent[len(sent)-1], len(sent)), want)
			}
			fetch(1, "[{{5 6} 1}] 5 5 1")
			fetch(3, "[{{6 9} 1}] 6 8 3")
			a.ack(7, 7, release)
			fetch(2, "[{{7 8} 2} {{9 10} 1}] 7 9 2")
			fetch(93, "[{{10 103} 1}] 5 104 100")
			fetch(5, "[{{103 105} 1}] 103 104 2")
			n.equal("cached", n.cachedBytes.Load() > 0, true)
			time.Sleep(3 * tickInterval)
			n.equal("cached bytes", n.cachedBytes.Load(), 0)
		})
	}
}

func TestDeadLetters(t *testing.T) {
	enable := func(n *node, copies bool) *member {
		n.configure(func(s *config.Share) { s.DeadLetterTopic, s.CopyRecord, s.DeliveryLimit = "dlq.jobs", copies, 2 })
		return n.join("a", 1)
	}
	run(t, map[string]func(*node){
		"rejected and exhausted": func(n *node) {
			n.produce(0, 1, 2)
			a := enable(n, false)
			a.fetch(2, "0-1#1")
			a.ack(0, 1, reject, release)
			a.fetch(2, "1-1#2")
			time.Sleep(30 * time.Second)
			n.equal("letters", n.sink.all(), "[0 #1 rejected =[] 1 #2 delivery =[]]")
			n.equal("start", n.stored(), 2)
		},
		"copies, compressed if they must be, and a mark where there is none": func(n *node) {
			n.sink.maxBytes = 1000
			n.produce(0, 1, 2)
			var b batch.Builder
			b.Add(time.Now(), []byte("a"), []byte("small"), batch.Header{Key: []byte("trace"), Value: []byte("x")})
			b.Add(time.Now(), []byte("b"), []byte(strings.Repeat("y", 100_000)))
			b.Add(time.Now(), []byte("c"), []byte("accepted"))
			b.Add(time.Now(), []byte("d"), []byte(strings.Repeat("x", 600)))
			plain := b.Batch()
			packed, _ := codec.Encode(make([]byte, batch.HeaderSize), batch.Snappy, plain.Records())
			n.write(0, plain.Recoded(packed, batch.Snappy))
			n.write(0, keyed("e").Recoded(append(make([]byte, batch.HeaderSize), "not zstd"...), batch.Zstd))
			a := enable(n, true)
			a.fetch(7, "0-6#1")
			n.fails("trim", n.logs[0].Trim(1), nil)
			a.ack(0, 6, reject, reject, reject, reject, accept, reject, reject)
			n.equal("letters", strings.ReplaceAll(strings.Join(n.sink.all(), ", "), " #1 rejected", ""),
				"0 =[]deleted, 1 k=v1[], 2 a=small[{trace x}], 3 b=yyyyyyyyy[], 5 d=xxxxxxxxx[], 6 =[]unreadable")
			n.equal("letters, and those without a copy", []int64{n.Stats().DeadLetters, n.Stats().WithoutCopy}, "[6 2]")
		},
		"a letter that is too large or invalid stays unfinished, and holds back no other": func(n *node) {
			n.sink.maxBytes = 2000
			var b batch.Builder
			large := make([]byte, 3000)
			rand.Read(large)
			b.Add(time.Now(), []byte("L"), append([]byte("too large"), large...))
			n.write(0, b.Batch())
			n.write(0, keyed("a"+invalidKey+"bc"))
			a := enable(n, true)
			a.fetch(5, "0-4#1")
			a.ack(0, 3, reject)
			n.equal("letters", len(n.sink.all()), 2)
			a.ack(4, 4, reject)
			n.equal("letters", len(n.sink.all()), 3)
			time.Sleep(time.Minute)
			n.equal("counts", n.Stats().Partitions[0].Counts, window.Counts{Dead: 2, Done: 3})
			n.sink.with(func() { n.sink.maxBytes = 4000 })
			time.Sleep(maxRetry)
			n.equal("the last letter", n.sink.all()[3:], "[0 #1 rejected L=too large[]]")
			n.equal("start", n.stored(), 2)
		},
		"a group writes no letters to the topic that they come from": func(n *node) {
			n.produce(0, 1, 1)
			a := enable(n, true)
			n.configure(func(s *config.Share) { s.DeadLetterTopic = "jobs" })
			a.fetch(1, "0-0#1")
			a.ack(0, 0, reject)
			n.equal("letters, start and errors", []any{n.sink.all(), n.stored(), n.Stats().DeadLetterErrors}, "[[] 0 1]")
		},
		"KAFKA-20672, S10 a broken topic pauses the queue and loses nothing": func(n *node) {
			n.sink.fail(true)
			n.configure(func(s *config.Share) { s.MaxLocks = 2 })
			n.produce(0, 1, 3)
			a := enable(n, true)
			a.fetch(3, "0-1#1")
			a.ack(0, 1, reject)
			n.failOver()
			a.fetch(3, "")
			a.disconnect()
			time.Sleep(time.Minute)
			n.equal("partitions", n.Stats().Partitions, []PartitionStats{{"g", "jobs", 0, window.Counts{Dead: 2}}})
			n.sink.fail(false)
			time.Sleep(maxRetry)
			n.equal("letters", n.sink.all(), "[0 #1 rejected k=v0[] 1 #1 rejected k=v1[]]")
			n.join("b", 1).fetch(3, "2-2#1")
		},
		"a new leader writes pending letters without a consumer": func(n *node) {
			n.sink.fail(true)
			n.produce(0, 1, 2)
			a := enable(n, false)
			a.fetch(2, "0-1#1")
			a.ack(0, 1, reject, release)
			a.disconnect()
			n.failOver()
			n.sink.fail(false)
			n.store.with(func() {
				o := n.store.state.Offsets()[0]
				n.equal("retrying and dead", []int64{o.Retrying, o.Dead}, "[1 1]")
			})
			n.store.delay = 2 * tickInterval
			for range 2 {
				n.fails("resume", n.Resume(a.key(TopicPartition{Topic: topicID}), Source{"jobs", &admit.Any, n.logs[0]}), nil)
			}
			time.Sleep(time.Minute)
			n.equal("letters", n.sink.all(), "[0 #1 rejected =[]]")
			n.equal("start", n.stored(), 1)
			n.equal("partitions", n.Stats().Partitions, "[]")
		},
		"a letter is written only after its cause is saved": func(n *node) {
			n.produce(0, 1, 1)
			a := enable(n, false)
			a.fetch(1, "0-0#1")
			n.store.pause()
			n.fails("reject", a.tryAck(0, 0, reject), ErrSaveTimeout)
			n.equal("letters", n.sink.all(), "[]")
			n.store.resume()
			n.equal("letters", len(n.sink.all()), 1)
		},
		"clearing the topic discards them, and so does deleting the group": func(n *node) {
			n.sink.fail(true)
			n.produce(0, 1, 2)
			a := enable(n, false)
			a.fetch(2, "0-1#1")
			a.ack(0, 0, reject)
			n.configure(func(s *config.Share) { s.DeadLetterTopic = "" })
			time.Sleep(time.Second)
			n.equal("start", n.stored(), 1)
			a = enable(n, false)
			a.ack(1, 1, reject)
			a.disconnect()
			n.store.with(func() { n.store.state.Delete(topicID) })
			time.Sleep(time.Minute)
			n.equal("partitions", n.Stats().Partitions, "[]")
		},
	})
}

// In virtual time only the waits for Saves cost anything. They must leave 200 workers on one partition 90 % of their
// time for jobs of 50 ms.
func TestWorkersShareSaves(t *testing.T) {
	const workers, jobs, job = 200, 5, 50 * time.Millisecond
	inBubble(t, func(n *node) {
		n.o.MaxSessions, n.store.delay = workers, 2*time.Millisecond
		n.produce(0, workers*jobs/10, 10)
		var members []*member
		for i := range workers {
			members = append(members, n.join(fmt.Sprint(i), 1))
		}
		var running sync.WaitGroup
		var spent atomic.Int64
		for i, c := range members {
			running.Go(func() {
				time.Sleep(job * time.Duration(i) / workers)
				began := time.Now()
				for range jobs {
					var o batch.Offset
					_, err := fmt.Sscanf(c.fetchWith(c.options(1, time.Hour)), "%d", &o)
					time.Sleep(job)
					if err = cmp.Or(err, c.tryAck(o, o, accept)); err != nil {
						t.Error(err)
					}
				}
				spent.Add(int64(time.Since(began)))
			})
		}
		running.Wait()
		busy := 100 * workers * jobs * float64(job) / float64(spent.Load())
		t.Logf("%.1f %% busy, %d Saves", busy, n.store.saves)
		if busy < 90 {
			t.Error("the workers wait too long")
		}
	})
}
