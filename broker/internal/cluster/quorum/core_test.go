package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/cryptotest"

	"github.com/streambus/streambus/tools/testenv"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// seedRaft is testenv.Rand that also seeds raft's election timeouts.
func seedRaft(t *testing.T) *rand.Rand {
	rng, seed := testenv.RandAndSeed(t)
	cryptotest.SetGlobalRandom(t, seed)
	return rng
}

// disk is a Machine whose stored records survive a restart.
type disk struct {
	stored  [][]byte
	state   []string // in the stored snapshot
	applied []string
	refuse  error
	since   int
	hangs   atomic.Pointer[chan struct{}] // Append blocks until it is closed
}

func (d *disk) Append(records [][]byte) error {
	if c := d.hangs.Load(); c != nil {
		<-*c
	}
	if d.refuse == nil {
		d.stored = append(d.stored, records...)
	}
	return d.refuse
}

func (d *disk) Apply(_ uint64, data []byte) {
	d.applied = append(d.applied, string(data))
	d.since++
}

func (d *disk) State() []byte {
	b, _ := json.Marshal(d.applied)
	return b
}

func (d *disk) NeedsSnapshot() bool { return d.since >= 20 }

func (d *disk) SaveSnapshot(records [][]byte) error {
	if d.refuse == nil {
		d.stored, d.state, d.since = slices.Clone(records), slices.Clone(d.applied), 0
	}
	return d.refuse
}

func (d *disk) Restore(_ uint64, state []byte, records [][]byte) error {
	if d.refuse != nil {
		return d.refuse
	}
	d.applied = nil
	if err := json.Unmarshal(state, &d.applied); err != nil {
		panic(err)
	}
	return d.SaveSnapshot(records)
}

// world is a set of members and the messages in flight.
type world struct {
	t          *testing.T
	rng        *rand.Rand
	disks      map[Member]*disk
	cores      map[Member]*Core // the running members
	wire       []envelope
	cut        map[[2]Member]bool
	truth      []string // the committed proposals
	generation uint64   // the generation that members start in
	led        bool     // that generation had a leader recently
	torn       bool     // there are two histories
	never      []string // proposals that failed with ErrNotLeader
}

type envelope struct {
	from, to Member
	body     []byte
}

func newWorld(t *testing.T, first Member, others ...Member) *world {
	w := &world{t: t, rng: seedRaft(t), disks: map[Member]*disk{first: {stored: Bootstrap(first)}},
		cores: map[Member]*Core{}, cut: map[[2]Member]bool{}}
	for _, m := range others {
		w.disks[m] = &disk{}
	}
	for m := range w.disks {
		w.start(m)
	}
	return w
}

func (w *world) start(m Member) {
	d := w.disks[m]
	d.applied, d.refuse = slices.Clone(d.state), nil
	c, err := NewCore(Options{Self: m, Machine: d, Stored: d.stored, Generation: w.generation, HadLeader: w.led, Send: func(to Member, b []byte) {
		w.wire = append(w.wire, envelope{m, to, b})
	}})
	if err != nil {
		w.t.Fatal(err)
	}
	w.cores[m] = c
	w.work(m)
}

func (w *world) work(m Member) {
	if err := w.cores[m].Work(); err != nil && !errors.Is(err, errRefused) {
		w.t.Fatal(err)
	}
	w.check(m)
}

var errRefused = errors.New("disk full")

// check verifies that a member's history and every other one are prefixes of each other (Q2).
func (w *world) check(m Member) {
	if w.torn {
		return
	}
	mine := w.disks[m].applied
	for other, d := range w.disks {
		n := min(len(mine), len(d.applied))
		if !slices.Equal(mine[:n], d.applied[:n]) {
			w.t.Fatalf("member %d applied %q, member %d %q; %+v", m, mine, other, d.applied, w.states())
		}
	}
}

// deliver delivers the i-th message.
func (w *world) deliver(i int) {
	l := w.wire[i]
	w.wire = slices.Delete(w.wire, i, i+1)
	if c := w.cores[l.to]; c != nil && !w.cut[[2]Member{l.from, l.to}] {
		c.Step(l.body)
		w.work(l.to)
	}
}

// settle advances time without faults until done.
func (w *world) settle(what string, done func() bool) {
	w.t.Helper()
	for range 2000 {
		for len(w.wire) > 0 {
			w.deliver(0)
		}
		if done() {
			return
		}
		for m, c := range w.cores {
			c.Tick()
			w.work(m)
		}
	}
	w.t.Fatalf("timed out waiting until %s; %+v", what, w.states())
}

func (w *world) states() map[Member]State {
	out := map[Member]State{}
	for m, c := range w.cores {
		out[m] = c.State()
	}
	return out
}

func (w *world) leader() *Core {
	for _, c := range w.cores {
		if c.State().Leads {
			return c
		}
	}
	return nil
}

func (w *world) propose(c *Core, text string) {
	c.Propose(c.State().Term, []byte(text), func(_ uint64, err error) {
		switch {
		case err == nil:
			w.truth = append(w.truth, text)
		case errors.Is(err, ErrNotLeader):
			w.never = append(w.never, text)
		}
	})
}

// grow makes all of them voters.
func (w *world) grow(all ...Member) {
	w.settle("all vote", func() bool {
		c := w.leader()
		if c == nil {
			return false
		}
		if slices.Equal(c.State().Voters, all) {
			return true
		}
		if learners := all[1:]; len(c.State().Learners) < len(learners) {
			c.Change(all[:1], learners)
		} else {
			c.Change(all, nil) // in one step: two voters are worse than one
		}
		w.work(c.self)
		return false
	})
}

// TestMembersWhileVotersChange: an outgoing voter is not reported as a voter, or there would be one too many.
func TestMembersWhileVotersChange(t *testing.T) {
	w := newWorld(t, 1, 2, 3, 4)
	w.grow(1, 2, 3)
	c := w.leader()
	leaves := Member(2)
	if c.self == leaves {
		leaves = 3
	}
	stays := slices.DeleteFunc([]Member{1, 2, 3, 4}, func(m Member) bool { return m == leaves })
	w.settle("it is a learner", func() bool {
		c.Change([]Member{1, 2, 3}, []Member{4})
		w.work(c.self)
		return slices.Contains(c.State().Learners, 4)
	})
	c.Change(stays, []Member{leaves})
	w.work(c.self)
	both := false
	for len(w.wire) > 0 {
		var voters []Member
		for _, m := range c.Members() {
			if !m.Learner {
				voters = append(voters, m.Member)
			}
		}
		slices.Sort(voters)
		if len(voters) != 3 {
			t.Fatalf("%v vote", voters)
		}
		both = both || len(c.store.members.GetVotersOutgoing()) > 0
		w.deliver(0)
	}
	if !both || !slices.Equal(c.State().Voters, stays) {
		t.Errorf("the final voters are %v; saw the joint configuration: %t", c.State().Voters, both)
	}
}

// TestOneVoterLeadsAtOnce: a sole voter does not wait for an election timeout.
func TestOneVoterLeadsAtOnce(t *testing.T) {
	w := newWorld(t, 7)
	c := w.cores[7]
	if s := c.State(); !s.Leads || s.Leader != 7 {
		t.Fatalf("%+v", s)
	}
	for i := range 50 {
		w.propose(c, fmt.Sprint(i))
		w.work(7)
	}
	if len(w.truth) != 50 || !slices.Equal(w.truth, w.disks[7].applied) {
		t.Errorf("%q of which %q were applied", w.truth, w.disks[7].applied)
	}
	if n := len(w.disks[7].stored); n > 60 {
		t.Errorf("%d records are stored", n)
	}
	w.start(7)
	if s := w.cores[7].State(); !s.Leads || !slices.Equal(w.disks[7].applied, w.truth) {
		t.Errorf("after a restart: %+v, %q", s, w.disks[7].applied)
	}
}

// TestGoneLeader: when the leader's process exits, another member leads before a single tick.
func TestGoneLeader(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	w.settle("all members know the leader", func() bool {
		return w.cores[2].State().Leader == w.leader().self && w.cores[3].State().Leader == w.leader().self
	})
	old := w.leader().self
	delete(w.cores, old)
	for m, c := range w.cores {
		c.ReportExited(old)
		w.work(m)
	}
	for len(w.wire) > 0 {
		w.deliver(0)
	}
	if c := w.leader(); c == nil {
		t.Errorf("no leader: %+v", w.states())
	}
}

// newLed returns a world of three members, their leader and its followers.
func newLed(t *testing.T) (w *world, old *Core, others []Member) {
	t.Helper()
	w = newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	w.settle("all members know the leader", func() bool {
		return w.cores[2].State().Leader == w.leader().self && w.cores[3].State().Leader == w.leader().self
	})
	old = w.leader()
	return w, old, slices.DeleteFunc([]Member{1, 2, 3}, func(m Member) bool { return m == old.self })
}

// TestGoneLeaderAndALateVoter: the first candidate may lack an entry. The other voter must then not wait for a full
// election timeout.
func TestGoneLeaderAndALateVoter(t *testing.T) {
	for _, told := range []int{2, 1} { // whether the other voter has detected the exit itself
		t.Run(fmt.Sprint(told), func(t *testing.T) {
			w, old, others := newLed(t)
			w.cut[[2]Member{old.self, others[0]}] = true
			old.Propose(old.State().Term, []byte("a"), func(uint64, error) {})
			w.work(old.self)
			for len(w.wire) > 0 {
				w.deliver(0)
			}
			delete(w.cores, old.self)
			for _, m := range others[:told] {
				w.cores[m].ReportExited(old.self)
				w.work(m)
			}
			for ticks := 0; w.leader() == nil; ticks++ {
				if ticks > 2*len(others)+2 {
					t.Fatalf("no leader within a fraction of the election timeout: %+v", w.states())
				}
				for len(w.wire) > 0 {
					w.deliver(0)
				}
				for _, m := range others {
					w.cores[m].Tick()
					w.work(m)
				}
			}
		})
	}
}

// TestFullDiskMakesSilent: a member that cannot write sends nothing (Q1), and continues when it can.
func TestFullDiskMakesSilent(t *testing.T) {
	w := newWorld(t, 1)
	c := w.cores[1]
	w.disks[1].refuse = errRefused
	w.propose(c, "a")
	if err := c.Work(); !errors.Is(err, errRefused) || len(w.truth) > 0 {
		t.Fatal(err, w.truth)
	}
	w.disks[1].refuse = nil
	w.work(1)
	if !slices.Equal(w.truth, []string{"a"}) {
		t.Error(w.truth)
	}
}

// TestLeaderWithoutADisk: a leader that cannot write steps down, and its proposals fail with ErrUnknown.
func TestLeaderWithoutADisk(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	c := w.leader()
	w.disks[c.self].refuse = errRefused
	var told error
	c.Propose(c.State().Term, []byte("a"), func(_ uint64, err error) { told = err })
	w.work(c.self)
	w.settle("it steps down", func() bool { return !c.State().Leads })
	if !errors.Is(told, ErrUnknown) {
		t.Errorf("the proposal completed with %v", told)
	}
	w.settle("another one leads", func() bool { return w.leader() != nil })
}

// TestForgotten restarts a member from a backup. It must stop with ErrLostEntries.
func TestForgotten(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	c := w.leader()
	m := 1 + c.self%3
	backup := &disk{stored: slices.Clone(w.disks[m].stored), state: slices.Clone(w.disks[m].state)}
	w.propose(c, "a")
	w.work(c.self)
	w.settle("the leader has its acknowledgement", func() bool {
		return slices.ContainsFunc(c.Members(),
			func(p Progress) bool { return p.Member == m && p.Match == c.State().Applied }) && len(w.truth) == 1
	})
	w.disks[m], w.wire = backup, nil
	w.start(m)
	for range 10 {
		c.Tick()
		w.work(c.self)
		for _, l := range w.wire {
			if l.to == m {
				w.cores[m].Step(l.body)
			}
		}
		w.wire = nil
		if err := w.cores[m].Work(); errors.Is(err, ErrLostEntries) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
	t.Error("it continues")
}

// TestWholeStateBesideAFullDisk: a member whose disk is too full to store a change of voters receives a snapshot with a
// later change. It must not apply the old change on top, or its voters would differ from all others'.
func TestWholeStateBesideAFullDisk(t *testing.T) {
	w := newWorld(t, 1, 2, 3, 4)
	w.grow(1, 2, 3)
	c := w.leader()
	late, other := 1+c.self%3, 1+(c.self+1)%3
	vote := func(voters, learners []Member) {
		t.Helper()
		w.settle("the voters have changed", func() bool {
			c.Change(voters, learners)
			w.work(c.self)
			now := slices.Sorted(slices.Values(voters))
			return slices.Equal(c.State().Voters, now) && len(c.State().Learners) == len(learners) &&
				len(c.store.members.GetVotersOutgoing()) == 0
		})
	}
	vote([]Member{c.self, late, other}, []Member{4})
	w.cut[[2]Member{c.self, late}] = true
	vote([]Member{c.self, late, 4}, []Member{other})
	clear(w.cut)
	w.disks[late].refuse = errRefused
	w.settle("its disk is full", func() bool {
		r := w.cores[late].pending
		return r != nil && slices.ContainsFunc(r.CommittedEntries, func(e *raftpb.Entry) bool { return e.GetType() != raftpb.EntryNormal })
	})
	vote([]Member{c.self, late, other}, []Member{4})
	state, err := c.store.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	w.cores[late].Step(encode(&raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(c.self)), To: new(uint64(late)), Term: new(c.State().Term), Snapshot: state,
	}))
	w.disks[late].refuse = nil
	w.work(late)
	w.propose(c, "a")
	w.work(c.self)
	w.settle("it continues", func() bool { return slices.Contains(w.disks[late].applied, "a") })
	votes := w.cores[late].node.Status().Config.Voters.IDs()
	if _, counts := votes[uint64(other)]; len(votes) != 3 || !counts {
		t.Errorf("its voters are %v, want %v", votes, c.State().Voters)
	}
}

// TestLostLeader: a deposed leader learns the outcome of its last proposal, which another member may or may not have.
func TestLostLeader(t *testing.T) {
	for _, got := range []bool{false, true} {
		t.Run(fmt.Sprint(got), func(t *testing.T) {
			w, old, others := newLed(t)
			for i, m := range others {
				w.cut[[2]Member{old.self, m}] = !got || i == 0
				w.cut[[2]Member{m, old.self}] = true
			}
			answers := 0
			var told error
			old.Propose(old.State().Term, []byte("a"), func(_ uint64, err error) { told, answers = err, answers+1 })
			w.work(old.self)
			for len(w.wire) > 0 {
				w.deliver(0)
			}
			if answers > 0 {
				t.Fatalf("the proposal completed with %v before its outcome was settled", told)
			}
			clear(w.cut)
			for _, m := range others {
				w.cores[m].ReportExited(old.self)
				w.work(m)
			}
			w.settle("the proposal completes", func() bool { return answers > 0 })
			counts := slices.Contains(w.disks[old.self].applied, "a")
			if answers != 1 || counts != (told == nil) || !counts && !errors.Is(told, ErrNotLeader) {
				t.Errorf("committed: %v; the proposal completed with %v, %d times", counts, told, answers)
			}
		})
	}
}

// TestLeaderThatNobodyReaches: the proposals of an isolated leader do not wait for ever.
func TestLeaderThatNobodyReaches(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	old := w.leader()
	for m := range w.cores {
		w.cut[[2]Member{old.self, m}], w.cut[[2]Member{m, old.self}] = true, true
	}
	var told error
	old.Propose(old.State().Term, []byte("a"), func(_ uint64, err error) { told = err })
	w.work(old.self)
	w.settle("the proposal completes", func() bool { return told != nil })
	if !errors.Is(told, ErrUnknown) {
		t.Error(told)
	}
}

// TestAnyFaults lets three members lose messages, crash, be partitioned and fill their disks. In the end every member
// has each committed proposal once and in order, and none that failed with ErrNotLeader.
func TestAnyFaults(t *testing.T) {
	w := newWorld(t, 1, 2, 3)
	w.grow(1, 2, 3)
	all := []Member{1, 2, 3}
	one := func() Member { return all[w.rng.IntN(3)] }
	heal := func() {
		clear(w.cut)
		for _, m := range all {
			w.disks[m].refuse = nil
			if w.cores[m] == nil {
				w.start(m)
			}
		}
	}
	tries := 0
	for i := range 3000 {
		if i%300 == 0 { // heal now and then, so that every seed commits something
			heal()
			before := len(w.truth)
			w.settle("a change commits", func() bool {
				if c := w.leader(); c != nil && len(w.truth) == before {
					tries++
					w.propose(c, fmt.Sprint("calm ", tries))
					w.work(c.self)
				}
				return len(w.truth) > before
			})
		}
		m := one()
		switch x := w.rng.IntN(100); {
		case x < 60:
			if len(w.wire) > 0 {
				w.deliver(w.rng.IntN(min(len(w.wire), 5)))
			}
		case x < 75:
			if c := w.cores[m]; c != nil {
				c.Tick()
				w.work(m)
			}
		case x < 90:
			if c := w.leader(); c != nil {
				w.propose(c, fmt.Sprint(i))
				w.work(c.self)
			}
		case x < 92:
			if len(w.wire) > 0 {
				w.wire = w.wire[:len(w.wire)-1]
			}
		case x < 94:
			delete(w.cores, m) // its stored records survive
		case x < 97:
			if w.cores[m] == nil {
				w.start(m)
			}
		case x < 98:
			w.cut[[2]Member{m, one()}] = true
		case x < 99:
			clear(w.cut)
		default:
			w.disks[m].refuse = errRefused
			if w.rng.IntN(2) == 0 {
				w.disks[m].refuse = nil
			}
		}
	}
	heal()
	w.settle("all have applied the same", func() bool {
		c := w.leader()
		return c != nil && !slices.ContainsFunc(all,
			func(m Member) bool { return !slices.Equal(w.disks[m].applied, w.disks[c.self].applied) })
	})
	got := w.disks[1].applied
	at := 0
	for _, text := range w.truth { // proposals with an unknown outcome may lie between them
		i := slices.Index(got[at:], text)
		if i < 0 {
			t.Fatalf("%q was committed and is missing or out of order: %q", text, got)
		}
		at += i + 1
	}
	for _, text := range w.never {
		if slices.Contains(got, text) {
			t.Fatalf("%q failed with ErrNotLeader and is committed: %q", text, got)
		}
	}
}

// TestIsResponse checks the shortcut of reading a message's first bytes against the encoding of every type.
func TestIsResponse(t *testing.T) {
	for number := range raftpb.MessageType_name {
		kind := raftpb.MessageType(number)
		m := encode(&raftpb.Message{Type: &kind, To: new(uint64(4)), From: new(uint64(9)), Term: new(uint64(4)),
			Entries: []*raftpb.Entry{{}}})
		if want := kind == raftpb.MsgAppResp || kind == raftpb.MsgHeartbeatResp; IsResponse(m) != want || IsResponse(Pad(m, 100)) != want {
			t.Errorf("%v: want %t", kind, want)
		}
		if IsResponse(m[:1]) || IsResponse(m[2:]) {
			t.Errorf("%v answers without its type", kind)
		}
	}
}

// crashAfterRestore stops a disk right after it has stored a snapshot.
type crashAfterRestore struct{ *disk }

func (d crashAfterRestore) Restore(index uint64, state []byte, records [][]byte) error {
	err := d.disk.Restore(index, state, records)
	d.refuse = errRefused
	return err
}

// TestCrashDuringSnapshotInstall gives a joining member a snapshot and later committed entries in one Ready, and
// crashes it between the two writes. It must restart and catch up.
func TestCrashDuringSnapshotInstall(t *testing.T) {
	w := newWorld(t, 1, 2)
	leader, joiner := w.cores[1], w.cores[2]
	joiner.machine = crashAfterRestore{w.disks[2]}
	leader.Change([]Member{1}, []Member{2})
	w.work(1)
	leader.Tick()
	w.work(1)
	to := func(m Member) int { return slices.IndexFunc(w.wire, func(l envelope) bool { return l.to == m }) }
	for to(2) >= 0 {
		w.deliver(to(2))
	}
	for to(1) >= 0 { // the first response triggers the snapshot, the second an append
		w.deliver(to(1))
		w.propose(leader, "x")
		w.work(1)
	}
	for _, l := range w.wire {
		joiner.Step(l.body)
	}
	w.wire = nil
	if err := joiner.Work(); !errors.Is(err, errRefused) {
		t.Fatalf("no entries followed the snapshot: %v", err)
	}
	stored := &storage{MemoryStorage: raft.NewMemoryStorage()}
	for _, p := range w.disks[2].stored {
		if err := stored.loadRecord(p); err != nil {
			t.Fatal(err)
		}
	}
	state, _, _ := stored.InitialState()
	if last, _ := stored.LastIndex(); state.GetCommit() > last {
		t.Errorf("the stored commit index is %d, beyond the last entry %d", state.GetCommit(), last)
	}
	state.Commit = new(state.GetCommit() + 1) // as older releases stored it
	w.disks[2].stored = append(w.disks[2].stored, record(recordHardState, state))
	w.start(2)
	w.settle("the member catches up", func() bool { return w.cores[2].State().Applied == leader.State().Applied })
}
