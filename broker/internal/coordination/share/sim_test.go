package share

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	coordinator "github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	simSeeds = flag.Int("sim.seeds", testenv.Size(40, 3000), "number of seeds that TestSimulation runs")
	simSeed  = flag.Uint64("sim.seed", 0, "the first seed; 0: fixed, or fresh in a nightly run")
)

// TestSimulation runs three Managers and the coordinator's state machine in virtual time, one event at a time. The seed
// decides when a call arrives, commits and is answered, and whether it is lost or duplicated. It also fails over the
// coordinator and the leader, whose predecessor keeps running for a while. Every other seed orders by key. broker/sim
// plants bugs that it must find.
func TestSimulation(t *testing.T) {
	first, seeds, seen := testenv.Seed(*simSeed), *simSeeds, map[string]int{}
	if testing.Short() {
		seeds = min(seeds, 10)
	}
	for seed := first; seed < first+uint64(seeds) && !t.Failed(); seed++ {
		inBubble(t, func(n *node) { newSim(n, seed, seen).run() })
	}
	for _, event := range []string{"duplicate", "stale Save", "fenced Save", "lost write", "new leader", "stale leader's fetch",
		"successor", "renewal", "job outlasts its leader",
		"acknowledged", "refused", "redelivered", "dead letter"} {
		if seen[event] == 0 && seeds >= 10 && !t.Failed() {
			t.Errorf("no seed had the event %q", event)
		}
	}
	t.Log(seen)
}

const simRecords = 120

// call is an Open or a Save.
type call struct {
	from   *simBroker
	ctx    context.Context
	open   *state.Open
	save   state.Save
	result chan answer // capacity 1
}

// answer is the result of one arrival of a call.
type answer struct {
	*call
	opened state.Opened
	err    error
}

type simBroker struct {
	sim     *sim
	id      int
	log     *partition.Partition
	manager *Manager
	members [2]*member
	fetches [2]*pendingFetch // of the members
	token   state.Token      // of its latest Open; tokens count up
}

// lock is a delivered record.
type lock struct {
	by     *member
	token  state.Token
	offset batch.Offset
	count  int16
	until  time.Time
}

// pendingFetch is a fetch in progress. It may wait for a lease.
type pendingFetch struct {
	done     chan []Result                // capacity 1
	finished map[batch.Offset]state.Token // when it began
	began    time.Time
}

type pendingAck struct {
	lock
	kind   window.AckType
	commit *Commit
}

type sim struct {
	*node
	seed    uint64
	rng     *rand.Rand
	seen    map[string]int
	brokers []*simBroker
	epoch   batch.Epoch
	keys    string // of each offset, if the group is ordered
	slow    bool   // some jobs take most of their lock

	sentMu    sync.Mutex
	sent      []*call // since the last step
	requests  []*call
	responses []answer

	live      coordinator.Partitions // the coordinator's memory
	journal   []answer               // its log
	committed int                    // of journal
	durable   coordinator.Partitions // the result of those
	tokens    state.Token
	fence     state.Token // of the latest committed Open

	locks    []lock
	acks     []pendingAck
	accepted map[batch.Offset]bool        // an accept was applied, whatever its outcome
	rejected map[batch.Offset]bool        // a reject succeeded
	finished map[batch.Offset]state.Token // an accept or reject succeeded
}

func newSim(n *node, seed uint64, seen map[string]int) *sim {
	s := &sim{node: n, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), seen: seen, accepted: map[batch.Offset]bool{},
		rejected: map[batch.Offset]bool{}, finished: map[batch.Offset]state.Token{}}
	n.configure(func(c *config.Share) {
		c.DeadLetterTopic, c.DeliveryLimit, c.MaxLocks, c.LockDuration = "dlq.jobs", 3, 40, 4*time.Second
		c.Backoff = time.Duration(s.rng.IntN(2)) * 100 * time.Millisecond
	})
	var keys []byte
	for range simRecords {
		keys = append(keys, pick(s, []byte("aaabbcdefg-")))
	}
	if seed%2 == 0 {
		s.keys, s.slow = string(keys), true
		n.ordered("")
	}
	resetTo(&s.live, coordinator.Unresolved)
	resetTo(&s.durable, coordinator.Unresolved)
	for i, log := range n.logs { // each stands for one broker's replica
		for some := range slices.Chunk(keys, 10) {
			n.write(i, keyed(string(some)))
		}
		b := &simBroker{sim: s, id: i, log: log}
		b.manager = n.newManager(b)
		b.manager.o.Lease = Lease
		s.brokers = append(s.brokers, b)
		b.setLeader(-1)
	}
	s.elect()
	return s
}

func (s *sim) violation(format string, args ...any) {
	s.t.Fatalf("violation of "+format+"; repeat with -sim.seed=%d", append(args, s.seed)...)
}

func (b *simBroker) call(ctx context.Context, c *call) answer {
	c.from, c.ctx, c.result = b, ctx, make(chan answer, 1)
	b.sim.sentMu.Lock()
	b.sim.sent = append(b.sim.sent, c)
	b.sim.sentMu.Unlock()
	select {
	case a := <-c.result:
		return a
	case <-ctx.Done():
		return answer{err: ctx.Err()}
	}
}

func (b *simBroker) Open(ctx context.Context, o state.Open) (state.Opened, error) {
	a := b.call(ctx, &call{open: &o})
	return a.opened, a.err
}

func (b *simBroker) Save(ctx context.Context, x state.Save) error {
	return b.call(ctx, &call{save: x}).err
}

// setLeader tells the broker of the current epoch.
func (b *simBroker) setLeader(leader int32) {
	r := partition.Standalone(b.sim.epoch)
	r.PartitionEpoch = b.log.Role().PartitionEpoch + 1
	if leader != int32(b.id) {
		r.Leader = -1
	}
	b.log.SetRole(r)
}

func (s *sim) elect() {
	s.epoch++
	b := pick(s, s.brokers)
	b.setLeader(int32(b.id))
	s.seen["new leader"]++
}

// propagate makes the stale leaders step down.
func (s *sim) propagate() {
	for _, b := range s.brokers {
		if b.log.Epoch() < s.epoch {
			b.setLeader(-1)
		}
	}
}

func pick[T any](s *sim, all []T) T { return all[s.rng.IntN(len(all))] }

// take removes a random element. Old ones are as likely as new ones, so that some are delayed for long.
func take[T any](s *sim, all *[]T) (x T, ok bool) {
	if len(*all) == 0 {
		return x, false
	}
	i := s.rng.IntN(len(*all))
	x = (*all)[i]
	*all = slices.Delete(*all, i, i+1)
	return x, true
}

func (s *sim) run() {
	for range 700 {
		switch n := s.rng.IntN(200); {
		case n < 110:
			pick(s, []func(bool){s.deliver, s.commit, s.respond})(true)
		case n < 140:
			s.fetch()
		case n < 180:
			s.acknowledge(pick(s, []window.AckType{accept, accept, accept, release, reject}))
		case n < 188:
			time.Sleep(time.Duration(s.rng.IntN(1500)) * time.Millisecond)
		case n < 191:
			s.failOverCoordinator()
		case n < 193:
			s.elect()
		case n < 195:
			s.propagate()
		case n < 197:
			s.disconnect()
		default:
			s.sink.fail(s.rng.IntN(2) == 0)
		}
		s.settle()
	}
	s.drain()
}

// drain ends the faults. Then every record must be finished, and for a reason.
func (s *sim) drain() {
	s.slow = false
	s.propagate()
	s.sink.fail(false)
	for round := 0; s.durable.Offsets()[0].Start < simRecords; round++ {
		if round == 1000 {
			s.violation("S11: the queue is stuck at %+v", s.durable.Offsets()[0])
		}
		for s.fetch(); len(s.locks) > 0; s.settle() {
			s.acknowledge(accept)
		}
		s.quiesce()
		time.Sleep(100 * time.Millisecond)
	}
	letters := s.sink.all()
	s.seen["dead letter"] += len(letters)
	for o := range batch.Offset(simRecords) {
		letter := slices.ContainsFunc(letters, func(l string) bool { return strings.HasPrefix(l, fmt.Sprint(o, " ")) })
		if s.rejected[o] && !letter {
			s.violation("S10: offset %d was rejected, and has no dead letter", o)
		} else if !s.accepted[o] && !letter {
			s.violation("S4: offset %d was skipped", o)
		}
	}
	for _, b := range s.brokers {
		b.setLeader(-1)
	}
}

// quiesce completes all calls.
func (s *sim) quiesce() {
	for s.settle(); len(s.requests)+len(s.responses) > 0 || s.committed < len(s.journal); s.settle() {
		s.deliver(false)
		s.commit(false)
		s.respond(false)
	}
}

// settle waits until the brokers are idle, and collects their calls and results.
func (s *sim) settle() {
	synctest.Wait()
	s.sentMu.Lock()
	slices.SortStableFunc(s.sent, func(a, b *call) int { return a.from.id - b.from.id })
	s.requests, s.sent = append(s.requests, s.sent...), nil
	s.sentMu.Unlock()
	s.acks = slices.DeleteFunc(s.acks, func(a pendingAck) bool {
		if !a.commit.Ready() {
			return false
		}
		if a.commit.Wait(s.t.Context(), time.Now()) != nil {
			s.seen["refused"]++
		} else {
			s.acknowledged(a)
		}
		return true
	})
	for _, b := range s.brokers {
		for i, f := range b.fetches {
			if f != nil && len(f.done) > 0 {
				b.fetches[i] = nil
				s.fetched(b, b.members[i], f)
			}
		}
	}
}

// apply runs a call on a coordinator's state.
func apply(p *coordinator.Partitions, a *answer) {
	if a.open != nil {
		token := a.opened.Token
		a.opened, _, a.err = p.Open(*a.open, token)
		a.opened.Token = token
	} else {
		_, a.err = p.Save(a.save)
	}
}

func (s *sim) deliver(faults bool) {
	c, ok := take(s, &s.requests)
	if !ok {
		return
	}
	if faults && s.rng.IntN(4) == 0 {
		s.requests = append(s.requests, c)
		s.seen["duplicate"]++
	}
	if c.open == nil && slices.ContainsFunc(s.journal, func(a answer) bool {
		return a.save.Token == c.save.Token && a.save.Sequence > c.save.Sequence
	}) {
		s.seen["stale Save"]++
	}
	s.tokens++
	a := answer{call: c, opened: state.Opened{Token: s.tokens}}
	apply(&s.live, &a)
	s.journal = append(s.journal, a)
}

func (s *sim) commit(bool) {
	if s.committed == len(s.journal) {
		return
	}
	a := s.journal[s.committed]
	before := s.durable.Offsets()[0].Start
	apply(&s.durable, &a)
	s.committed, s.responses = s.committed+1, append(s.responses, a)
	switch {
	case s.durable.Offsets()[0].Start < before:
		s.violation("S5: the start offset fell from %d to %d", before, s.durable.Offsets()[0].Start)
	case a.open != nil && a.err == nil:
		s.fence = a.opened.Token
	case a.open == nil && a.err == nil && a.save.Token != s.fence:
		s.violation("S6: a Save under token %d succeeded after Open issued %d", a.save.Token, s.fence)
	case a.open == nil && a.err != nil:
		s.seen["fenced Save"]++
	}
}

func (s *sim) respond(faults bool) {
	a, ok := take(s, &s.responses)
	switch {
	case !ok || a.result == nil || a.ctx.Err() != nil:
	case faults && s.rng.IntN(8) == 0: // the response is lost, and the Store retries
		s.requests = append(s.requests, a.call)
	default:
		if a.open != nil && a.err == nil {
			a.from.token = a.opened.Token
		}
		a.result <- a
		synctest.Wait()
		a.result = nil
	}
}

// failOverCoordinator loses some of the uncommitted writes. The Store retries all of them.
func (s *sim) failOverCoordinator() {
	for _, a := range s.journal[s.committed:] {
		s.requests = append(s.requests, a.call)
	}
	keep := s.committed + s.rng.IntN(len(s.journal)-s.committed+1)
	s.seen["lost write"] += len(s.journal) - keep
	s.journal, s.live = s.journal[:keep], coordinator.Partitions{}
	resetTo(&s.live, coordinator.Unresolved)
	for _, a := range s.journal {
		apply(&s.live, &a)
	}
}

func (s *sim) fetch() {
	leaders := slices.DeleteFunc(slices.Clone(s.brokers), func(b *simBroker) bool { return !b.log.Role().Leads() })
	b, i := pick(s, leaders), s.rng.IntN(2)
	if b.members[i] == nil {
		b.members[i] = s.joinAt(b.manager, []*partition.Partition{b.log}, fmt.Sprint(i), 1)
	}
	if b.fetches[i] != nil {
		return
	}
	if b.token != 0 && b.token < s.fence {
		s.seen["stale leader's fetch"]++
	}
	c, f := b.members[i], &pendingFetch{make(chan []Result, 1), maps.Clone(s.finished), time.Now()}
	o := c.options(1+s.rng.IntN(4), 0)
	b.fetches[i] = f
	go func() { f.done <- c.Fetch(s.t.Context(), o) }()
	s.settle()
	if b.fetches[i] != nil {
		s.seen["renewal"]++
	}
}

func (s *sim) fetched(b *simBroker, c *member, f *pendingFetch) {
	for _, out := range <-f.done {
		out.Release()
		for _, d := range out.Acquired {
			for o := d.First; o < d.Next; o++ {
				l := lock{c, b.token, o, d.Count, time.Now().Add(s.settings.Load().LockDuration)}
				if s.keys != "" { // it has waited for the Save of its locks, not for a lease
					l.until = f.began.Add(s.settings.Load().LockDuration)
				}
				if token, ok := f.finished[o]; ok {
					s.violation("S3: offset %d was finished under token %d, and a later fetch acquires it under %d", o, token, l.token)
				}
				s.inOrder(l)
				s.acquired(l)
			}
		}
	}
}

// inOrder checks a new lock against the other records of its key.
func (s *sim) inOrder(l lock) {
	if s.keys == "" || s.keys[l.offset] == '-' {
		return
	}
	for _, x := range s.locks {
		if !time.Now().Before(x.until) {
			continue
		}
		if x.token != l.token {
			s.seen["job outlasts its leader"]++
		}
		if s.keys[x.offset] == s.keys[l.offset] {
			s.violation("K2, K5: offset %d is delivered under token %d, while %d is locked under %d", l.offset, l.token, x.offset, x.token)
		}
	}
	if before := batch.Offset(strings.LastIndexByte(s.keys[:l.offset], s.keys[l.offset])); before >= 0 {
		s.seen["successor"]++
		if s.committedRun(before).State == window.Available {
			s.violation("K1: offset %d is acquired before it is committed that %d is finished", l.offset, before)
		}
	}
}

func (s *sim) acquired(l lock) {
	if token, ok := s.finished[l.offset]; ok && l.token >= token {
		s.violation("S3: offset %d was finished under token %d, and is acquired under %d", l.offset, token, l.token)
	}
	if slices.ContainsFunc(s.locks, func(x lock) bool { return x.offset == l.offset && x.token == l.token && time.Now().Before(x.until) }) {
		s.violation("S1: offset %d has two owners", l.offset)
	}
	s.seen["redelivered"] += min(int(l.count)-1, 1)
	s.locks = append(slices.DeleteFunc(s.locks, func(x lock) bool { return x.offset == l.offset && x.by == l.by }), l)
}

func (s *sim) acknowledge(kind window.AckType) {
	l, ok := take(s, &s.locks)
	if !ok {
		return
	}
	if s.slow && l.offset%3 == 0 && time.Until(l.until) > time.Second { // a long job, which may outlast its leader
		s.locks = append(s.locks, l)
		return
	}
	if c, err := l.by.send(l.offset, l.offset, kind); err == nil {
		for _, b := range s.brokers {
			if b.manager == l.by.m && (b.token != l.token || !time.Now().Before(l.until)) {
				if i := slices.Index(b.members[:], l.by); i >= 0 && b.fetches[i] != nil { // that fetch may have locked it again
					s.accepted[l.offset] = s.accepted[l.offset] || kind == accept
					return
				}
				l.token, kind = b.token, window.Gap // another member finished it, so the verdict had no effect
			}
		}
		s.accepted[l.offset] = s.accepted[l.offset] || kind == accept
		s.acks = append(s.acks, pendingAck{l, kind, c})
	}
}

// committedRun returns the run of an offset in the committed state.
func (s *sim) committedRun(o batch.Offset) window.Run {
	var stored coordinator.Partitions
	resetTo(&stored, coordinator.Unresolved)
	for _, x := range s.journal[:s.committed] {
		apply(&stored, &x)
	}
	got, _, _ := stored.Open(state.Open{Key: state.Key{Topic: topicID}, LeaderEpoch: int32(s.epoch)}, 1)
	w, err := window.Decode(batch.Offset(got.Start), got.Runs, time.Now(), &window.Policy{})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, r := range append(w.Runs(), window.Run{Range: window.Range{Next: w.Start()}, State: window.Done}) {
		if r.First <= o && o < r.Next {
			return r
		}
	}
	return window.Run{}
}

// acknowledged checks an acknowledgement that has succeeded against the committed state.
func (s *sim) acknowledged(a pendingAck) {
	s.seen["acknowledged"]++
	if r := s.committedRun(a.offset); r.State == window.Available && (a.kind != release || r.Count < a.count) {
		s.violation("S2: type %d for offset %d succeeded, but the committed state is %+v", a.kind, a.offset, r)
	}
	if _, known := s.finished[a.offset]; a.kind != release && !known {
		s.finished[a.offset] = a.token
	}
	s.rejected[a.offset] = s.rejected[a.offset] || a.kind == reject
}

func (s *sim) disconnect() {
	b, i := pick(s, s.brokers), s.rng.IntN(2)
	if c := b.members[i]; c != nil {
		c.disconnect()
		b.members[i], b.fetches[i], s.locks = nil, nil, slices.DeleteFunc(s.locks, func(l lock) bool { return l.by == c })
	}
}
