package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// loss is a bug by which another system lost, duplicated or changed records, or stalled.
type loss struct {
	name       string
	minISR     int
	partitions int // 0 means 1
	events     func(s *scenario)
}

// scenario is a world with scripted faults. Its partitions have replicas on a, b and c, and a is the preferred leader.
// Three of the five brokers are voters. Among the replicas only c is a voter, so the quorum survives the loss of any of
// them.
type scenario struct {
	*world
	t       *testing.T
	a, b, c *node
	d       *node // a voter without a replica
}

func newScenario(t *testing.T, x loss) *scenario {
	cryptotest.SetGlobalRandom(t, 1)
	w := newWorld(rand.New(rand.NewPCG(1, 1)), limits{
		brokers: 5, partitions: max(x.partitions, 1), minISR: x.minISR, lag: time.Second, session: time.Second, stallOneIn: 1 << 40,
		workloads: make([]workload, max(x.partitions, 1)),
	})
	w.tracing, w.noKills = true, true
	s := &scenario{world: w, t: t}
	s.a, s.b, s.c, s.d = w.nodes[3], w.nodes[4], w.nodes[2], w.nodes[1]
	return s
}

// at returns the state of partition 0 in the newest metadata.
func (s *scenario) at() meta.Replicas { return s.newest.ByID.Get(s.topic).Replicas.At(0) }

func (s *scenario) replica(n *node) *replica {
	if n.p == nil {
		return nil
	}
	return n.p.replicas[decisions.Partition{Topic: s.topic, Index: 0}]
}

// write produces batches with acks=all, and waits until each is acknowledged.
func (s *scenario) write(batches int) {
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

// writeLocal produces one batch with acks=1 to a broker that considers itself the leader, and waits for the response.
func (s *scenario) writeLocal(n *node) {
	s.t.Helper()
	done := false
	r := s.replica(n)
	r.produce(1, false, func(e entry, ok bool) {
		done = true
		if ok {
			s.oracles[r.at].ackLocal(n.p, e)
		}
	})
	s.until("the acks=1 write completes", func() bool { return done })
}

func (s *scenario) until(what string, f func() bool) {
	s.t.Helper()
	if !f() && !s.run(30*time.Second, f) {
		s.failf("scenario timed out waiting until %s; %+v", what, s.at())
	}
}

func (s *scenario) wait(d time.Duration) { s.sleep(d) }

// awaitLeader waits until a broker is the leader and knows it.
func (s *scenario) awaitLeader(n *node) {
	s.t.Helper()
	s.until("the expected broker leads", func() bool { r := s.replica(n); return r != nil && r.role.Leads() && s.at().Leader == n.id })
}

// awaitISR waits until the ISR is exactly these brokers.
func (s *scenario) awaitISR(nodes ...*node) {
	s.t.Helper()
	s.until("the ISR is as expected", func() bool {
		isr := s.at().ISR
		return len(isr) == len(nodes) && !slices.ContainsFunc(nodes, func(n *node) bool { return !slices.Contains(isr, n.id) })
	})
}

func (s *scenario) stop(nodes ...*node) {
	for _, n := range nodes {
		n.p.stop("scripted crash")
	}
}

func (s *scenario) start(nodes ...*node) {
	for _, n := range nodes {
		n.start()
	}
}

// awaitUnfenced waits until a broker's new incarnation is registered and unfenced.
func (s *scenario) awaitUnfenced(n *node) {
	s.t.Helper()
	s.until("the broker is unfenced", func() bool { b := n.p.registered(s.newest); return b != nil && !b.Fenced })
}

// disconnect cuts the links between a broker and others in both directions, until reconnect.
func (s *scenario) disconnect(n *node, others ...*node) {
	for _, o := range others {
		s.cut[[2]int32{n.id, o.id}], s.cut[[2]int32{o.id, n.id}] = true, true
	}
}

// trimLeader applies retention on the leader, a.
func (s *scenario) trimLeader(below batch.Offset) {
	r := s.replica(s.a)
	r.log.trim(below)
	s.oracles[r.at].start = r.log.start
}

// outrun restarts c after the leader, a, has trimmed records that c never fetched.
func (s *scenario) outrun() {
	s.write(3)
	s.stop(s.c)
	s.awaitISR(s.a, s.b)
	s.write(10)
	s.trimLeader(s.replica(s.a).core.HighWatermark() - 1)
	s.start(s.c)
}

// isolateWith disconnects a broker from all brokers but one.
func (s *scenario) isolateWith(n, other *node) {
	for _, o := range s.nodes {
		if o != n && o != other {
			s.disconnect(n, o)
		}
	}
}

func (s *scenario) reconnect() { clear(s.cut) }

// command queues a decision on the active controller.
func (s *scenario) command(f func(i *meta.Image) ([]meta.Change, error)) { s.controller().command(f) }

// deliverProposal delivers a delayed ISR change to the controller.
func (s *scenario) deliverProposal(from *node, p decisions.Proposal) {
	epoch := s.newest.Registered[from.id].Epoch
	s.command(func(i *meta.Image) ([]meta.Change, error) {
		changes, _, err := s.policy().Alter(i, from.id, epoch, []decisions.Proposal{p})
		return changes, err
	})
	s.wait(100 * time.Millisecond)
}

// reassign reassigns partition 0.
func (s *scenario) reassign(to ...*node) {
	var ids []int32
	for _, n := range to {
		ids = append(ids, n.id)
	}
	s.command(func(i *meta.Image) ([]meta.Change, error) { return s.policy().Reassign(i, i.ByID.Get(s.topic), 0, ids) })
}
