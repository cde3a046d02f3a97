package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// world is brokers, what is between them, and time.
type world struct {
	rng     *rand.Rand
	now     time.Duration // since the beginning
	queue   events
	seq     int
	steps   int
	nodes   []*node
	cut     map[[2]int32]bool // nothing arrives from the first at the second
	calm    bool              // nothing goes wrong any more
	careful bool              // no process may end now

	limits  limits
	topic   meta.UUID
	newest  *meta.Image
	before  uint64                     // the index of the one before
	sums    map[uint64]uint64          // of each Image, by its index
	terms   map[uint64]quorum.Member   // who led the quorum in each
	members map[quorum.Member]*journal // the disk of each
	truth   map[control.Partition]*truth
	values  uint64         // records that were produced
	means   map[uint64]any // what they mean, by their value, where somebody cares

	played map[schedule]int
	lostBy map[uint64]int32 // the leader that lost a batch which a follower had, by the batch's value

	with  game
	deals *deals // nil: nobody has transactions

	log  []string // what happened, if it is wanted
	loud bool
}

// limits are drawn once for each seed.
type limits struct {
	brokers, partitions, minISR int
	lag, session                time.Duration
	faults                      int
	odds                        []int // of each fault
	replicas                    int   // of a partition, at first
	late                        int   // once in so many times somebody has to wait for long
}

func newWorld(rng *rand.Rand, l limits) *world {
	w := &world{
		rng: rng, limits: l, cut: map[[2]int32]bool{}, sums: map[uint64]uint64{}, terms: map[uint64]quorum.Member{}, members: map[quorum.Member]*journal{},
		truth: map[control.Partition]*truth{}, means: map[uint64]any{}, played: map[schedule]int{}, lostBy: map[uint64]int32{},
	}
	for id := range int32(l.brokers) {
		w.nodes = append(w.nodes, &node{w: w, id: id + 1, journal: &journal{}, logs: map[string]*log{}})
	}
	return w
}

// midnight is when a world begins.
var midnight = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *world) time() time.Time { return midnight.Add(w.now) }

// event is something that happens in a process, or, where that is nil, to the world.
type event struct {
	at  time.Duration
	seq int
	p   *process
	f   func()
}

// before says which of two events comes first.
func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// events are a heap: the first is at 0, and none comes before the one at half its place.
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

// pop takes the first.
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

// after has f run in a process, if that lives so long.
func (w *world) after(d time.Duration, p *process, f func()) {
	w.seq++
	w.queue.push(event{w.now + d, w.seq, p, f})
}

// run has time pass until done, or until it is over.
func (w *world) run(span time.Duration, done func() bool) bool {
	for until := w.now + span; len(w.queue) > 0 && w.queue[0].at <= until; {
		e := w.queue.pop()
		w.now = max(w.now, e.at)
		if p := e.p; p != nil {
			if p.over {
				continue
			}
			if p.paused > w.now { // it finds out when it goes on
				e.at = p.paused
				w.queue.push(e)
				continue
			}
		}
		e.f()
		w.steps++
		if e.p != nil && e.p.doomed {
			e.p.stop("its disk is gone")
			if w.calm {
				w.back(e.p.n, 0)
			}
		}
		if done != nil && done() {
			return true
		}
	}
	return false
}

// say notes what happens.
func (w *world) say(format string, args ...any) {
	if w.loud {
		w.log = append(w.log, fmt.Sprintf("%9.4f ", w.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

// violation is what a world ends with if something does not hold.
type violation string

// asViolation takes what a world has ended with; "": nothing. Any other panic goes on.
func asViolation(x any) violation {
	v, ok := x.(violation)
	if !ok && x != nil {
		panic(x)
	}
	return v
}

func (w *world) broken(format string, args ...any) {
	panic(violation(fmt.Sprintf(format, args...)))
}

// chance says yes once in n.
func (w *world) chance(n int) bool { return w.rng.IntN(n) == 0 }

// held says how long somebody has to wait for a processor, a lock, or his turn: mostly not at all.
func (w *world) held(most time.Duration) time.Duration {
	if w.calm || !w.chance(w.limits.late) {
		return 0
	}
	return w.between(0, most)
}

// between draws a time, short ones more often.
func (w *world) between(least, most time.Duration) time.Duration {
	x := w.rng.Float64()
	return least + time.Duration(x*x*x*float64(most-least))
}

// conn is one way of a connection.
type conn struct {
	w        *world
	from, to *process
	broken   bool
	queue    []func()
	done     int           // of the queue
	last     time.Duration // when the last one is to arrive
	next     func()        // arrive
}

// dial gives one way of a connection.
func (w *world) dial(from, to *process) *conn {
	c := &conn{w: w, from: from, to: to}
	c.next = c.arrive
	return c
}

// send has f happen at the other end, after all that was sent before.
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
	if c.w.cut[[2]int32{c.from.n.id, c.to.n.id}] { // it is sent again until it gets through
		c.w.after(20*time.Millisecond, c.to, c.next)
		return
	}
	f := c.queue[c.done]
	c.queue[c.done] = nil
	if c.done++; c.done == len(c.queue) {
		c.queue, c.done = c.queue[:0], 0
	}
	f()
}

// end breaks it. What the other process has read already it still works on, whatever comes by another connection meanwhile.
func (c *conn) end() {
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
