package sim

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// controllerLosses are bugs in the controller, the quorum and broker liveness.
var controllerLosses = []loss{
	{"KAFKA-14154: the leader knows a newer epoch than the new controller", 1, 0, func(s *scenario) {
		s.write(1)
		old := s.controller()
		s.stop(old.n)
		s.write(2)
		s.start(old.n)
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"KAFKA-18138: a leader and the controller crash together", 1, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.a, s.controller().n)
		s.write(1)
	}},
	{"KAFKA-15489: the controller is partitioned from the quorum", 1, 0, func(s *scenario) {
		p := s.controller()
		s.disconnect(p.n, s.nodes...)
		s.until("a new controller is elected", func() bool {
			return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.p != p && n.p.core.State().Leads })
		})
		if !s.run(s.limits.session/2, func() bool { return s.newest.Registered[p.n.id].Fenced }) {
			s.failf("the new controller gives the old one a fresh session")
		}
		s.until("the old controller steps down", func() bool { return !p.core.State().Leads })
		s.write(1)
		s.reconnect()
	}},
	{"KAFKA-13955: a broker starts while the metadata log keeps growing", 1, 0, func(s *scenario) {
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.start(s.c)
		for range 200 {
			p := s.controller()
			p.command(func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{meta.ChangeBroker(s.a.id, false, false)}, nil
			})
			s.wait(10 * time.Millisecond)
		}
		s.awaitISR(s.a, s.b, s.c)
	}},
	{"a voter restarts and is asked to vote again in the same term", 1, 0, func(s *scenario) {
		voters := s.nodes[:3]
		old := s.controller()
		x, y := s.nodes[0], s.nodes[1]
		switch old.n {
		case x:
			x = s.nodes[2]
		case y:
			y = s.nodes[2]
		}
		s.disconnect(old.n, s.nodes...)
		s.until("a new quorum leader is elected",
			func() bool { return x.p.core.State().Leader == x.p.self || y.p.core.State().Leader == y.p.self })
		if y.p.core.State().Leader == y.p.self {
			x, y = y, x
		}
		s.disconnect(x, s.nodes...) // only its voter knows the new leader
		s.until("the old quorum leader steps down", func() bool { return old.core.State().Leader != old.self })
		s.stop(y)
		s.start(y)
		delete(s.cut, [2]int32{old.n.id, y.id})
		delete(s.cut, [2]int32{y.id, old.n.id})
		s.until("the other two voters elect a leader", func() bool {
			return slices.ContainsFunc(voters, func(n *node) bool { return n != x && n.p.core.State().Leads })
		})
		s.reconnect()
		s.write(1)
	}},
	{"KAFKA-15019, KAFKA-13173: a controller backlog does not expire broker sessions", 1, 0, func(s *scenario) {
		p, left := s.controller(), 400
		p.sessions.Session = 300 * time.Millisecond
		for range left {
			p.decide(decision{func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{meta.ChangeBroker(s.a.id, false, false)}, nil
			}, func(error) { left-- }})
		}
		began := s.now
		s.until("the backlog is processed", func() bool { return left == 0 })
		if s.now-began < 2*p.sessions.Session {
			s.failf("the backlog took %v, too short for a session to expire", s.now-began)
		}
		s.run(time.Second, func() bool {
			for id, b := range s.newest.Registered {
				if b.Fenced {
					s.failf("broker %d is fenced", id)
				}
			}
			return false
		})
	}},
	{"a flapping broker stays fenced until it has been responsive for a while", 1, 0, func(s *scenario) {
		s.write(1)
		for range 2 {
			s.awaitUnfenced(s.b)
			s.b.p.paused = s.now + 2*s.limits.session
			s.wait(2 * s.limits.session)
		}
		s.wait(s.limits.session)
		if !s.newest.Registered[s.b.id].Fenced {
			s.failf("V42: the broker is unfenced right after its second expired session")
		}
	}},
	{"KAFKA-14616: a topic is re-created while a broker with the old one is down", 1, 0, func(s *scenario) {
		s.write(5)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		old := s.topic
		s.topic = meta.NewUUID()
		s.command(func(i *meta.Image) ([]meta.Change, error) {
			again := meta.NewTopic(s.topic, "t", nil, decisions.Assigned(i, 0, []int32{s.c.id, s.a.id, s.b.id}))
			return append([]meta.Change{meta.RemoveTopic(old)}, again...), nil
		})
		s.until("the new topic has a replica", func() bool { return s.newest.ByID.Get(s.topic) != nil && s.replica(s.a) != nil })
		s.write(2)
		s.start(s.c)
		s.awaitISR(s.a, s.b, s.c)
		s.awaitLeader(s.c)
		s.write(1)
	}},
}
