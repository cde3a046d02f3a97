package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Member is one data directory that takes part (Q5). 0 is nobody.
type Member uint64

var (
	// ErrNotLeader: another member leads, or nobody does; the proposal does not count, and never will.
	ErrNotLeader = errors.New("this broker does not lead the quorum")
	// ErrUnknown: this member lost the lead, and has not learned in time whether the proposal counts. It may yet.
	ErrUnknown = errors.New("it is not known whether the change counts")
	// ErrClosed: the Quorum is closed.
	ErrClosed = errors.New("the quorum is closed")
	// ErrForgotten: this member lacks entries that it had written down (Q1), and what it has promised since. It can take part no more.
	ErrForgotten = errors.New("the metadata of this broker lacks what it had written down: its data directory was restored from a backup, or its disk loses what it has flushed. " +
		"The others rely on all that it had; start it with an empty data directory, and it copies everything from them")
)

// Machine is what the entries make, and where a member keeps what it must not forget. Its methods are called by one goroutine.
type Machine interface {
	// Keep returns when parts are durable, all of them or none, behind those that were kept before. After an error it is called again.
	Keep(parts [][]byte) error
	// Apply takes the next entry that counts. It must be quick.
	Apply(index uint64, data []byte)
	// State is all that was applied.
	State() []byte
	// Due says that the Machine wants to be told to Renew.
	Due() bool
	// Renew keeps the state anew, with these parts, in the place of all that was kept before. An error is no harm: it is tried again.
	Renew(parts [][]byte) error
	// Restore puts a State of the leader's in the place of what was applied, and keeps it as Renew does. After an error it is called again.
	Restore(index uint64, state []byte, parts [][]byte) error
}

// State is how a member sees the quorum.
type State struct {
	Leader           Member // 0: nobody leads, as far as is known
	Term             uint64
	Era              uint64 // of what it has applied
	Led              bool   // somebody leads that era, or did so lately that its members keep to it
	Leads            bool   // this member does, and may decide (Q3)
	Applied          uint64
	Voters, Learners []Member // learners are told everything, and are not asked
	Joint            bool     // a change of voters is in progress: the outgoing voters still need a majority too
}

// Epoch counts the terms of the era, for clients, whose epochs have 31 bits.
func (s State) Epoch() int32 { return int32(s.Term % eraTerms) }

// Progress is how far a member is, as its leader sees it.
type Progress struct {
	Member  Member
	Learner bool
	Match   uint64 // entries up to here are written down there
	Active  bool   // it was heard of lately
}

// Core is a member. It does nothing by itself: calls bring time and messages, and Work does what follows from them.
type Core struct {
	self    Member
	machine Machine
	send    func(Member, []byte)
	node    *raft.RawNode
	store   *storage
	held    *raft.Ready // what could not be kept yet
	state   State
	eras    eras                // to which history it belongs
	sure    uint64              // up to here entries count, also after a restart
	seq     uint64              // of the last proposal; it begins anywhere, so that none of an earlier life is taken for one of this
	waiting map[uint64]proposal // by seq
	known   func()              // called when the State may be another, and the disk may keep Work from returning
	forgot  bool                // entries that it had written down
	leap    int                 // ticks until it stands for election, since the leader is lost; 0: it does not
	missed  int                 // ticks without a leader
}

type proposal struct{ done func(index uint64, err error) }

// proposalHeader is in front of an entry's data: who has proposed it, and its seq there.
const proposalHeader = 16

// Options configure a Core, or a Quorum.
type Options struct {
	Self    Member               // required
	Machine Machine              // required
	Kept    [][]byte             // by the Machine, in order. Nothing: a member that is yet to be told of the others
	Send    func(Member, []byte) // required; must not block, and may lose a message; a Quorum calls it from more than one goroutine
	Era     uint64               // in which this member is to go on
	Led     bool                 // somebody has led that one lately
	Logger  *slog.Logger         // default: discard
}

// electionTicks is how long a leader may be silent.
const electionTicks = 10

// missedTicks is how long who has proposed something waits for the next leader, by whose first entry it is known whether that counts. Nearly always there is
// one much sooner, but it may be this member that the others do not reach.
const missedTicks = 5 * electionTicks

// keptAtOnce is about how many bytes the Machine is given at a time.
const keptAtOnce = 1 << 20

// keptBehind is how many entries that were applied stay in memory, for members that are a little late. Others get the whole state.
const keptBehind = 1000

// NewCore makes a member of what was kept. Errors: those of what was kept.
func NewCore(o Options) (*Core, error) {
	c := &Core{self: o.Self, machine: o.Machine, send: o.Send, seq: rand.Uint64(), waiting: map[uint64]proposal{}, known: func() {}}
	c.store = &storage{MemoryStorage: raft.NewMemoryStorage(), c: c}
	if err := c.store.load(o.Kept); err != nil {
		return nil, err
	}
	first, _ := c.store.FirstIndex()
	c.state.Applied = first - 1
	c.eras.newest, _ = c.store.Term(c.state.Applied)
	if c.eras.heard = o.Era; !o.Led || c.eras.over() {
		c.eras.quiet = ledTicks
	}
	vote, members, _ := c.store.InitialState()
	c.sure = vote.GetCommit()
	c.members(members)
	var err error
	c.node, err = raft.NewRawNode(&raft.Config{
		ID: uint64(o.Self), ElectionTick: electionTicks, HeartbeatTick: 1, Storage: c.store, Applied: c.state.Applied,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64, MaxUncommittedEntriesSize: 64 << 20,
		PreVote: true, CheckQuorum: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: logger{o.Logger},
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errPart, err)
	}
	return c, nil
}

// alone says that this member votes alone, and leads not yet.
func (c *Core) alone() bool {
	return !c.eras.over() && slices.Equal(c.state.Voters, []Member{c.self}) && len(c.store.members.GetVotersOutgoing()) == 0 && c.node.BasicStatus().Lead == 0
}

// members takes in who takes part.
func (c *Core) members(s *raftpb.ConfState) {
	list := func(ids []uint64) []Member {
		out := make([]Member, len(ids))
		for i, id := range ids {
			out[i] = Member(id)
		}
		slices.Sort(out)
		return out
	}
	c.store.members, c.state.Joint = s, len(s.GetVotersOutgoing()) > 0
	c.state.Voters, c.state.Learners = list(s.GetVoters()), list(append(slices.Clone(s.GetLearners()), s.GetLearnersNext()...))
}

// State is how things stand after the last Work. Callers must not change its slices.
func (c *Core) State() State { return c.state }

// Tick says that a tenth of the time has passed for which a leader may be silent.
func (c *Core) Tick() {
	if c.eras.over() {
		c.tell(ErrUnknown)
		return
	}
	c.eras.quiet++
	c.node.Tick()
	if c.missed++; c.state.Leader != 0 {
		c.missed = 0
	}
	if c.missed == missedTicks {
		c.tell(ErrUnknown)
	}
	if c.leap == 0 {
		return
	}
	if c.leap--; c.leap == 0 {
		c.stand()
	}
}

// Step takes a message of another member. What makes no sense is ignored.
func (c *Core) Step(message []byte) {
	m := new(raftpb.Message)
	if proto.Unmarshal(message, m) != nil || m.GetTo() != uint64(c.self) || raft.IsLocalMsg(m.GetType()) {
		return
	}
	answer, ok := c.eras.take(m)
	switch last, _ := c.store.LastIndex(); {
	case !ok && answer == nil:
	case m.GetType() == raftpb.MsgSnap && c.held != nil: // changes of members that wait for the disk would be made on top of it; its leader sends it again
	case m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > last: // a leader speaks only of what this member has told it
		c.forgot = true
	case ok:
		_ = c.node.Step(m) // it says that it knows no such member, or has no leader: raft goes on by itself
	default:
		c.send(Member(m.GetFrom()), encode(answer))
	}
}

// Answers reports whether a message is a follower's response to its leader. Other messages, such as vote requests, also
// come from members that receive nothing.
func Answers(message []byte) bool {
	return hasType(message, raftpb.MsgAppResp, raftpb.MsgHeartbeatResp)
}

// FromLeader reports whether a message is one that only a leader sends.
func FromLeader(message []byte) bool {
	return hasType(message, raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap)
}

// hasType reads only the type, which is the first field. Step decodes the rest.
func hasType(message []byte, types ...raftpb.MessageType) bool {
	field, form, n := protowire.ConsumeTag(message)
	if n < 0 || field != typeField || form != protowire.VarintType {
		return false
	}
	t, _ := protowire.ConsumeVarint(message[n:])
	return slices.Contains(types, raftpb.MessageType(t))
}

// typeField is the number of the field that has a message's type.
const typeField = 1

// filling is the number of a field that raft's messages do not have, so that every member passes over it.
const filling = 1000

// Fill makes a message so many bytes longer, and does not change what it says.
func Fill(message []byte, by int) []byte {
	return protowire.AppendBytes(protowire.AppendTag(slices.Clip(message), filling, protowire.BytesType), make([]byte, by))
}

// Propose proposes an entry that was decided on in a term, so that nothing has changed since. done is called once (Q4), by Work, by Tick or at once,
// and must not call the Core.
func (c *Core) Propose(term uint64, data []byte, done func(index uint64, err error)) {
	c.seq++
	entry := binary.BigEndian.AppendUint64(make([]byte, 0, proposalHeader+len(data)), uint64(c.self))
	entry = append(binary.BigEndian.AppendUint64(entry, c.seq), data...)
	if !c.state.Leads || c.state.Term != term || c.node.Propose(entry) != nil {
		done(0, ErrNotLeader)
		return
	}
	c.waiting[c.seq] = proposal{done}
}

// Change proposes that these vote, and that those learn. It does nothing while another change is under way, or where this member does not
// lead: whoever wants it looks again later.
func (c *Core) Change(voters, learners []Member) {
	if !c.state.Leads || len(c.store.members.GetVotersOutgoing()) > 0 {
		return
	}
	var steps []*raftpb.ConfChangeSingle
	step := func(t raftpb.ConfChangeType, m Member) {
		steps = append(steps, &raftpb.ConfChangeSingle{Type: &t, NodeId: new(uint64(m))})
	}
	for _, m := range voters {
		if !slices.Contains(c.state.Voters, m) {
			step(raftpb.ConfChangeAddNode, m)
		}
	}
	for _, m := range learners {
		if !slices.Contains(c.state.Learners, m) {
			step(raftpb.ConfChangeAddLearnerNode, m)
		}
	}
	for _, m := range append(slices.Clone(c.state.Voters), c.state.Learners...) {
		if !slices.Contains(voters, m) && !slices.Contains(learners, m) {
			step(raftpb.ConfChangeRemoveNode, m)
		}
	}
	if len(steps) > 0 && len(voters) > 0 {
		_ = c.node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: steps})
	}
}

// Hand gives the lead to another voter.
func (c *Core) Hand(to Member) { c.node.TransferLeader(uint64(to)) }

// Gone says that the process of a member has ended, for certain: nobody listens where it did. If it led, the first of the other voters
// stands for election at once, past the rule that a leader has to be silent for a while: terms and votes keep it safe, not the wait. The
// others follow one by one, should that one be gone, too.
func (c *Core) Gone(m Member) {
	if c.state.Leader != m || m == c.self || c.leap > 0 {
		return
	}
	others := slices.DeleteFunc(slices.Clone(c.state.Voters), func(v Member) bool { return v == m })
	switch place := slices.Index(others, c.self); place {
	case -1:
	case 0:
		c.stand()
	default:
		c.leap = 2 * place
	}
}

// stand has this member stand for election in the place of the leader that it knows, as if that had asked it to. If it knows none it asks the others
// first, as raft does by itself after a longer time.
func (c *Core) stand() {
	if c.eras.over() {
		return
	}
	status := c.node.BasicStatus()
	if status.Lead == 0 {
		_ = c.node.Campaign()
		return
	}
	if status.Lead == uint64(c.self) {
		return
	}
	_ = c.node.Step(standNow(Member(status.Lead), c.self, status.GetTerm()))
}

// standNow is how the leader of a term has another member stand for election in its place.
func standNow(leader, to Member, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), To: new(uint64(to)), From: new(uint64(leader)), Term: &term}
}

// Members says how far all are, where this member leads.
func (c *Core) Members() (all []Progress) {
	if !c.state.Leads {
		return nil
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		all = append(all, Progress{Member(id), !slices.Contains(c.state.Voters, Member(id)), p.Match, p.RecentActive || Member(id) == c.self})
	})
	return all
}

// Work keeps, sends and applies what there is. After an error, the Machine's, it is to be called again: until then this member is silent. ErrForgotten is
// final.
func (c *Core) Work() error {
	if c.forgot {
		return ErrForgotten
	}
	for {
		if c.held == nil {
			if !c.node.HasReady() && c.alone() {
				_ = c.node.Campaign() // there is nobody to wait for
			}
			if !c.node.HasReady() {
				break
			}
			ready := c.node.Ready()
			c.held = &ready
			c.note() // who waits for a disk that hangs must not take itself for the leader
			c.known()
		}
		if err := c.keep(c.held); err != nil {
			if c.note(); c.state.Leader != c.self { // who is silent for long does not lead any more, and who waits must not wait for the disk
				c.tell(ErrUnknown)
			}
			return err
		}
		ready := c.held
		c.held = nil
		snapshots := c.sendAll(ready.Messages)
		for _, e := range ready.CommittedEntries {
			c.apply(e)
		}
		c.node.Advance(*ready)
		for _, to := range snapshots { // raft finds out by itself whether it arrived
			c.node.ReportSnapshot(uint64(to), raft.SnapshotFinish)
		}
		c.note()
	}
	c.note()
	if c.machine.Due() {
		c.renew()
	}
	return nil
}

// tell answers all proposals that are not answered yet.
func (c *Core) tell(err error) {
	for seq, p := range c.waiting {
		delete(c.waiting, seq)
		p.done(0, err)
	}
}

// note takes in who leads by now.
func (c *Core) note() {
	s := c.node.BasicStatus()
	if Member(s.Lead) != c.state.Leader {
		c.leap = 0
		if place := slices.Index(c.state.Voters, c.self); s.Lead == 0 && place >= 0 { // whoever stands for election may not win: it may lack entries
			c.leap = 2 * (place + 1)
		}
	}
	if c.state.Leader, c.state.Term = Member(s.Lead), s.GetTerm(); c.state.Leader == c.self {
		c.eras.quiet, c.eras.met = 0, true
	}
	c.state.Era, c.state.Led = EraOf(c.eras.newest), c.eras.met && c.eras.quiet < ledTicks
	c.state.Leads = c.eras.newest == c.state.Term && c.state.Leader == c.self
}

// keep makes durable what a Ready speaks of (Q1).
func (c *Core) keep(r *raft.Ready) error {
	var parts [][]byte
	if s := r.Snapshot; !raft.IsEmptySnap(s) {
		at := s.GetMetadata()
		begin := [][]byte{part(partBegin, snapshotAt(at.GetIndex(), at.GetTerm(), at.GetConfState(), nil))}
		if r.HardState != nil { // its commit index may cover entries that only the next write stores
			begin = append(begin, part(partVote, upTo(r.HardState, at.GetIndex())))
		} else if v, _, _ := c.store.InitialState(); v != nil {
			begin = append(begin, part(partVote, v))
		}
		if err := c.machine.Restore(at.GetIndex(), s.GetData(), begin); err != nil {
			return err
		}
		_ = c.store.ApplySnapshot(snapshotAt(at.GetIndex(), at.GetTerm(), at.GetConfState(), nil)) // an older one raft ignores
		c.members(at.GetConfState())
		c.state.Applied, c.eras.newest = at.GetIndex(), at.GetTerm()
		r.Snapshot = nil   // if what follows fails, it is not done again
		c.tell(ErrUnknown) // what was proposed here may be in the state
	}
	old, _, _ := c.store.InitialState()
	vote := r.HardState
	if vote == nil {
		vote = old
	}
	size := 0
	for _, e := range r.Entries {
		p := part(partEntry, e)
		if size += len(p); size > keptAtOnce && len(parts) > 0 {
			if err := c.machine.Keep(append(parts, part(partVote, upTo(vote, e.GetIndex()-1)))); err != nil {
				return err
			}
			parts, size = nil, len(p)
		}
		parts = append(parts, p)
	}
	if len(parts) > 0 || old.GetTerm() != vote.GetTerm() || old.GetVote() != vote.GetVote() || c.changesMembers(r) {
		if err := c.machine.Keep(append(parts, part(partVote, vote))); err != nil {
			return err
		}
		c.sure = vote.GetCommit()
	}
	_ = c.store.SetHardState(vote)
	return c.store.Append(r.Entries)
}

// upTo is a vote that counts no entry beyond one.
func upTo(v *raftpb.HardState, index uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: new(v.GetTerm()), Vote: new(v.GetVote()), Commit: new(min(v.GetCommit(), index))}
}

// changesMembers says that a change of members is about to be applied that a restart would not know to count. How far entries count is
// learned again, and not worth a flush, but for these: a member that went back to fewer voters could elect itself with them.
func (c *Core) changesMembers(r *raft.Ready) bool {
	return slices.ContainsFunc(r.CommittedEntries, func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal && e.GetIndex() > c.sure
	})
}

// sendAll gives away messages, and says to whom a whole state went.
func (c *Core) sendAll(messages []*raftpb.Message) (snapshots []Member) {
	for _, m := range messages {
		c.send(Member(m.GetTo()), encode(m))
		if m.GetType() == raftpb.MsgSnap {
			snapshots = append(snapshots, Member(m.GetTo()))
		}
	}
	return snapshots
}

func encode(m *raftpb.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("quorum: cannot encode %v: %v", m, err))
	}
	return b
}

// apply takes an entry that counts.
func (c *Core) apply(e *raftpb.Entry) {
	if e.GetTerm() > c.eras.newest { // proposals of an older term stand before this entry, or nowhere
		c.tell(ErrNotLeader)
	}
	c.state.Applied, c.eras.newest = e.GetIndex(), e.GetTerm()
	switch e.GetType() {
	case raftpb.EntryConfChange:
		var change raftpb.ConfChange
		if err := proto.Unmarshal(e.GetData(), &change); err != nil {
			panic(fmt.Sprintf("quorum: entry %d: %v", e.GetIndex(), err))
		}
		c.changeMembers(&change)
		return
	case raftpb.EntryConfChangeV2:
		var change raftpb.ConfChangeV2
		if err := proto.Unmarshal(e.GetData(), &change); err != nil {
			panic(fmt.Sprintf("quorum: entry %d: %v", e.GetIndex(), err))
		}
		c.changeMembers(&change)
		return
	}
	data := e.GetData()
	if len(data) < proposalHeader { // a term begins
		return
	}
	c.machine.Apply(e.GetIndex(), data[proposalHeader:])
	if Member(binary.BigEndian.Uint64(data)) != c.self {
		return
	}
	seq := binary.BigEndian.Uint64(data[8:])
	if p, ok := c.waiting[seq]; ok {
		delete(c.waiting, seq)
		p.done(e.GetIndex(), nil)
	}
}

// changeMembers applies a change. raft may ask for a whole state meanwhile, which would have the members of before.
func (c *Core) changeMembers(change raftpb.ConfChangeI) {
	c.store.changing = true
	defer func() { c.store.changing = false }()
	c.members(c.node.ApplyConfChange(change))
}

// renew has the Machine keep its state anew, so that what is kept stays short.
func (c *Core) renew() {
	term, err := c.store.Term(c.state.Applied)
	if err != nil {
		return
	}
	parts := [][]byte{part(partBegin, snapshotAt(c.state.Applied, term, c.store.members, nil))}
	if last, _ := c.store.LastIndex(); last > c.state.Applied {
		rest, err := c.store.Entries(c.state.Applied+1, last+1, math.MaxUint64)
		if err != nil {
			return
		}
		for _, e := range rest {
			parts = append(parts, part(partEntry, e))
		}
	}
	if v, _, _ := c.store.InitialState(); v != nil {
		parts = append(parts, part(partVote, v))
	}
	if c.machine.Renew(parts) == nil && c.state.Applied > keptBehind {
		_ = c.store.Compact(c.state.Applied - keptBehind) // one that is done already is no error
	}
}

// storage is raft's memory of entries. The state for a member that is far behind is made when it is asked for.
type storage struct {
	*raft.MemoryStorage
	c        *Core
	members  *raftpb.ConfState
	changing bool // members is about to be another
}

// InitialState implements raft.Storage, with who takes part by now.
func (s *storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	v, members, err := s.MemoryStorage.InitialState()
	if s.members != nil {
		members = s.members
	}
	return v, members, err
}

// Snapshot implements raft.Storage.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	if s.changing {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	term, err := s.Term(s.c.state.Applied)
	if err != nil {
		return nil, err
	}
	return snapshotAt(s.c.state.Applied, term, s.members, s.c.machine.State()), nil
}
