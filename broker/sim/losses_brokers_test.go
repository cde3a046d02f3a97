package sim

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
)

// lostBrokers are losses by who decides, and by who is taken to be there.
var lostBrokers = []loss{
	{"KAFKA-14154: the leader has heard of a newer epoch than a new controller", 1, 0, func(s *story) {
		s.write(1)
		old := s.controller()
		s.stop(old.n)
		s.write(2)
		s.begin(old.n)
		s.inSync(s.a, s.b, s.c)
	}},
	{"KAFKA-18138: a leader and the controller go together", 1, 0, func(s *story) {
		s.write(2)
		s.stop(s.a, s.controller().n)
		s.write(1)
	}},
	{"KAFKA-15489: the controller is cut off, and others decide", 1, 0, func(s *story) {
		p := s.controller()
		s.apart(p.n, s.nodes...)
		s.until("another one controls", func() bool {
			return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.p != p && n.p.core.State().Leads })
		})
		if !s.run(s.limits.session/2, func() bool { return s.newest.Registered[p.n.id].Fenced }) {
			s.broken("the new controller waits for the old one anew")
		}
		s.until("the old one knows", func() bool { return !p.core.State().Leads })
		s.write(1)
		s.together()
	}},
	{"KAFKA-13955: a broker starts while the metadata keeps growing", 1, 0, func(s *story) {
		s.stop(s.c)
		s.inSync(s.a, s.b)
		s.begin(s.c)
		for range 200 {
			p := s.controller()
			p.command(func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{meta.ChangeBroker(s.a.id, false, false)}, nil
			})
			s.wait(10 * time.Millisecond)
		}
		s.inSync(s.a, s.b, s.c)
	}},
	{"a voter restarts, and is asked for its vote again", 1, 0, func(s *story) {
		voters := s.nodes[:3]
		old := s.controller()
		x, y := s.nodes[0], s.nodes[1]
		switch old.n {
		case x:
			x = s.nodes[2]
		case y:
			y = s.nodes[2]
		}
		s.apart(old.n, s.nodes...)
		s.until("another one is elected", func() bool { return x.p.core.State().Leader == x.p.self || y.p.core.State().Leader == y.p.self })
		if y.p.core.State().Leader == y.p.self {
			x, y = y, x
		}
		s.apart(x, s.nodes...) // nobody has heard of it but who voted for it
		s.until("the old one gives up", func() bool { return old.core.State().Leader != old.self })
		s.stop(y)
		s.begin(y)
		delete(s.cut, [2]int32{old.n.id, y.id})
		delete(s.cut, [2]int32{y.id, old.n.id})
		s.until("these two elect one", func() bool {
			return slices.ContainsFunc(voters, func(n *node) bool { return n != x && n.p.core.State().Leads })
		})
		s.together()
		s.write(1)
	}},
	{"KAFKA-15019, KAFKA-13173: much is to be decided, and brokers are heard of all the same", 1, 0, func(s *story) {
		p, left := s.controller(), 400
		p.alive.Session = 300 * time.Millisecond
		for range left {
			p.decide(decision{func(*meta.Image) ([]meta.Change, error) {
				return []meta.Change{meta.ChangeBroker(s.a.id, false, false)}, nil
			}, func(error) { left-- }})
		}
		began := s.now
		s.until("all is decided", func() bool { return left == 0 })
		if s.now-began < 2*p.alive.Session {
			s.broken("it was decided in %v, in which nobody is missed", s.now-began)
		}
		s.run(time.Second, func() bool {
			for id, b := range s.newest.Registered {
				if b.Fenced {
					s.broken("broker %d is fenced", id)
				}
			}
			return false
		})
	}},
	{"KAFKA-14616: a topic is made again while a broker with the old one is away", 1, 0, func(s *story) {
		s.write(5)
		s.stop(s.c)
		s.inSync(s.a, s.b)
		old := s.topic
		s.topic = meta.NewUUID()
		s.command(func(i *meta.Image) ([]meta.Change, error) {
			again := meta.NewTopic(s.topic, "t", nil, control.Assigned(i, 0, []int32{s.c.id, s.a.id, s.b.id}))
			return append([]meta.Change{meta.RemoveTopic(old)}, again...), nil
		})
		s.until("it is there", func() bool { return s.newest.ByID.Get(s.topic) != nil && s.replica(s.a) != nil })
		s.write(2)
		s.begin(s.c)
		s.inSync(s.a, s.b, s.c)
		s.led(s.c)
		s.write(1)
	}},
}
