package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

// loss is a way in which another system has lost, doubled or changed records, or stood still.
type loss struct {
	name       string
	minISR     int
	partitions int // 0: one
	events     func(s *story)
}

// story is a world in which things go wrong in a certain order. Its partitions, mostly one, are on a, b and c, of which a is preferred. There are five
// brokers, of which three vote: c is one of them, so any two of the three may go.
type story struct {
	*world
	t       *testing.T
	a, b, c *node
	d       *node // votes, and may get a replica
}

func newStory(t *testing.T, x loss) *story {
	cryptotest.SetGlobalRandom(t, 1)
	w := newWorld(rand.New(rand.NewPCG(1, 1)), limits{
		brokers: 5, partitions: max(x.partitions, 1), minISR: x.minISR, lag: time.Second, session: time.Second, late: 1 << 40,
	})
	w.loud, w.careful = true, true
	s := &story{world: w, t: t}
	s.a, s.b, s.c, s.d = w.nodes[3], w.nodes[4], w.nodes[2], w.nodes[1]
	return s
}

// at is where the partition is, by the newest metadata.
func (s *story) at() meta.Replicas { return s.newest.ByID.Get(s.topic).Replicas[0] }

func (s *story) replica(n *node) *replica {
	if n.p == nil {
		return nil
	}
	return n.p.replicas[control.Partition{Topic: s.topic, Index: 0}]
}

// write has so many batches acknowledged by all in sync.
func (s *story) write(batches int) {
	s.t.Helper()
	for range batches {
		asked, acked := false, false
		s.until("a batch is acknowledged", func() bool {
			if !asked && !acked {
				asked = s.produce(0, true, func(ok bool) { asked, acked = false, ok }) != nil
			}
			return acked
		})
	}
}

// writeHere has a broker that thinks it leads take a batch, and flush it.
func (s *story) writeHere(n *node) {
	s.t.Helper()
	done := false
	r := s.replica(n)
	r.produce(1, false, func(e entry, ok bool) {
		if done = true; ok {
			s.truth[r.at].ackAlone(n.p, e)
		}
	})
	s.until("a batch is on one disk", func() bool { return done })
}

func (s *story) until(what string, f func() bool) {
	s.t.Helper()
	if !f() && !s.run(30*time.Second, f) {
		s.broken("never: %s; %+v", what, s.at())
	}
}

func (s *story) wait(d time.Duration) { s.sleep(d) }

// led waits until a broker leads, and knows it.
func (s *story) led(n *node) {
	s.t.Helper()
	s.until("another one leads", func() bool { r := s.replica(n); return r != nil && r.role.Leads() && s.at().Leader == n.id })
}

// inSync waits until these, and no others, are in sync.
func (s *story) inSync(nodes ...*node) {
	s.t.Helper()
	s.until("they are in sync", func() bool {
		isr := s.at().ISR
		return len(isr) == len(nodes) && !slices.ContainsFunc(nodes, func(n *node) bool { return !slices.Contains(isr, n.id) })
	})
}

func (s *story) stop(nodes ...*node) {
	for _, n := range nodes {
		n.p.stop("told so")
	}
}

func (s *story) begin(nodes ...*node) {
	for _, n := range nodes {
		n.start()
	}
}

// back waits until a broker is registered in its new life, and may lead.
func (s *story) back(n *node) {
	s.t.Helper()
	s.until("it is back", func() bool { b := n.p.of(s.newest); return b != nil && !b.Fenced })
}

// apart cuts all links between a broker and others, both ways; together mends them.
func (s *story) apart(n *node, others ...*node) {
	for _, o := range others {
		s.cut[[2]int32{n.id, o.id}], s.cut[[2]int32{o.id, n.id}] = true, true
	}
}

// letGo has the leader, a, delete what is old.
func (s *story) letGo(below batch.Offset) {
	r := s.replica(s.a)
	r.log.trim(below)
	s.truth[r.at].start = r.log.start
}

// outrun has c come back when the leader, a, has let go of records that c never got.
func (s *story) outrun() {
	s.write(3)
	s.stop(s.c)
	s.inSync(s.a, s.b)
	s.write(10)
	s.letGo(s.replica(s.a).core.HighWatermark() - 1)
	s.begin(s.c)
}

// only leaves a broker one other one.
func (s *story) only(n, other *node) {
	for _, o := range s.nodes {
		if o != n && o != other {
			s.apart(n, o)
		}
	}
}

func (s *story) together() { clear(s.cut) }

// command has the controller decide something.
func (s *story) command(f func(i *meta.Image) ([]meta.Change, error)) { s.controller().command(f) }

// arrives has the controller hear only now who should be in sync, as a leader saw it once.
func (s *story) arrives(from *node, p control.Proposal) {
	epoch := s.newest.Registered[from.id].Epoch
	s.command(func(i *meta.Image) ([]meta.Change, error) {
		changes, _, err := s.rules().Alter(i, from.id, epoch, []control.Proposal{p})
		return changes, err
	})
	s.wait(100 * time.Millisecond)
}

// move has somebody move the partition.
func (s *story) move(to ...*node) {
	var ids []int32
	for _, n := range to {
		ids = append(ids, n.id)
	}
	s.command(func(i *meta.Image) ([]meta.Change, error) { return s.rules().Reassign(i, i.ByID.Get(s.topic), 0, ids) })
}
