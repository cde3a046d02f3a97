package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/engine/batch"
)

// world is the simulated cluster: brokers, network and time.
type world struct {
	rng       *rand.Rand
	now       time.Duration // since startTime
	queue     events
	seq       int
	steps     int
	nodes     []*node
	cut       map[[2]int32]bool // directed links that deliver nothing
	faultsOff bool              // no more faults are injected
	forcing   bool              // the operator is forcing a new quorum, and decides which brokers run
	noKills   bool              // no process may be killed now

	limits   limits
	topic    meta.UUID
	newest   *meta.Image
	before   uint64                     // the index of the previous image
	sums     map[uint64]uint64          // image checksums, by index
	terms    map[uint64]quorum.Member   // the Raft leader of each term
	members  map[quorum.Member]*journal // the disk of each Raft member
	oracles  map[decisions.Partition]*oracle
	values   uint64         // batches produced; numbers their values
	payloads map[uint64]any // the content of transactional and coordinator batches, by value

	encoded  map[entry]batch.Batch
	covered  map[schedule]int
	obsolete map[uint64]bool  // the values of the batches that a compaction has removed or emptied somewhere
	lostBy   map[uint64]int32 // the leader that lost a batch which a follower had, by the batch's value

	reported  decisions.Conditions // of the controller that is making a decision now
	operating bool                 // the operator is at work
	unclean   bool                 // unclean.leader.election.enable

	leaving    *node        // the broker that the operator has cordoned, or nil
	fleet      *fleet       // nil without the autopilot
	txns       *txnWorkload // nil without transactions
	idempotent []*idempotentClient

	trace   []string // the trace, if tracing is set
	tracing bool
}

// limits are the parameters drawn for each seed.
type limits struct {
	features  []*feature
	workloads []workload // by partition

	brokers, partitions, minISR int
	lag, session                time.Duration
	faults                      int
	weights                     []int // the weight of each fault
	replicas                    int   // the initial replication factor
	stallOneIn                  int   // one in this many steps is delayed (stallTime)
	racks                       int   // 0: the brokers have none
	holding                     level // when commits may do without one flush
	eagerVoters                 bool  // a fenced voter soon loses its vote, so that faults often coincide with voter changes
}

func newWorld(rng *rand.Rand, l limits) *world {
	w := &world{
		rng: rng, limits: l, cut: map[[2]int32]bool{}, sums: map[uint64]uint64{}, terms: map[uint64]quorum.Member{},
		members: map[quorum.Member]*journal{}, encoded: map[entry]batch.Batch{},
		oracles: map[decisions.Partition]*oracle{}, payloads: map[uint64]any{}, covered: map[schedule]int{}, lostBy: map[uint64]int32{},
		obsolete: map[uint64]bool{},
	}
	for id := range int32(l.brokers) {
		w.nodes = append(w.nodes, &node{w: w, id: id + 1, journal: &journal{}, logs: map[string]*log{}})
		if l.racks > 0 {
			w.nodes[id].rack = w.drawRack()
		}
	}
	return w
}

// workloadOf returns what the clients write to a partition.
func (w *world) workloadOf(at decisions.Partition) workload {
	if w.txns != nil && at.Topic == w.txns.topic {
		return transacted
	}
	return w.limits.workloads[at.Index]
}

// startTime is the wall clock at the start of a simulation.
var startTime = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *world) time() time.Time { return startTime.Add(w.now) }

// event is a scheduled function. It runs in process p, or outside any process if p is nil.
type event struct {
	at  time.Duration
	seq int
	p   *process
	f   func()
}

// before orders events by time, and then by creation.
func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// events is a binary min-heap.
type events []event

func (q *events) push(e event) {
	all := append(*q, e)
	at := len(all) - 1
	for at > 0 && e.before(&all[(at-1)/2]) {
		all[at] = all[(at-1)/2]
		at = (at - 1) / 2
	}
	all[at], *q = e, all
}

// pop removes and returns the earliest event.
func (q *events) pop() event {
	all := *q
	first, last := all[0], all[len(all)-1]
	all[len(all)-1] = event{}
	all = all[:len(all)-1]
	*q = all
	for at := 0; len(all) > 0; {
		next := 2*at + 1
		if next+1 < len(all) && all[next+1].before(&all[next]) {
			next++
		}
		if next >= len(all) || last.before(&all[next]) {
			all[at] = last
			break
		}
		all[at] = all[next]
		at = next
	}
	return first
}

// after schedules f, which is dropped if p has stopped by then.
func (w *world) after(d time.Duration, p *process, f func()) {
	w.seq++
	w.queue.push(event{w.now + d, w.seq, p, f})
}

// maxSteps is far above what a seed needs.
const maxSteps = 20_000_000

// run runs events for at most span, and reports whether done returned true.
func (w *world) run(span time.Duration, done func() bool) bool {
	for until := w.now + span; len(w.queue) > 0 && w.queue[0].at <= until; {
		e := w.queue.pop()
		w.now = max(w.now, e.at)
		if p := e.p; p != nil {
			if p.stopped {
				continue
			}
			if p.paused > w.now { // deliver the event when the process resumes
				e.at = p.paused
				w.queue.push(e)
				continue
			}
		}
		e.f()
		w.steps++
		if w.steps > maxSteps {
			w.failf("livelock: more than %d steps", maxSteps)
		}
		if e.p != nil && e.p.doomed {
			e.p.stop("power cut")
			if w.faultsOff {
				w.restartAfter(e.p.n, 0)
			}
		}
		if done != nil && done() {
			return true
		}
	}
	return false
}

// tracef adds a line to the trace.
func (w *world) tracef(format string, args ...any) {
	if w.tracing {
		w.trace = append(w.trace, fmt.Sprintf("%9.4f ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

// violation is the panic value of a failed invariant.
type violation string

// asViolation converts the result of recover, which may be nil. It re-raises any other panic.
func asViolation(x any) violation {
	v, ok := x.(violation)
	if !ok && x != nil {
		panic(x)
	}
	return v
}

func (w *world) failf(format string, args ...any) {
	panic(violation(fmt.Sprintf(format, args...)))
}

// chance returns true with probability 1/n.
func (w *world) chance(n int) bool { return w.rng.IntN(n) == 0 }

// stallTime draws a scheduling or lock delay, which is usually 0.
func (w *world) stallTime(limit time.Duration) time.Duration {
	if w.faultsOff || !w.chance(w.limits.stallOneIn) {
		return 0
	}
	return w.between(0, limit)
}

// between draws a duration, biased towards short ones.
func (w *world) between(least, limit time.Duration) time.Duration {
	x := w.rng.Float64()
	return least + time.Duration(x*x*x*float64(limit-least))
}

// connected reports whether the link between two machines works in both directions.
func (w *world) connected(a, b *node) bool {
	return !w.cut[[2]int32{a.id, b.id}] && !w.cut[[2]int32{b.id, a.id}]
}

// conn is one direction of a connection.
type conn struct {
	w        *world
	from, to *process
	broken   bool
	queue    []func()
	done     int           // delivered messages of the queue
	last     time.Duration // when the last message arrives
	next     func()        // c.arrive, bound once
}

// dial opens one direction of a connection.
func (w *world) dial(from, to *process) *conn {
	c := &conn{w: w, from: from, to: to}
	c.next = c.arrive
	return c
}

// send runs f at the receiver, after all earlier messages.
func (c *conn) send(f func()) {
	if c.broken {
		return
	}
	c.queue = append(c.queue, f)
	c.last = max(c.last, c.w.now+c.w.between(50*time.Microsecond, 3*time.Millisecond))
	c.w.after(c.last-c.w.now, c.to, c.next)
}

func (c *conn) arrive() {
	if c.broken || c.done == len(c.queue) {
		return
	}
	if c.w.cut[[2]int32{c.from.n.id, c.to.n.id}] { // retransmit until the link heals
		c.w.after(20*time.Millisecond, c.to, c.next)
		return
	}
	f := c.queue[c.done]
	c.queue[c.done] = nil
	c.done++
	if c.done == len(c.queue) {
		c.queue, c.done = c.queue[:0], 0
	}
	f()
}

// close breaks the connection. The receiver still processes the messages that it has already read, possibly after
// messages of a newer connection.
func (c *conn) close() {
	if c.broken {
		return
	}
	c.broken = true
	if c.w.cut[[2]int32{c.from.n.id, c.to.n.id}] {
		return
	}
	read := c.queue[c.done:]
	read = read[:c.w.rng.IntN(len(read)+1)]
	late := c.w.between(0, 20*time.Millisecond)
	for _, f := range read {
		c.w.after(late, c.to, f)
	}
}
