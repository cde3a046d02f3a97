package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// TestLosses replays data-loss and liveness bugs of other systems. The invariants are checked after each step, and the
// cluster must recover at the end. Tests run in file order, so this one runs before TestSeeds and finds most planted
// bugs quickly.
func TestLosses(t *testing.T) {
	testenv.Slow(t)
	for _, x := range slices.Concat(replicationLosses, controllerLosses, diskLosses, slowDiskLosses) {
		t.Run(x.name, func(t *testing.T) {
			s := newScenario(t, x)
			defer func() {
				if failure := asViolation(recover()); failure != "" {
					for _, line := range s.trace {
						t.Log(line)
					}
					t.Error(failure)
				}
			}()
			s.bootstrap(s.a.id, s.b.id, s.c.id)
			x.events(s)
			s.heal()
			if high := s.oracles[decisions.Partition{Topic: s.topic, Index: 0}].high; high == batch.Offset(0) {
				t.Error("nothing was committed")
			}
		})
	}
}

// replicationLosses are bugs in replication.
var replicationLosses = []loss{
	{"KIP-101: a follower restarts with a stale high watermark and becomes leader", 1, 0, func(s *scenario) {
		s.write(5)
		s.stop(s.b)
		s.start(s.b)
		s.awaitUnfenced(s.b)
		s.awaitISR(s.a, s.b, s.c)
		s.write(1)
		s.stop(s.a)
		s.awaitLeader(s.b)
		s.write(1)
	}},
	{"KIP-101: all brokers lose power, and the shorter logs return first", 2, 0, func(s *scenario) {
		s.write(3)
		s.disconnect(s.a, s.b, s.c)
		s.writeLocal(s.a)
		s.stop(s.nodes...)
		s.reconnect()
		s.start(s.nodes[0], s.b, s.c)
		s.until("b or c is the leader", func() bool { return s.at().Leader == s.b.id || s.at().Leader == s.c.id })
		s.write(3)
		s.start(s.a)
	}},
	{"KIP-279, KAFKA-6361: fast leader changes leave an unreplicated record on each leader", 1, 0, func(s *scenario) {
		s.write(2)
		for _, n := range []*node{s.a, s.b} {
			s.awaitLeader(n)
			s.disconnect(n, s.nodes...)
			s.writeLocal(n)
			s.stop(n)
			s.reconnect()
		}
		s.start(s.a, s.b)
		s.write(2)
	}},
	{"KIP-320, KAFKA-6880: a follower misses a new leader epoch and keeps fetching", 1, 0, func(s *scenario) {
		s.write(2)
		s.isolateWith(s.b, s.a) // its leader
		s.writeLocal(s.a)
		s.stop(s.a)
		s.start(s.a)
		s.wait(3 * time.Second)
		s.write(2)
		s.reconnect()
	}},
	{"KAFKA-7128: a follower below the new leader's epoch start tries to join the ISR", 1, 0, func(s *scenario) {
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.write(10)
		s.start(s.c)
		s.stop(s.a)
		s.awaitLeader(s.b)
		s.until("c is in the ISR", func() bool { return slices.Contains(s.at().ISR, s.c.id) })
		s.stop(s.b)
		s.awaitLeader(s.c)
		s.write(1)
	}},
	{"KIP-903, KAFKA-14139: a broker loses its disk while an ISR expansion for it is in flight", 1, 0, func(s *scenario) {
		s.write(3)
		s.stop(s.b)
		s.awaitISR(s.a, s.c)
		s.write(3)
		s.start(s.b)
		s.until("b has caught up", func() bool { r := s.replica(s.b); return r != nil && r.log.flushed == s.oracles[r.at].high })
		r := s.replica(s.a)
		at := decisions.Proposal{Partition: r.at, Epoch: r.role.Epoch, PartitionEpoch: r.role.PartitionEpoch,
			ISR: append(slices.Clone(r.role.ISR), s.b.id)}
		if slices.Contains(r.role.ISR, s.b.id) {
			s.failf("b joined the ISR too early for this scenario")
		}
		s.stop(s.b)
		s.b.replaceDisk()
		s.disconnect(s.b, s.a) // so that it cannot replicate
		s.start(s.b)
		s.awaitUnfenced(s.b)
		s.deliverProposal(s.a, at)
		s.reconnect()
	}},
	{"KIP-841, KAFKA-13916: a fenced broker keeps fetching", 2, 0, func(s *scenario) {
		s.isolateWith(s.b, s.a)
		s.wait(3 * time.Second)
		s.write(3)
	}},
	{"KIP-966: the last ISR member loses power", 2, 0, func(s *scenario) {
		s.write(5)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.write(1)
		s.stop(s.b)
		s.awaitISR(s.a)
		s.writeLocal(s.a)
		s.stop(s.a)
		s.start(s.b, s.c)
		s.awaitLeader(s.b)
		s.write(1)
	}},
	{"KIP-966: min ISR is lowered while the ELR is not empty", 2, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.stop(s.b)
		s.awaitISR(s.a)
		s.setMinISR(1)
		s.write(2)
		s.stop(s.a)
		s.start(s.b)
		s.wait(3 * time.Second)
	}},
	{"KIP-966: an eligible replica loses its disk", 2, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.stop(s.b)
		s.awaitISR(s.a)
		s.b.replaceDisk()
		s.start(s.b)
	}},
	{"one follower loses power and becomes leader", 2, 0, func(s *scenario) {
		s.b.slow = 300 * time.Millisecond
		s.write(5)
		s.stop(s.b)
		s.start(s.b)
		s.awaitUnfenced(s.b)
		s.awaitISR(s.a, s.b, s.c)
		s.stop(s.a)
		s.awaitLeader(s.b)
		s.write(1)
	}},
	{"KAFKA-7164: the same leader gets a new epoch", 1, 0, func(s *scenario) {
		s.write(2)
		s.disconnect(s.a, s.b, s.c)
		s.writeLocal(s.a)
		s.stop(s.a)
		s.reconnect()
		s.start(s.a)
		s.write(3)
	}},
	{"KAFKA-9491: the leader trims past a slow follower's log end", 1, 0, func(s *scenario) {
		s.outrun()
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"KAFKA-20634: a deposed leader's high watermark passes its pending appends", 1, 0, func(s *scenario) {
		s.write(2)
		s.disconnect(s.a, s.nodes...)
		told := false
		s.replica(s.a).produce(1, true, func(_ entry, ok bool) { told = ok })
		s.awaitLeader(s.b)
		s.write(5)
		s.reconnect()
		s.awaitISR(s.a, s.b, s.c)
		if told {
			s.failf("a lost record was acknowledged")
		}
	}},
	{"Fluss 3698: a new leader gives the ISR a full lag interval", 1, 0, func(s *scenario) {
		s.wait(10 * time.Second)
		s.stop(s.a)
		s.awaitLeader(s.b)
		if isr := s.at().ISR; len(isr) != 2 {
			s.failf("ISR is %v, want two members", isr)
		}
		s.wait(500 * time.Millisecond)
		s.awaitISR(s.b, s.c)
	}},
	{"KIP-497: the controller applies an ISR expansion long after the leader timed out", 1, 0, func(s *scenario) {
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.write(2)
		p := s.a.p
		p.proposing = true // block the request
		s.start(s.c)
		at := decisions.Partition{Topic: s.topic, Index: 0}
		s.until("the leader proposes the expansion", func() bool { return len(p.proposals[at].ISR) == 3 })
		late := p.proposals[at]
		delete(p.proposals, at)
		late.failed() // the leader sees only a failure
		s.disconnect(s.c, s.a, s.b)
		s.replica(s.a).produce(1, true, func(entry, bool) {})
		s.wait(5 * time.Second)
		s.deliverProposal(s.a, late.Proposal)
		p.proposing = false
		s.reconnect()
	}},
	{"KAFKA-13266: a response from two epochs ago arrives on the same connection", 1, 0, func(s *scenario) {
		s.write(2)
		s.wait(time.Second) // until only one fetch is parked
		s.cut[[2]int32{s.a.id, s.b.id}], s.cut[[2]int32{s.a.id, s.c.id}] = true, true
		s.writeLocal(s.a) // in flight to both followers
		s.wait(10 * time.Millisecond)
		s.c.p.reconciling = true // c does not apply metadata
		s.command(func(i *meta.Image) ([]meta.Change, error) { return s.policy().Fence(i, s.a.id), nil })
		s.awaitLeader(s.b)
		delete(s.cut, [2]int32{s.a.id, s.b.id})
		s.until("the old leader is in the ISR", func() bool { return slices.Contains(s.at().ISR, s.a.id) })
		s.command(func(i *meta.Image) ([]meta.Change, error) { return s.policy().Elect(i, i.ByID.Get(s.topic), 0, false) })
		s.awaitLeader(s.a)
		s.c.p.reconciling = false
		s.c.p.reconcile()
		s.until("c fetches in the new epoch", func() bool { return s.replica(s.c).role.Epoch == s.at().Epoch })
		s.wait(10 * time.Millisecond)
		s.reconnect()
		if s.run(time.Second, func() bool { return s.replica(s.c).log.end > s.replica(s.a).log.end }) {
			s.failf("V18: broker %d appends a record that its leader has truncated", s.c.id)
		}
		s.write(4)
	}},
	{"a delayed fetch arrives after the leader trimmed past its offset", 2, 2, func(s *scenario) {
		s.write(5)
		s.wait(time.Second)
		a, b := s.replica(s.a), s.replica(s.b)
		a.trim(2)
		s.until("the follower has trimmed", func() bool { return b.log.start == 2 })
		s.wait(4 * time.Millisecond) // its next fetch is parked by now, for the other partition
		s.cut[[2]int32{s.b.id, s.a.id}] = true
		s.until("the follower sends its log start offset", func() bool { return b.reportedStart == 2 })
		s.trimLeader(a.log.end)
		acked := false
		a.produce(1, true, func(e entry, ok bool) {
			acked = ok
			if ok {
				s.oracles[a.at].ack(s.a.p, e)
			}
		})
		s.until("the follower has the next record", func() bool { return b.log.flushed == a.log.end && a.log.end > a.log.start })
		s.wait(10 * time.Millisecond)
		s.reconnect()
		s.until("the record is acknowledged", func() bool { return acked })
		s.wait(100 * time.Millisecond)
	}},
	{"a replica is reassigned away and back before its leader applies the metadata", 1, 0, func(s *scenario) {
		s.write(5)
		s.reassign(s.a, s.b, s.d)
		s.until("the reassignment is complete", func() bool { return !slices.Contains(s.at().Brokers, s.c.id) })
		s.until("the replica on c is deleted", func() bool { return s.replica(s.c) == nil })
		s.a.p.reconciling = true // a does not apply metadata
		s.reassign(s.a, s.b, s.c)
		s.until("c has a replica again", func() bool { return s.replica(s.c) != nil })
		s.a.p.reconciling = false
		s.a.p.reconcile()
		s.write(2)
	}},
	{"KAFKA-2143: a follower is ahead of its leader, whose log grows before the next fetch", 1, 0, func(s *scenario) {
		s.write(3)
		s.disconnect(s.a, s.nodes...)
		for range 5 {
			s.writeLocal(s.a)
		}
		s.stop(s.a)
		s.reconnect()
		s.awaitLeader(s.b)
		s.start(s.a)
		s.write(20)
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"KAFKA-7414: one partition is out of range, and the others keep replicating", 1, 2, func(s *scenario) {
		s.outrun()
		s.until("the other partition has a full ISR", func() bool { return len(s.newest.ByID.Get(s.topic).Replicas.At(1).ISR) == 3 })
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"redpanda 25018: follower and leader share a log start offset inside an epoch", 1, 0, func(s *scenario) {
		s.write(5)
		s.trimLeader(2)
		s.until("the followers have trimmed", func() bool { return s.replica(s.b).log.start == 2 && s.replica(s.c).log.start == 2 })
		s.stop(s.a)
		s.awaitLeader(s.b)
		s.write(1)
		s.awaitISR(s.b, s.c)
	}},
	{"redpanda 1762: a leader's flush completes after the log was truncated", 1, 0, func(s *scenario) {
		s.write(2)
		s.disconnect(s.a, s.nodes...)
		s.a.slow = 10 * time.Second
		s.replica(s.a).produce(1, false, func(entry, bool) {})
		s.until("the flush has begun", func() bool { return s.replica(s.a).flushing })
		s.a.slow = 0
		s.awaitLeader(s.b)
		s.write(1)
		s.reconnect()
		s.awaitISR(s.a, s.b, s.c)
		s.write(3)
	}},
	{"KAFKA-19996: a stalled high watermark does not let a lagging follower flap in the ISR", 2, 0, func(s *scenario) {
		s.stop(s.b, s.c)
		s.awaitISR(s.a)
		fill := func(batches int) {
			for range batches {
				s.replica(s.a).produce(1, false, func(entry, bool) {})
				s.wait(400 * time.Microsecond)
			}
		}
		fill(2000)
		s.b.slow = 50 * time.Millisecond
		s.start(s.b)
		s.awaitUnfenced(s.b)
		before := s.at().PartitionEpoch
		fill(8000) // faster than b replicates
		s.b.slow = 0
		s.start(s.c)
		s.awaitISR(s.a, s.b, s.c)
		if n := s.at().PartitionEpoch - before; n > 10 {
			s.failf("the ISR changed %d times", n)
		}
	}},
	{"BookKeeper 2614: the old leader appends while the new one takes over", 1, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.isolateWith(s.a, s.b) // a learns of no new epoch
		t := s.oracles[s.replica(s.a).at]
		add := func() bool {
			s.replica(s.a).produce(1, true, func(e entry, ok bool) {
				if ok {
					t.ack(s.a.p, e)
				}
			})
			return s.replica(s.b).role.Leads()
		}
		s.until("b is the leader", add)
		for range 50 {
			add()
			s.wait(time.Millisecond)
		}
		s.write(1)
		s.reconnect()
		s.start(s.c)
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"KAFKA-20554: a leader resumes appends after its leadership transfer times out", 1, 0, func(s *scenario) {
		s.write(2)
		term, epoch, ready := decisions.LeadershipOf(s.replica(s.a).at, s.at()), s.newest.Registered[s.a.id].Epoch, false
		s.a.p.prepareTransfer(term, func(err error) { ready = err == nil })
		s.until("the followers have caught up", func() bool { return ready })
		s.wait(2 * time.Second)
		s.b.p.paused, s.c.p.paused = s.now+500*time.Millisecond, s.now+500*time.Millisecond
		s.writeLocal(s.a)
		s.command(func(i *meta.Image) ([]meta.Change, error) {
			return s.policy().Resign(i, s.a.id, epoch, []decisions.Leadership{term})
		})
	}},
	{"NATS 7567: one broker loses power while the others pause in turn", 2, 0, func(s *scenario) {
		s.write(2)
		s.a.p.paused = s.now + 6*time.Second
		s.awaitLeader(s.b)
		s.write(2)
		s.c.p.paused = s.now + 5*time.Second
		s.stop(s.b)
		s.start(s.b)
		s.write(2)
	}},
	{"NATS 7545: one broker is partitioned and reassigned while the others crash in turn", 1, 0, func(s *scenario) {
		s.write(2)
		s.disconnect(s.b, s.nodes...)
		s.awaitISR(s.a, s.c)
		s.write(2)
		s.reassign(s.a, s.c, s.d)
		s.stop(s.c)
		s.until("c has left the ISR", func() bool { return !slices.Contains(s.at().ISR, s.c.id) })
		s.write(1)
		s.stop(s.a)
		s.reconnect()
		s.wait(3 * time.Second)
		s.start(s.a, s.c)
		s.write(1)
	}},
}
