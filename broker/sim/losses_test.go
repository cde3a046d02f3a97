package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

// TestLosses tells how others have lost records, or stood still. What must hold is checked after each step, and at the end all must be well. Tests run in the
// order of their files: this one comes before the seeds, and finds most planted bugs at once.
func TestLosses(t *testing.T) {
	for _, x := range slices.Concat(lostRecords, lostBrokers) {
		t.Run(x.name, func(t *testing.T) {
			s := newStory(t, x)
			defer func() {
				if wrong := asViolation(recover()); wrong != "" {
					for _, line := range s.log {
						t.Log(line)
					}
					t.Error(wrong)
				}
			}()
			s.found(s.a.id, s.b.id, s.c.id)
			x.events(s)
			s.heal()
			if high := s.truth[control.Partition{Topic: s.topic, Index: 0}].high; high == batch.Offset(0) {
				t.Error("nothing was written")
			}
		})
	}
}

// lostRecords are losses by the way in which records are copied.
var lostRecords = []loss{
	{"KIP-101: a follower restarts before it knows how much is committed, and leads", 1, 0, func(s *story) {
		s.write(5)
		s.stop(s.b)
		s.begin(s.b)
		s.back(s.b)
		s.inSync(s.a, s.b, s.c)
		s.write(1)
		s.stop(s.a)
		s.led(s.b)
		s.write(1)
	}},
	{"KIP-101: all lose power, and who has less is back first", 2, 0, func(s *story) {
		s.write(3)
		s.apart(s.a, s.b, s.c)
		s.writeHere(s.a)
		s.stop(s.nodes...)
		s.together()
		s.begin(s.nodes[0], s.b, s.c)
		s.until("one of them leads", func() bool { return s.at().Leader == s.b.id || s.at().Leader == s.c.id })
		s.write(3)
		s.begin(s.a)
	}},
	{"KIP-279, KAFKA-6361: leaders change quickly, and each has a record that nobody has seen", 1, 0, func(s *story) {
		s.write(2)
		for _, n := range []*node{s.a, s.b} {
			s.led(n)
			s.apart(n, s.nodes...)
			s.writeHere(n)
			s.stop(n)
			s.together()
		}
		s.begin(s.a, s.b)
		s.write(2)
	}},
	{"KIP-320, KAFKA-6880: a follower does not hear of a new epoch, and goes on fetching", 1, 0, func(s *story) {
		s.write(2)
		s.only(s.b, s.a) // its leader
		s.writeHere(s.a)
		s.stop(s.a)
		s.begin(s.a)
		s.wait(3 * time.Second)
		s.write(2)
		s.together()
	}},
	{"KAFKA-7128: a new leader takes in who has less than it began with", 1, 0, func(s *story) {
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.write(10)
		s.begin(s.c)
		s.stop(s.a)
		s.led(s.b)
		s.until("the third one is in sync", func() bool { return slices.Contains(s.at().ISR, s.c.id) })
		s.stop(s.b)
		s.led(s.c)
		s.write(1)
	}},
	{"KIP-903, KAFKA-14139: a broker loses its disk while its leader has it taken in", 1, 0, func(s *story) {
		s.write(3)
		s.stop(s.b)
		s.inSync(s.a, s.c)
		s.write(3)
		s.begin(s.b)
		s.until("it has all", func() bool { r := s.replica(s.b); return r != nil && r.log.flushed == s.truth[r.at].high })
		r := s.replica(s.a)
		at := control.Proposal{Partition: r.at, Epoch: r.role.Epoch, Version: r.role.PartitionEpoch, ISR: append(slices.Clone(r.role.ISR), s.b.id)}
		if slices.Contains(r.role.ISR, s.b.id) {
			s.broken("the story comes too late")
		}
		s.stop(s.b)
		s.b.empty()
		s.apart(s.b, s.a) // nothing is copied to it
		s.begin(s.b)
		s.back(s.b)
		s.arrives(s.a, at)
		s.together()
	}},
	{"KIP-841, KAFKA-13916: who is fenced still fetches", 2, 0, func(s *story) {
		s.only(s.b, s.a)
		s.wait(3 * time.Second)
		s.write(3)
	}},
	{"KIP-966: the last one in sync loses power with a tail that others have", 2, 0, func(s *story) {
		s.write(5)
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.write(1)
		s.stop(s.b)
		s.inSync(s.a)
		s.writeHere(s.a)
		s.stop(s.a)
		s.begin(s.b, s.c)
		s.led(s.b)
		s.write(1)
	}},
	{"KIP-966: fewer must be in sync than when somebody left who may lead", 2, 0, func(s *story) {
		s.write(2)
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.stop(s.b)
		s.inSync(s.a)
		s.want(1)
		s.write(2)
		s.stop(s.a)
		s.begin(s.b)
		s.wait(3 * time.Second)
	}},
	{"only one follower loses power, and leads", 2, 0, func(s *story) {
		s.b.slow = 300 * time.Millisecond
		s.write(5)
		s.stop(s.b)
		s.begin(s.b)
		s.back(s.b)
		s.inSync(s.a, s.b, s.c)
		s.stop(s.a)
		s.led(s.b)
		s.write(1)
	}},
	{"KAFKA-7164: the same leader has a new epoch", 1, 0, func(s *story) {
		s.write(2)
		s.apart(s.a, s.b, s.c)
		s.writeHere(s.a)
		s.stop(s.a)
		s.together()
		s.begin(s.a)
		s.write(3)
	}},
	{"KAFKA-9491: the leader lets go of what a slow follower has not got", 1, 0, func(s *story) {
		s.outrun()
		s.inSync(s.a, s.b, s.c)
	}},
	{"KAFKA-20634: a leader is deposed while records wait, and what it copies then passes them", 1, 0, func(s *story) {
		s.write(2)
		s.apart(s.a, s.nodes...)
		told := false
		s.replica(s.a).produce(1, true, func(_ entry, ok bool) { told = ok })
		s.led(s.b)
		s.write(5)
		s.together()
		s.inSync(s.a, s.b, s.c)
		if told {
			s.broken("a lost record was acknowledged")
		}
	}},
	{"a new leader gives all in sync their time (Fluss 3698)", 1, 0, func(s *story) {
		s.wait(10 * time.Second)
		s.stop(s.a)
		s.led(s.b)
		if isr := s.at().ISR; len(isr) != 2 {
			s.broken("in sync are %v", isr)
		}
		s.wait(500 * time.Millisecond)
		s.inSync(s.b, s.c)
	}},
	{"KIP-497: the controller takes a follower in long after its leader has given up", 1, 0, func(s *story) {
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.write(2)
		p := s.a.p
		p.asking = true // nothing leaves
		s.begin(s.c)
		at := control.Partition{Topic: s.topic, Index: 0}
		s.until("the leader wants it in", func() bool { return len(p.wanted[at].ISR) == 3 })
		late := p.wanted[at]
		delete(p.wanted, at)
		late.refused() // as far as is known
		s.apart(s.c, s.a, s.b)
		s.replica(s.a).produce(1, true, func(entry, bool) {})
		s.wait(5 * time.Second)
		s.arrives(s.a, late.Proposal)
		p.asking = false
		s.together()
	}},
	{"KAFKA-13266: an answer of the last but one epoch comes by the same connection", 1, 0, func(s *story) {
		s.write(2)
		s.wait(time.Second) // until only one fetch waits
		s.cut[[2]int32{s.a.id, s.b.id}], s.cut[[2]int32{s.a.id, s.c.id}] = true, true
		s.writeHere(s.a) // on its way to both
		s.wait(10 * time.Millisecond)
		s.c.p.making = true // it does not look at the metadata
		s.command(func(i *meta.Image) ([]meta.Change, error) { return s.rules().Fence(i, s.a.id), nil })
		s.led(s.b)
		delete(s.cut, [2]int32{s.a.id, s.b.id})
		s.until("the old leader is in sync", func() bool { return slices.Contains(s.at().ISR, s.a.id) })
		s.write(4)
		s.command(func(i *meta.Image) ([]meta.Change, error) { return s.rules().Elect(i, i.ByID.Get(s.topic), 0, false) })
		s.led(s.a)
		s.c.p.making = false
		s.c.p.look()
		s.until("it asks anew", func() bool { return s.replica(s.c).role.Epoch == s.at().Epoch })
		s.wait(10 * time.Millisecond)
		s.together()
	}},
	{"what a follower has asked comes late, when the leader has let go of all that was before that", 2, 0, func(s *story) {
		s.write(5)
		s.wait(time.Second)
		a, b := s.replica(s.a), s.replica(s.b)
		a.trim(2)
		s.until("the follower has let go, too", func() bool { return b.log.start == 2 })
		s.wait(4 * time.Millisecond) // its next fetch waits already
		s.cut[[2]int32{s.b.id, s.a.id}] = true
		s.until("it says so", func() bool { return s.b.p.sources[s.a.id].copies[b.at].start == 2 })
		s.letGo(a.log.end)
		acked := false
		a.produce(1, true, func(e entry, ok bool) {
			if acked = ok; ok {
				s.truth[a.at].ack(s.a.p, e)
			}
		})
		s.until("it has the next record", func() bool { return b.log.flushed == a.log.end && a.log.end > a.log.start })
		s.wait(10 * time.Millisecond)
		s.together()
		s.until("that is acknowledged", func() bool { return acked })
		s.wait(100 * time.Millisecond)
	}},
	{"V966: a replica moves away and back before its leader looks", 1, 0, func(s *story) {
		s.write(5)
		s.move(s.a, s.b, s.d)
		s.until("it has moved", func() bool { return !slices.Contains(s.at().Brokers, s.c.id) })
		s.until("its log is gone", func() bool { return s.replica(s.c) == nil })
		s.a.p.making = true // it does not look
		s.move(s.a, s.b, s.c)
		s.until("it is back", func() bool { return s.replica(s.c) != nil })
		s.a.p.making = false
		s.a.p.look()
		s.write(2)
	}},
	{"KAFKA-2143: a follower has more than its leader, which grows before it is asked again", 1, 0, func(s *story) {
		s.write(3)
		s.apart(s.a, s.nodes...)
		for range 5 {
			s.writeHere(s.a)
		}
		s.stop(s.a)
		s.together()
		s.led(s.b)
		s.begin(s.a)
		s.write(20)
		s.inSync(s.a, s.b, s.c)
	}},
	{"KAFKA-7414: one partition of a follower is out of range, and the others are copied all the same", 1, 2, func(s *story) {
		s.outrun()
		s.until("the other partition is in sync", func() bool { return len(s.newest.ByID.Get(s.topic).Replicas[1].ISR) == 3 })
		s.inSync(s.a, s.b, s.c)
	}},
	{"redpanda 25018: a follower's log begins where its leader's does, and the epoch began before", 1, 0, func(s *story) {
		s.write(5)
		s.letGo(2)
		s.until("all have let go of it", func() bool { return s.replica(s.b).log.start == 2 && s.replica(s.c).log.start == 2 })
		s.stop(s.a)
		s.led(s.b)
		s.write(1)
		s.inSync(s.b, s.c)
	}},
	{"redpanda 1762: a flush that began as leader ends after the log was cut", 1, 0, func(s *story) {
		s.write(2)
		s.apart(s.a, s.nodes...)
		s.a.slow = 10 * time.Second
		s.replica(s.a).produce(1, false, func(entry, bool) {})
		s.until("it is being flushed", func() bool { return s.replica(s.a).flushing })
		s.a.slow = 0
		s.led(s.b)
		s.write(1)
		s.together()
		s.inSync(s.a, s.b, s.c)
		s.write(3)
	}},
	{"KAFKA-19996: who is far behind is no more in sync for the high watermark's standing still", 2, 0, func(s *story) {
		s.stop(s.b, s.c)
		s.inSync(s.a)
		fill := func(batches int) {
			for range batches {
				s.replica(s.a).produce(1, false, func(entry, bool) {})
				s.wait(400 * time.Microsecond)
			}
		}
		fill(2000)
		s.b.slow = 50 * time.Millisecond
		s.begin(s.b)
		s.back(s.b)
		before := s.at().PartitionEpoch
		fill(8000) // faster than it is copied
		s.b.slow = 0
		s.begin(s.c)
		s.inSync(s.a, s.b, s.c)
		if n := s.at().PartitionEpoch - before; n > 10 {
			s.broken("who is in sync has changed %d times", n)
		}
	}},
	{"BookKeeper 2614: the old leader takes records while the new one looks where the log ends", 1, 0, func(s *story) {
		s.write(2)
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.only(s.a, s.b) // it hears of no new epoch
		t := s.truth[s.replica(s.a).at]
		add := func() bool {
			s.replica(s.a).produce(1, true, func(e entry, ok bool) {
				if ok {
					t.ack(s.a.p, e)
				}
			})
			return s.replica(s.b).role.Leads()
		}
		s.until("another one leads", add)
		for range 50 {
			add()
			s.wait(time.Millisecond)
		}
		s.write(1)
		s.together()
		s.begin(s.c)
		s.inSync(s.a, s.b, s.c)
	}},
	{"KAFKA-20554: a leader was to hand over, has heard no more of that, and goes on", 1, 0, func(s *story) {
		s.write(2)
		term, epoch, ready := control.TermOf(s.replica(s.a).at, s.at()), s.newest.Registered[s.a.id].Epoch, false
		s.a.p.yield(term, func(err error) { ready = err == nil })
		s.until("its replicas have everything", func() bool { return ready })
		s.wait(2 * time.Second)
		s.b.p.paused, s.c.p.paused = s.now+500*time.Millisecond, s.now+500*time.Millisecond
		s.writeHere(s.a)
		s.command(func(i *meta.Image) ([]meta.Change, error) {
			return s.rules().Resign(i, s.a.id, epoch, []control.Term{term})
		})
	}},
	{"NATS 7567: one loses power, others stand still, and who has forgotten makes a majority", 2, 0, func(s *story) {
		s.write(2)
		s.a.p.paused = s.now + 6*time.Second
		s.led(s.b)
		s.write(2)
		s.c.p.paused = s.now + 5*time.Second
		s.stop(s.b)
		s.begin(s.b)
		s.write(2)
	}},
	{"NATS 7545: one is cut off, the others end one by one, and one is taken out meanwhile", 1, 0, func(s *story) {
		s.write(2)
		s.apart(s.b, s.nodes...)
		s.inSync(s.a, s.c)
		s.write(2)
		s.move(s.a, s.c, s.d)
		s.stop(s.c)
		s.until("it is gone", func() bool { return !slices.Contains(s.at().ISR, s.c.id) })
		s.write(1)
		s.stop(s.a)
		s.together()
		s.wait(3 * time.Second)
		s.begin(s.a, s.c)
		s.write(1)
	}},
}
