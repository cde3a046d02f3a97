package sim

import (
	"cmp"
	"context"
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/engine/batch"
)

// node is a machine: what outlives its processes.
type node struct {
	legacy bool // it runs a release without pipelining, which sends only flushed records

	w            *world
	id           int32
	journal      *journal
	logs         map[string]*log
	disk         meta.UUID     // names its data directory; zero: it is empty
	p            *process      // nil: none runs
	slow         time.Duration // how long a flush may take
	dead         bool          // its disk takes nothing any more
	full         bool          // its disk has no room for records
	reportedFull bool          // as far as the controller knows
	away         bool          // it must not start now
}

// known says that the disk of a broker is the one that it has registered. With another one it is out before it can do anything.
func (n *node) known(i *meta.Image) bool {
	b := i.Registered[n.id]
	return b != nil && b.Directory == n.disk
}

// journal is the log of a node's metadata. Each write is flushed before it returns.
type journal struct {
	batches []batch.Batch
	end     batch.Offset
	fail    int // the power goes at the next write: 1 before it is on the disk, 2 after
	p       *process
}

var errPower = errors.New("the power is gone")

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

// process is a life of a broker: its part in the quorum, in the metadata, and as the controller.
type process struct {
	n      *node
	w      *world
	over   bool
	doomed bool          // it ends after this step
	paused time.Duration // it does nothing until then

	core  *quorum.Core
	store *meta.Store
	self  quorum.Member
	life  meta.UUID
	seen  *meta.Image // the newest that was looked at
	lines map[int32]*conn

	spoke   time.Duration // when another member of the quorum was heard of last
	opened  bool          // its partitions have their roles
	telling bool
	leaving bool
	hangs   bool // its disk does
	making  bool // its partitions are about to follow the metadata

	decisions []decision
	deciding  func(error) // what the decision that is under way ends with; nil: none is
	alive     control.Alive
	term      uint64
	reigning  int // decisions of the controller's own that are not carried out yet
	balanced  time.Duration
	handed    time.Duration // when it last had partitions change hands
	widened   *meta.Image   // the newest for which topics have got the replicas that they should have

	replicas map[control.Partition]*replica
	sources  map[int32]*source
	wanted   map[control.Partition]wanted
	asking   bool // for who is in sync
	office   *office
	keeper   *keeper
}

type decision struct {
	f    func(*meta.Image) ([]meta.Change, error)
	done func(error)
}

// tick is a tenth of the time for which the leader of the quorum may be silent.
const tick = 100 * time.Millisecond

func (n *node) start() {
	n.legacy = n.w.with == pipelining && n.w.chance(5)
	w := n.w
	p := &process{
		n: n, w: w, life: meta.NewUUID(), lines: map[int32]*conn{}, replicas: map[control.Partition]*replica{}, sources: map[int32]*source{},
		wanted: map[control.Partition]wanted{}, alive: control.Alive{Session: w.limits.session}, spoke: w.now,
	}
	n.p, n.journal.p, n.journal.fail, n.dead = p, p, 0, false
	store, err := meta.OpenMember(context.Background(), n.journal, func(err error) { w.broken("V19: broker %d cannot apply: %v", n.id, err) })
	if err != nil {
		w.broken("V19: broker %d cannot open its metadata: %v", n.id, err)
	}
	p.store, p.self, n.disk = store, peer.MemberOf(store.Member().Directory()), store.Member().Directory()
	p.votes()
	if w.newest == nil && n.id == 1 && len(store.Member().QuorumState()) == 0 {
		if err := store.Member().Bootstrap(context.Background(), n.id, quorum.Found(p.self)); err != nil {
			w.broken("found: %v", err)
		}
	}
	p.core, err = quorum.NewCore(quorum.Options{Self: p.self, Machine: store.Member().Machine(), Kept: store.Member().QuorumState(), Send: p.sendRaft, Era: p.era()})
	if err != nil {
		w.broken("broker %d cannot open its quorum: %v", n.id, err)
	}
	store.SetQuorum(p)
	w.say("broker %d starts as %x", n.id, p.self)
	p.work()
	p.every(tick, func() { p.core.Tick(); p.work() })
	p.every(w.limits.session/10, p.reign)
	p.every(time.Second, p.look)
	p.every(200*time.Millisecond, p.stay)
	if w.deals != nil {
		p.every(10*time.Millisecond, p.coordinate)
	}
	if w.with == damage {
		p.every(time.Second, p.mend)
	}
	p.register()
}

// era is the newest that others are known to be in, as cluster.checkOthers has it.
func (p *process) era() (newest uint64) {
	for _, o := range p.w.nodes {
		if o.p != nil && o.p != p && !p.w.cut[[2]int32{p.n.id, o.id}] && !p.w.cut[[2]int32{o.id, p.n.id}] {
			newest = max(newest, o.p.core.State().Era)
		}
	}
	return newest
}

// every has f run again and again.
func (p *process) every(d time.Duration, f func()) {
	var next func()
	next = func() { f(); p.w.after(d, p, next) }
	p.w.after(d, p, next)
}

// stop ends the process. What was not flushed may be there afterwards, or not.
func (p *process) stop(why string) {
	if p.over {
		return
	}
	w, n := p.w, p.n
	w.say("broker %d ends: %s", n.id, why)
	p.over, n.p = true, nil
	p.close()
	p.powerOff(func() {
		for _, name := range slices.Sorted(maps.Keys(n.logs)) {
			n.logs[name].crash(w.rng.IntN(4))
		}
	})
	for _, o := range w.nodes {
		if o.p != nil {
			o.p.hangUp(p)
		}
		if q := o.p; q != nil && !w.cut[[2]int32{n.id, o.id}] { // its connections end, and who dials again finds nobody
			w.after(w.between(time.Millisecond, 200*time.Millisecond), q, func() {
				if n.p == nil {
					q.core.Gone(p.self)
					q.alive.Gone(n.id)
					q.work()
				}
			})
		}
	}
}

// work has the quorum do what there is to do, and looks at what has changed.
func (p *process) work() {
	if p.core.Work() != nil {
		return // its disk is gone
	}
	if s := p.core.State(); s.Leader == p.self {
		if old := p.w.terms[s.Term]; old != 0 && old != p.self {
			p.w.broken("V19: broker %d leads the quorum in term %d, as %x did", p.n.id, s.Term, old)
		}
		p.w.terms[s.Term] = p.self
	}
	if i := p.store.Image(); i != p.seen {
		p.seen = i
		p.w.applied(p, i)
		p.look()
	}
}

func (p *process) sendRaft(to quorum.Member, message []byte) {
	w := p.w
	for _, o := range w.nodes {
		if q := o.p; q != nil && q.self == to {
			c := p.lines[o.id]
			if c == nil || c.to != q || c.broken {
				c = w.dial(p, q)
				p.lines[o.id] = c
			}
			if len(c.queue)-c.done > 1000 {
				return
			}
			c.send(func() {
				q.alive.Observe(p.n.id, q.core.State().Leader == p.self, w.time())
				if q.core.State().Leads && quorum.Answers(message) {
					q.alive.Heard(p.n.id, w.time())
				}
				q.spoke = w.now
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

// Propose implements meta.Quorum. It does not wait: decide does.
func (p *process) Propose(_ context.Context, term uint64, data []byte) (uint64, error) {
	done := p.decisions[0].done
	p.deciding = done
	p.core.Propose(term, data, func(_ uint64, err error) {
		p.w.after(0, p, func() {
			p.deciding, p.decisions = nil, p.decisions[1:]
			done(err)
			p.decide()
		})
	})
	return 0, nil
}

// decide carries out what waits to be decided, one after the other, as the Store's turn has it.
func (p *process) decide(more ...decision) {
	p.decisions = append(p.decisions, more...)
	for p.deciding == nil && len(p.decisions) > 0 {
		err := p.store.Decide(context.Background(), p.decisions[0].f)
		if p.deciding != nil {
			p.work()
			return
		}
		done := p.decisions[0].done
		p.decisions = p.decisions[1:]
		done(err)
	}
}

// reign is what the leader of the quorum does as the controller.
func (p *process) reign() {
	w, s := p.w, p.core.State()
	if !s.Leads || p.reigning > 0 || p.store.Image() == nil {
		return
	}
	if p.term != s.Term {
		p.term, p.balanced = s.Term, w.now
		p.alive.Begin()
	}
	i := p.store.Image()
	p.alive.Heard(p.n.id, w.time())
	silent := p.alive.Silent(i, w.time())
	slices.Sort(silent)
	for _, id := range silent {
		w.say("controller %d fences %d", p.n.id, id)
		p.command(func(i *meta.Image) ([]meta.Change, error) { return w.rules().Fence(i, id), nil })
	}
	var brokers []*meta.Broker
	for _, b := range i.Registered {
		brokers = append(brokers, b)
	}
	slices.SortFunc(brokers, func(a, b *meta.Broker) int { return cmp.Compare(a.ID, b.ID) })
	e := control.Electorate{Progress: p.core.Members(), Leader: p.self}
	for _, b := range brokers {
		e.Brokers = append(e.Brokers, control.Candidate{
			ID: b.ID, Member: peer.MemberOf(b.Directory), Rack: b.Rack, Down: b.Fenced || b.ShuttingDown,
			Dead: b.Fenced && !p.alive.Is(b.ID, w.time()), // at once, so that faults often meet a change of voters
		})
	}
	if len(e.Progress) > 0 && len(brokers) > 0 {
		voters := e.Voters()
		p.core.Change(voters, e.Learners(voters))
		p.work()
	}
	if len(w.rules().Reconcile(i)) > 0 {
		p.command(func(i *meta.Image) ([]meta.Change, error) { return w.rules().Reconcile(i), nil })
	}
	if w.with == changes && i != p.widened {
		p.widened = i
		p.command(func(i *meta.Image) ([]meta.Change, error) { return w.rules().Widen(i, three), nil })
	}
	if w.now-p.handed < 500*time.Millisecond {
		return
	}
	p.handed = w.now
	p.handOver(i, w.rules().AwaitingTransfer(i, 10))
	p.handOver(i, w.rules().Unwritable(i, 10))
	if w.now-p.balanced > 5*time.Second {
		p.balanced = w.now
		p.handOver(i, w.rules().Imbalanced(i, 10))
	}
}

// command has the controller decide something by itself.
func (p *process) command(f func(*meta.Image) ([]meta.Change, error)) {
	p.reigning++
	p.decide(decision{f, func(error) { p.reigning-- }})
}

var (
	errNotController = errors.New("it is not the controller")
	errTimeout       = errors.New("no answer")
)

// ask has the controller, wherever it is, do something, until the patience ends: then it is not known whether it did.
func (p *process) ask(patience time.Duration, f func(*meta.Image) ([]meta.Change, error), done func(error)) {
	p.call(patience, func(*process) func(*meta.Image) ([]meta.Change, error) { return f }, done)
}

// call is ask for what depends on what the controller knows of this broker.
func (p *process) call(patience time.Duration, f func(to *process) func(*meta.Image) ([]meta.Change, error), done func(error)) {
	w, over := p.w, false
	end := func(err error) {
		if !over {
			over = true
			done(err)
		}
	}
	w.after(patience, p, func() { end(errTimeout) })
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
		w.call(p, to, func(answer func(error)) {
			if !to.store.IsController() {
				answer(errNotController)
				return
			}
			to.decide(decision{f(to), answer})
		}, func(err error) {
			if errors.Is(err, errNotController) || errors.Is(err, meta.ErrNotController) || errors.Is(err, quorum.ErrNotLeader) || errors.Is(err, quorum.ErrUnknown) {
				again()
				return
			}
			end(err)
		})
	}
	try()
}

// cutOff says that nobody has told this process anything for so long that its metadata may be out of date.
func (p *process) cutOff() bool {
	return !p.core.State().Leads && p.w.now-p.spoke > p.w.limits.session
}

// controller is who this process takes for it.
func (p *process) controller() *process {
	leader := p.core.State().Leader
	if p.cutOff() {
		leader = 0
	}
	for _, o := range p.w.nodes {
		if o.p != nil && leader == 0 && o.p != p && !p.w.cut[[2]int32{p.n.id, o.id}] && !p.w.cut[[2]int32{o.id, p.n.id}] {
			leader = o.p.core.State().Leader // it is asked who leads
		}
	}
	for _, o := range p.w.nodes {
		if o.p != nil && o.p.self == leader {
			return o.p
		}
	}
	return nil
}

// call asks another process. Its answer may be lost, and it may come to it late.
func (w *world) call(from, to *process, f func(answer func(error)), done func(error)) {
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
	late := w.between(0, 3*time.Millisecond) + w.held(6*time.Second)
	w.after(late, to, arrive)
	w.after(late, from, func() { // it breaks with the other process
		if to.over {
			done(errNotController)
		}
	})
}

// registration is what the broker says of itself.
func (p *process) registration() meta.Broker {
	b := meta.Broker{
		ID: p.n.id, Directory: p.store.Member().Directory(), Incarnation: p.life, PeerListener: "P", Endpoints: []meta.Endpoint{{Listener: "P", Host: "h", Port: 1}},
		Features: map[string]meta.Range{},
	}
	for _, f := range meta.Features {
		b.Features[f.Name] = meta.Range{Min: f.Min, Max: f.Max}
	}
	return b
}

// register tells the controller of this life, until its own metadata knows.
func (p *process) register() {
	p.telling = true
	b := p.registration()
	p.call(5*time.Second, func(to *process) func(*meta.Image) ([]meta.Change, error) {
		return func(i *meta.Image) ([]meta.Change, error) {
			changes, err := p.w.rules().Register(i, b, to.alive.Is(b.ID, p.w.time()))
			if err == nil {
				to.alive.Heard(b.ID, p.w.time())
			}
			return changes, err
		}
	}, func(err error) {
		p.telling = false
		switch {
		case errors.Is(err, control.ErrDuplicateBroker): // an older life, with another disk, is not missed yet
			p.telling = true
			p.w.after(50*time.Millisecond, p, p.register)
		case errors.Is(err, errTimeout):
			p.register()
		case err != nil:
			p.w.broken("broker %d cannot register: %v", p.n.id, err)
		default:
			p.look()
		}
	})
}

// of is this life, as the metadata has it.
func (p *process) of(i *meta.Image) *meta.Broker {
	if b := i.Registered[p.n.id]; b != nil && b.Incarnation == p.life {
		return b
	}
	return nil
}

// stay tells the controller that this broker can lead, if it thinks otherwise.
func (p *process) stay() {
	b := p.of(p.store.Image())
	if p.telling || b != nil && (!p.opened || p.hangs || !b.Fenced && !p.leaving || b.ShuttingDown) && !p.cutOff() {
		return
	}
	if b == nil { // it was forgotten, and is here; or an older life was late
		p.register()
		return
	}
	p.telling = true
	leave := p.leaving
	p.call(5*time.Second, func(to *process) func(*meta.Image) ([]meta.Change, error) {
		answers := to.alive.Is(p.n.id, p.w.time())
		return func(i *meta.Image) ([]meta.Change, error) {
			if leave {
				changes, _, err := p.w.rules().Leave(i, p.n.id, b.Epoch)
				return changes, err
			}
			changes, err := p.w.rules().Ready(i, p.n.id, b.Epoch)
			if !answers { // as cluster.takeState has it
				changes = nil
			}
			return changes, err
		}
	}, func(err error) {
		if p.telling = false; errors.Is(err, control.ErrNotRegistered) { // its metadata does not know that yet, or never will
			p.register()
		}
	})
}

// stall has others lead while this broker's disk hangs, as cluster.watchDisk does.
func (p *process) stall(most time.Duration) {
	b := p.of(p.store.Image())
	if p.hangs || b == nil || b.Fenced || p.w.careful || p.w.calm {
		return
	}
	p.hangs = true
	p.w.after(most, p, func() { p.hangs = false })
	fenced := false
	p.ask(time.Second, func(i *meta.Image) ([]meta.Change, error) {
		changes, err := p.w.rules().Stall(i, p.n.id, b.Epoch)
		fenced = len(changes) > 0
		return changes, err
	}, func(err error) {
		if err != nil || !fenced || !p.hangs {
			return
		}
		p.w.say("broker %d leads nothing any more: its disk hangs", p.n.id)
		for _, at := range p.partitions() {
			if r := p.replicas[at]; r.role.Leads() {
				r.step(partition.Deposed{Epoch: r.role.Epoch}) // as Partition.Depose
			}
		}
	})
}

func (w *world) rules() control.Rules {
	return control.Rules{
		MinISR: func(*meta.Topic) int { return w.limits.minISR }, Unclean: func(*meta.Topic) bool { return false },
		Exhausted: func(id int32) bool { return w.nodes[id-1].reportedFull },
	}
}

// sumOf is a checksum of an Image.
func sumOf(p *process) uint64 {
	h := fnv.New64a()
	h.Write(p.store.Member().Machine().State())
	return h.Sum64()
}
