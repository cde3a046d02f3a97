package sim

import (
	"context"
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/recovery/repair"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/engine/batch"
)

// node is a machine: the state that survives a restart of the broker.
type node struct {
	w          *world
	id         int32
	rack       string
	skew       time.Duration // by how much its wall clock is ahead
	clockFile  []byte
	journal    *journal
	logs       map[string]*log
	disk       meta.UUID     // the data directory's ID; zero if the disk is empty
	p          *process      // nil if the broker is down
	slow       time.Duration // maximum flush latency
	diskPaused time.Duration // no write that begins before this time ends before it
	diskFailed bool          // every flush fails
	full       bool          // the disk is full
	copies     []*oldCopy    // the logs that it has set aside
	keepDown   bool          // the broker must not start now
}

// diskRegistered reports whether the broker has the disk that it registered. With another disk, it loses its ISR and
// ELR memberships before it can act.
func (n *node) diskRegistered(i *meta.Image) bool {
	b := i.Registered[n.id]
	return b != nil && meta.SameDisk(b.Directory, n.disk)
}

// journal is a node's metadata log. Each write is flushed before it returns.
type journal struct {
	batches []batch.Batch
	end     batch.Offset
	fail    int // cut the power at the next write: 1 before it is durable, 2 after
	p       *process
}

var errPower = errors.New("power cut")

func (j *journal) Write(_ context.Context, b batch.Batch) error {
	if j.fail == 1 || j.p.doomed {
		j.p.doomed = true
		return errPower
	}
	b.Stamp(j.end, 0)
	j.end = b.NextOffset()
	j.batches = append(j.batches, b)
	if j.fail == 2 {
		j.p.doomed = true
		return errPower
	}
	return nil
}

func (j *journal) HighWatermark() batch.Offset { return j.end }

func (j *journal) Trim(to batch.Offset) error {
	j.batches = slices.DeleteFunc(slices.Clone(j.batches), func(b batch.Batch) bool { return b.NextOffset() <= to })
	return nil
}

func (j *journal) Replay(f func(batch.Batch) error) error {
	for _, b := range j.batches {
		if err := f(b); err != nil {
			return err
		}
	}
	return nil
}

// process is one incarnation of a broker: its Raft member, metadata, replicas and controller.
type process struct {
	n       *node
	w       *world
	stopped bool
	doomed  bool          // it crashes after this step
	paused  time.Duration // it runs no event before this time

	core        *quorum.Core
	store       *meta.Store
	self        quorum.Member
	incarnation meta.UUID
	seen        *meta.Image // the newest image that work has seen
	raftConns   map[int32]*conn

	lastContact  time.Duration // when the last Raft message arrived
	reporting    bool
	shuttingDown bool
	stalled      bool // its disk is stalled

	clockShell
	controllerShell
	reconciler
	healthShell
	verifier         *verify.Core
	stepping         map[*verify.Run]bool // the runs that await digests
	repair           *repair.Core
	fetching         *replication.Shared
	replicas         map[decisions.Partition]*replica
	fetchers         map[route]*fetcher
	proposals        map[decisions.Partition]proposal
	proposing        bool // an ISR change request is in flight
	coordinator      *txnCoordinator
	groupCoordinator *groupCoordinator
}

type decision struct {
	f    func(*meta.Image) ([]meta.Change, error)
	done func(error)
}

// metadataWrite is a call of meta.Store that waits for its turn.
type metadataWrite struct {
	call func() error
	done func(error)
}

// tick is a tenth of the Raft election timeout.
const tick = 100 * time.Millisecond

func (n *node) start() {
	w := n.w
	p := &process{
		n: n, w: w, incarnation: meta.NewUUID(), raftConns: map[int32]*conn{},
		replicas: map[decisions.Partition]*replica{}, fetchers: map[route]*fetcher{},
		proposals: map[decisions.Partition]proposal{}, lastContact: w.now,
		controllerShell: newControllerShell(w, n.id),
	}
	p.topics, p.offline, p.fetching = map[meta.UUID]*meta.Topic{}, map[decisions.Partition]error{}, p.fetchSettings()
	p.verdicts, p.repair = reconcile.Verdicts{}, repair.NewCore(n.id, false)
	p.startClock()
	n.p, n.journal.p, n.journal.fail, n.diskFailed, n.diskPaused = p, p, 0, false, 0
	store, err := meta.OpenMember(context.Background(), n.journal,
		func(err error) { w.failf("V19: broker %d cannot apply metadata: %v", n.id, err) })
	if err != nil {
		w.failf("V19: broker %d cannot open its metadata: %v", n.id, err)
	}
	p.store, p.self, n.disk = store, transport.MemberOf(store.Member().Directory()), store.Member().Directory()
	p.checkMemberDisk()
	if w.newest == nil && n.id == 1 && len(store.Member().QuorumState()) == 0 {
		if err := store.Member().Bootstrap(context.Background(), n.id, quorum.Bootstrap(p.self)); err != nil {
			w.failf("bootstrap: %v", err)
		}
	}
	p.core, err = quorum.NewCore(quorum.Options{Self: p.self, Machine: store.Member().Machine(),
		Stored: store.Member().QuorumState(), Send: p.sendRaft, Generation: p.generation()})
	if err != nil {
		w.failf("broker %d cannot open its quorum: %v", n.id, err)
	}
	store.SetQuorum(p)
	w.tracef("broker %d starts as %x", n.id, p.self)
	p.work()
	p.every(tick, func() { p.core.Tick(); p.work() })
	p.schedule.Standby(p.monotonic())
	p.every(w.limits.session/10, func() { p.runController(); p.runElections(); p.runAutopilot() })
	p.every(time.Second, p.reconcile)
	p.every(200*time.Millisecond, p.stayUnfenced)
	if w.txns != nil {
		p.every(10*time.Millisecond, p.runCoordinators)
	}
	p.every(500*time.Millisecond, p.reportHealth)
	p.startVerifier()
	if w.limits.has(&corruption) {
		p.every(200*time.Millisecond, p.runRepair)
		p.every(time.Second, p.scrub)
	}
	if w.limits.has(&compaction) {
		p.every(150*time.Millisecond, p.compact)
	}
	if w.limits.has(&wrongClocks) {
		p.every(time.Second, p.compareClocks)
	}
	if w.limits.has(&demotions) {
		p.every(w.limits.session/3, p.reportFlushes)
	}
	p.register()
}

// generation returns the newest quorum generation among the reachable peers, as lifecycle.Lifecycle.ChooseGeneration does.
func (p *process) generation() (newest uint64) {
	for _, o := range p.w.nodes {
		if o.p != nil && o.p != p && p.w.connected(p.n, o) {
			newest = max(newest, o.p.core.State().Generation)
		}
	}
	return newest
}

// monotonic reads the clock by which a process measures intervals.
func (p *process) monotonic() time.Time { return p.w.time() }

// every runs f periodically.
func (p *process) every(d time.Duration, f func()) {
	var next func()
	next = func() { f(); p.w.after(d, p, next) }
	p.w.after(d, p, next)
}

// stop crashes the process. Unflushed batches may or may not survive.
func (p *process) stop(reason string) {
	if p.stopped {
		return
	}
	w, n := p.w, p.n
	w.tracef("broker %d stops: %s", n.id, reason)
	p.stopped, n.p = true, nil
	p.close()
	torn := false // a write was in progress
	p.powerOff(func() {
		for _, name := range slices.Sorted(maps.Keys(n.logs)) {
			torn = torn || n.logs[name].flushed < n.logs[name].end
			n.logs[name].crash(w.rng.IntN(4))
		}
	})
	for at := range p.replicas {
		w.cover(heldLost, w.oracles[at].lostHeld(n.id))
	}
	if torn && !w.noKills && w.chance(2) {
		for _, l := range n.logs {
			l.suspect = true
		}
	}
	for _, o := range w.nodes {
		if o.p != nil {
			o.p.disconnect(p)
		}
		if q := o.p; q != nil && !w.cut[[2]int32{n.id, o.id}] { // the peer's connections break, and a new dial is refused
			w.after(w.between(time.Millisecond, 200*time.Millisecond), q, func() {
				if n.p == nil {
					q.core.ReportExited(p.self)
					q.sessions.ReportExited(n.id)
					if b := q.store.Image().Registered[n.id]; b != nil {
						q.exited[n.id] = b.Epoch
					}
					q.work()
				}
			})
		}
	}
}

// work drives the Raft core and reacts to new metadata.
func (p *process) work() {
	if p.core.Work() != nil {
		return // the disk has failed
	}
	if s := p.core.State(); s.Leader == p.self {
		if old := p.w.terms[s.Term]; old != 0 && old != p.self {
			p.w.failf("V19: broker %d leads the quorum in term %d, but so did %x", p.n.id, s.Term, old)
		}
		p.w.terms[s.Term] = p.self
	}
	if i := p.store.Image(); i != p.seen {
		p.seen = i
		p.w.applied(p, i)
		p.reconcile()
	}
}

func (p *process) sendRaft(to quorum.Member, message []byte) {
	w := p.w
	for _, o := range w.nodes {
		if q := o.p; q != nil && q.self == to {
			c := p.raftConns[o.id]
			if c == nil || c.to != q || c.broken {
				c = w.dial(p, q)
				p.raftConns[o.id] = c
			}
			if len(c.queue)-c.done > 1000 {
				return
			}
			c.send(func() {
				s := q.core.State()
				q.sessions.Contact(p.n.id, s.Leader == p.self, s.Leads && quorum.IsResponse(message), q.monotonic())
				delete(q.exited, p.n.id)
				q.lastContact = w.now
				q.core.Step(message)
				q.work()
			})
		}
	}
}

// Leads implements meta.Quorum.
func (p *process) Leads() (uint64, bool) {
	s := p.core.State()
	return s.Term, s.Leads
}

// Propose implements meta.Quorum. It does not block; decide waits for the result.
func (p *process) Propose(_ context.Context, term uint64, data []byte) (uint64, error) {
	done := p.decisions[0].done
	p.deciding = done
	p.core.Propose(term, data, func(_ uint64, err error) {
		p.w.after(0, p, func() {
			p.deciding, p.decisions = nil, p.decisions[1:]
			done(err)
			p.writeMetadata()
		})
	})
	return 0, nil
}

// decide queues a decision.
func (p *process) decide(d decision) {
	p.enqueue(func() error {
		return p.store.Decide(context.Background(), func(i *meta.Image) ([]meta.Change, error) {
			p.w.reported = p.reports.At(i, p.monotonic())
			defer func() { p.w.reported = decisions.Conditions{} }()
			return d.f(i)
		})
	}, d.done)
}

// enqueue queues a call that may write metadata.
func (p *process) enqueue(call func() error, done func(error)) {
	p.decisions = append(p.decisions, metadataWrite{call, done})
	p.writeMetadata()
}

// writeMetadata runs the queued calls one at a time, as meta.Store serializes them.
func (p *process) writeMetadata() {
	for p.deciding == nil && len(p.decisions) > 0 {
		err := p.decisions[0].call()
		if p.deciding != nil {
			p.work()
			return
		}
		done := p.decisions[0].done
		p.decisions = p.decisions[1:]
		done(err)
	}
}

// command queues a decision that the controller itself starts.
func (p *process) command(f func(*meta.Image) ([]meta.Change, error)) {
	p.commands++
	p.decide(decision{f, func(error) { p.commands-- }})
}

var (
	errNotController = errors.New("not the controller")
	errTimeout       = errors.New("request timed out")
)

// submit asks the active controller for a decision, and retries until the timeout. After a timeout the outcome is
// unknown.
func (p *process) submit(timeout time.Duration, f func(*meta.Image) ([]meta.Change, error), done func(error)) {
	p.call(timeout, func(to *process, respond func(error)) { to.decide(decision{f, respond}) }, done)
}

// call is submit for a request that the controller handles with more than a decision.
func (p *process) call(timeout time.Duration, handle func(to *process, respond func(error)), done func(error)) {
	w, over := p.w, false
	end := func(err error) {
		if !over {
			over = true
			done(err)
		}
	}
	w.after(timeout, p, func() { end(errTimeout) })
	var try func()
	again := func() { w.after(50*time.Millisecond, p, try) }
	try = func() {
		if over {
			return
		}
		to := p.controller()
		if to == nil {
			again()
			return
		}
		w.call(p, to, func(respond func(error)) {
			if !to.store.IsController() {
				respond(errNotController)
				return
			}
			handle(to, respond)
		}, func(err error) {
			if errors.Is(err, errNotController) || errors.Is(err, meta.ErrNotController) ||
				errors.Is(err, quorum.ErrNotLeader) || errors.Is(err, quorum.ErrUnknown) {
				again()
				return
			}
			end(err)
		})
	}
	try()
}

// cutOff reports whether this process has received no Raft message for a session, so its metadata may be stale.
func (p *process) cutOff() bool {
	return !p.core.State().Leads && p.w.now-p.lastContact > p.w.limits.session
}

// controller returns the process that this one considers the active controller, or nil.
func (p *process) controller() *process {
	leader := p.core.State().Leader
	if p.cutOff() {
		leader = 0
	}
	for _, o := range p.w.nodes {
		if o.p != nil && leader == 0 && o.p != p && p.w.connected(p.n, o) {
			leader = o.p.core.State().Leader // ask a peer for the leader
		}
	}
	for _, o := range p.w.nodes {
		if o.p != nil && o.p.self == leader {
			return o.p
		}
	}
	return nil
}

// call sends a request to another process. The request may be delayed, and the request or its response lost.
func (w *world) call(from, to *process, f func(respond func(error)), done func(error)) {
	if from == to {
		f(done)
		return
	}
	link, back := [2]int32{from.n.id, to.n.id}, [2]int32{to.n.id, from.n.id}
	var arrive func()
	arrive = func() {
		if w.cut[link] {
			if w.chance(2) {
				w.after(100*time.Millisecond, to, arrive)
			}
			return
		}
		f(func(err error) {
			if !w.cut[back] {
				w.after(w.between(0, 3*time.Millisecond), from, func() { done(err) })
			}
		})
	}
	late := w.between(0, 3*time.Millisecond) + w.stallTime(6*time.Second)
	w.after(late, to, arrive)
	w.after(late, from, func() { // the connection breaks if the peer has crashed
		if to.stopped {
			done(errNotController)
		}
	})
}

// registration returns the broker's registration record.
func (p *process) registration() meta.Broker {
	return meta.Broker{
		ID: p.n.id, Rack: p.n.rack, Directory: p.store.Member().Directory(), Incarnation: p.incarnation, PeerListener: "P",
		Endpoints: []meta.Endpoint{{Listener: "P", Host: "h", Port: 1}},
		Features:  meta.SupportedFeatures(),
	}
}

// register registers this incarnation with the controller, and retries until it succeeds.
func (p *process) register() {
	p.reporting = true
	b := p.registration()
	p.call(5*time.Second, func(to *process, respond func(error)) { to.handleRegister(b, respond) }, func(err error) {
		p.reporting = false
		switch {
		// the session of an earlier incarnation with another disk has not expired
		case errors.Is(err, decisions.ErrDuplicateBroker):
			p.reporting = true
			p.w.after(50*time.Millisecond, p, p.register)
		case errors.Is(err, errTimeout):
			p.register()
		case err != nil:
			p.w.failf("broker %d cannot register: %v", p.n.id, err)
		default:
			p.reconcile()
		}
	})
}

// registered returns this incarnation's registration in an image, or nil.
func (p *process) registered(i *meta.Image) *meta.Broker {
	if b := i.Registered[p.n.id]; b != nil && b.Incarnation == p.incarnation {
		return b
	}
	return nil
}

// stayUnfenced asks the controller to unfence this broker or to begin its controlled shutdown, as
// lifecycle.Lifecycle.stayUnfenced does.
func (p *process) stayUnfenced() {
	b := p.registered(p.store.Image())
	if p.reporting || b != nil && (!p.opened || p.stalled || !b.Fenced && !p.shuttingDown || b.ShuttingDown) && !p.cutOff() {
		return
	}
	if b == nil { // it was unregistered, or a delayed registration of an earlier incarnation replaced it
		p.register()
		return
	}
	p.reporting = true
	leave := p.shuttingDown
	p.call(5*time.Second, func(to *process, respond func(error)) {
		if !leave {
			to.handleReady(p.n.id, b.Epoch, respond)
			return
		}
		to.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			changes, _, err := p.w.policy().Leave(i, p.n.id, b.Epoch)
			return changes, err
		}, respond})
	}, func(err error) {
		// its own metadata does not show that yet, and may never
		p.reporting = false
		if errors.Is(err, decisions.ErrNotRegistered) {
			p.register()
		}
	})
}

// object tells the controller about a leader that lacks committed records, as lifecycle.Lifecycle.Object does.
func (p *process) object(o decisions.Objection) {
	p.w.tracef("broker %d objects to truncating partition %d at %d", p.n.id, o.Index, o.Diverges)
	if b := p.registered(p.store.Image()); b != nil {
		p.call(2*time.Second, func(to *process, respond func(error)) {
			to.handleObjections(p.n.id, b.Epoch, []decisions.Objection{o}, respond)
		}, func(error) {})
	}
}

// stall gives up all leaderships while this broker's disk is stalled, as lifecycle.Lifecycle.watchDisk does.
func (p *process) stall(limit time.Duration) {
	b := p.registered(p.store.Image())
	if p.stalled || b == nil || b.Fenced || p.w.noKills || p.w.faultsOff {
		return
	}
	p.stalled = true
	p.w.after(limit, p, func() { p.stalled = false })
	fenced := false
	p.submit(time.Second, func(i *meta.Image) ([]meta.Change, error) {
		changes, err := p.w.policy().Stall(i, p.n.id, b.Epoch)
		fenced = len(changes) > 0
		return changes, err
	}, func(err error) {
		if err != nil || !fenced || !p.stalled {
			return
		}
		p.w.tracef("broker %d gives up its leaderships: disk stalled", p.n.id)
		for _, at := range p.partitions() {
			if r := p.replicas[at]; r.role.Leads() {
				r.step(partition.Deposed{Epoch: r.role.Epoch}) // as in partition.Leader.Depose
			}
		}
	})
}

// policy returns the settings. Within a decision it also has the reports of the controller that makes it.
func (w *world) policy() decisions.Policy {
	return decisions.Policy{Autopilot: w.fleet.settings, Reported: w.reported,
		MinISR: func(*meta.Topic) int { return w.limits.minISR }, Unclean: func(*meta.Topic) bool { return w.unclean }}
}

// policy returns the settings, and what has been reported to this process.
func (p *process) policy() decisions.Policy {
	r := p.w.policy()
	r.Reported = p.reports.At(p.store.Image(), p.monotonic())
	return r
}

// checksum hashes a process's metadata image.
func checksum(p *process) uint64 {
	h := fnv.New64a()
	h.Write(p.store.Member().Machine().State())
	return h.Sum64()
}
