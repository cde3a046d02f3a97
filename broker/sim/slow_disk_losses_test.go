package sim

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// hold pauses a replica's disk, and commits more batches than a crash can leave of them.
func (s *scenario) hold(n *node) {
	s.write(2)
	s.wait(100 * time.Millisecond) // for the marks
	n.pauseDisk(time.Minute)
	s.write(12)
	if r := s.replica(n); r.log.flushed >= s.oracles[r.at].high || !fullISR(s.at()) {
		s.failf("scenario timed out: the commits have waited for broker %d; %+v", n.id, s.at())
	}
}

func (s *scenario) awaitOffline() {
	s.until("the partition is offline", func() bool { return s.at().Leader == meta.NoBroker })
}

// atLevel0 makes commits wait for every flush, so that a crashed replica may lead on its own word.
func (s *scenario) atLevel0() {
	s.setLevel(0)
	s.wait(time.Second)
}

// slowDiskLosses are ways to lose a record that was committed without one replica's flush.
var slowDiskLosses = []loss{
	{"the last of the ISR loses what it held, and returns first", 1, 0, func(s *scenario) {
		s.hold(s.a)
		s.stop(s.b, s.c)
		s.awaitISR(s.a)
		s.stop(s.a)
		s.start(s.a)
		s.until("it waits", func() bool { return s.covered[crashedWaits] > 0 })
		s.start(s.b)
		s.awaitLeader(s.b)
		s.write(1)
	}},
	{"a replica that has long been the last of the ISR leads at once after a crash", 1, 0, func(s *scenario) {
		s.hold(s.b)
		s.stop(s.b, s.c)
		s.awaitISR(s.a)
		s.write(2)
		s.wait(2 * time.Second)
		s.stop(s.a)
		s.start(s.a)
		s.awaitUnfenced(s.a)
		s.write(1)
	}},
	{"the leader of a new partition crashes before any follower has a record", 1, 0, func(s *scenario) {
		s.wait(time.Second) // for the leader's mark
		s.stop(s.b, s.c)
		s.writeLocal(s.a)
		s.a.pauseDisk(time.Minute)
		s.awaitISR(s.a)
		s.stop(s.a)
		s.awaitOffline()
		s.b.logs["t-0"].holding, s.c.logs["t-0"].holding = holding{}, holding{} // They had not written their marks yet.
		s.start(s.a)
		s.until("it waits", func() bool { return s.covered[crashedWaits] > 0 })
		s.start(s.b, s.c)
		s.write(1)
	}},
	{"a disk pauses while one of four replicas is outside the ISR", 2, 0, func(s *scenario) {
		s.reassign(s.a, s.b, s.c, s.d)
		s.awaitISR(s.a, s.b, s.c, s.d)
		s.stop(s.b)
		s.awaitISR(s.a, s.c, s.d)
		s.wait(time.Second)
		s.a.pauseDisk(time.Second)
		s.write(2)
	}},
	{"a running replica holds records, and a log on a new disk is longer than what it has flushed", 1, 0, func(s *scenario) {
		s.hold(s.a)
		s.stop(s.b, s.c)
		s.awaitISR(s.a)
		s.b.replaceDisk()
		s.start(s.b)
		s.until("the new disk is ahead", func() bool { r := s.replica(s.b); return r != nil && r.log.end > s.replica(s.a).log.flushed })
		s.disconnect(s.a, s.nodes...)
		s.awaitOffline()
		s.reconnect()
		s.disconnect(s.a, s.b)
		s.awaitLeader(s.a)
	}},
	{"one eligible replica loses what it held, the other is rolled back, and an ineligible one is running", 2, 0, func(s *scenario) {
		s.write(1)
		old := s.b.snapshot()
		s.hold(s.a)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.stop(s.a, s.b)
		s.b.rollBack(old)
		s.awaitOffline()
		s.start(s.c)
		s.awaitUnfenced(s.c)
		s.start(s.a, s.b)
		s.awaitLeader(s.c)
		s.write(1)
	}},
	{"a crash and a rolled-back disk hide records, with which the third broker returns", 2, 0, func(s *scenario) {
		s.write(1)
		old := s.b.snapshot()
		s.hold(s.a)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.stop(s.a, s.b)
		s.b.rollBack(old)
		s.start(s.a, s.b)
		s.until("the records are hidden", func() bool { return s.covered[recordHidden] > 0 })
		s.awaitISR(s.a, s.b)
		s.start(s.c)
		s.until("they are kept", func() bool { return s.covered[truncationKept]+s.covered[deposed] > 0 })
	}},
}
