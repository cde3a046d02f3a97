package quorum

import (
	"cmp"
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

// Member is the Raft ID of one data directory (Q5). 0 means none.
type Member uint64

var (
	// ErrNotLeader means that a proposal is not committed and never will be.
	ErrNotLeader = errors.New("this broker is not the quorum's leader")
	// ErrUnknown means that this member lost leadership and did not learn a proposal's outcome in time. It may still
	// commit.
	ErrUnknown = errors.New("the outcome of the change is unknown")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the quorum is closed")
	// ErrLostEntries means that this member has lost entries that it had acknowledged (Q1), and possibly votes. It must
	// leave the quorum.
	ErrLostEntries = errors.New("this broker's metadata log lacks entries that it had acknowledged: its data directory was restored from a backup, or its disk lost flushed writes. " +
		"The quorum relies on those entries; restart the broker, and it rejoins as a new member")
	// ErrDiverged means that this member has committed entries that the leader lacks, so a majority has lost them (Q1). It
	// must leave the quorum.
	ErrDiverged = errors.New("this broker's metadata log has committed entries that the quorum's leader lacks: the other voters were restored from older backups, or their disks lost flushed writes. " +
		"Restart the broker, and it sets its metadata aside and rejoins as a new member")
)

// MustRejoin reports whether an error says that a member's log cannot be used in its quorum.
func MustRejoin(err error) bool { return errors.Is(err, ErrLostEntries) || errors.Is(err, ErrDiverged) }

// Machine is the replicated state machine together with the member's stable storage. One goroutine calls its methods.
type Machine interface {
	// Append appends records atomically, and returns when they are durable. After an error it is called again.
	Append(records [][]byte) error
	// Apply applies the next committed entry. It must be quick.
	Apply(index uint64, data []byte)
	// State returns a snapshot of everything applied.
	State() []byte
	// NeedsSnapshot reports whether the Machine wants a SaveSnapshot.
	NeedsSnapshot() bool
	// SaveSnapshot replaces everything stored by a snapshot of the current state and these records. After an error it is retried
	// later.
	SaveSnapshot(records [][]byte) error
	// Restore replaces the state by the leader's snapshot, and stores it as SaveSnapshot does. After an error it is called
	// again.
	Restore(index uint64, state []byte, records [][]byte) error
}

// State is a member's view of the quorum.
type State struct {
	Leader           Member // 0 if none is known
	Term             uint64
	Generation       uint64 // the generation of the applied entries
	HadLeader        bool   // that generation has a leader, or had one recently
	Leads            bool   // this member leads and may decide (Q3)
	Applied          uint64
	Voters, Learners []Member // learners replicate the log and do not vote
	Joint            bool     // a change of voters is in progress: the outgoing voters still need a majority too
}

// Epoch returns the term within the generation. Clients see this, because their epochs have 31 bits.
func (s State) Epoch() int32 { return int32(s.Term % generationTerms) }

// Progress is a member's replication state as the leader sees it.
type Progress struct {
	Member  Member
	Learner bool
	Match   uint64 // the last entry that it has stored
	Active  bool   // it responded recently
}

// Core is a member without a clock or goroutine. Calls feed it time and messages, and Work carries out the
// consequences.
type Core struct {
	self         Member
	machine      Machine
	send         func(Member, []byte)
	log          *slog.Logger
	node         *raft.RawNode
	store        *storage
	pending      *raft.Ready // a Ready that could not be stored yet
	state        State
	generations  generations
	storedCommit uint64 // the stored commit index
	provenCommit uint64 // the last entry beyond it for which Options.WasApplied held at the start
	// of the last proposal; starts at random, so that it cannot match one from before a restart
	seq           uint64
	waiting       map[uint64]proposal // by seq
	onStateChange func()              // called when the State may have changed and Work is about to block on the disk
	unusable      error               // ErrLostEntries, ErrDiverged or nil
	refusedIn     uint64              // the term of the last vote that reportRefusedVote has logged
	campaignIn    int                 // ticks until it campaigns after losing the leader; 0: not scheduled
	leaderless    int                 // ticks without a leader
}

type proposal struct{ done func(index uint64, err error) }

// proposalHeader is the size of an entry's prefix: the proposing member and its seq.
const proposalHeader = 16

// Options configure a Core or a Quorum.
type Options struct {
	Self       Member               // required
	Machine    Machine              // required
	Stored     [][]byte             // the records that the Machine has stored, in order; empty for a member that has yet to join
	Send       func(Member, []byte) // required; must not block, and may drop messages; a Quorum calls it concurrently
	Generation uint64               // the generation that this member joins
	HadLeader  bool                 // that generation had a leader recently
	Logger     *slog.Logger         // default: discard
	// WasApplied reports whether the Machine has durable proof that it applied an entry before the restart. The stored
	// commit index lags behind, because it is written only with the next entry. It may be nil.
	WasApplied func(data []byte) bool
}

// electionTicks is the election timeout in ticks.
const electionTicks = 10

// missedTicks is how long a proposer waits for the next leader, whose first entry settles the proposal. There is
// usually one much sooner, but this member may be cut off from it.
const missedTicks = 5 * electionTicks

// maxAppendBytes is roughly the most that one call of Machine.Append gets.
const maxAppendBytes = 1 << 20

// retainedEntries is how many applied entries stay in memory for lagging members. Those further behind get a snapshot.
const retainedEntries = 1000

// NewCore restores a member from its stored records. Errors: errRecord.
func NewCore(o Options) (*Core, error) {
	c := &Core{self: o.Self, machine: o.Machine, send: o.Send, seq: rand.Uint64(), waiting: map[uint64]proposal{}, onStateChange: func() {}}
	c.log = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	c.store = &storage{MemoryStorage: raft.NewMemoryStorage(), c: c}
	if err := c.store.load(o.Stored); err != nil {
		return nil, err
	}
	first, _ := c.store.FirstIndex()
	c.state.Applied = first - 1
	c.generations.newest, _ = c.store.Term(c.state.Applied)
	c.generations.heard = o.Generation
	if !o.HadLeader || c.generations.over() {
		c.generations.quiet = leaderlessTicks
	}
	vote, members, _ := c.store.InitialState()
	c.storedCommit = vote.GetCommit()
	c.provenCommit = c.lastProven(o.WasApplied)
	c.setMembers(members)
	var err error
	c.node, err = raft.NewRawNode(&raft.Config{
		ID: uint64(o.Self), ElectionTick: electionTicks, HeartbeatTick: 1, Storage: c.store, Applied: c.state.Applied,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64, MaxUncommittedEntriesSize: 64 << 20,
		PreVote: true, CheckQuorum: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: logger{o.Logger},
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRecord, err)
	}
	return c, nil
}

// isSoleCandidate reports whether this member is the only voter and does not lead yet.
func (c *Core) isSoleCandidate() bool {
	return !c.generations.over() && slices.Equal(c.state.Voters, []Member{c.self}) &&
		len(c.store.members.GetVotersOutgoing()) == 0 && c.node.BasicStatus().Lead == 0
}

// setMembers records the configuration.
func (c *Core) setMembers(s *raftpb.ConfState) {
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

// State returns the state after the last Work. Callers must not modify its slices.
func (c *Core) State() State { return c.state }

// Tick advances time by a tenth of the election timeout.
func (c *Core) Tick() {
	if c.generations.over() {
		c.failProposals(ErrUnknown)
		return
	}
	c.generations.quiet++
	c.node.Tick()
	c.leaderless++
	if c.state.Leader != 0 {
		c.leaderless = 0
	}
	if c.leaderless == missedTicks {
		c.failProposals(ErrUnknown)
	}
	if c.campaignIn == 0 {
		return
	}
	c.campaignIn--
	if c.campaignIn == 0 {
		c.campaign()
	}
}

// Step handles a message from another member, and ignores an invalid one.
func (c *Core) Step(message []byte) {
	m := new(raftpb.Message)
	if proto.Unmarshal(message, m) != nil || m.GetTo() != uint64(c.self) || raft.IsLocalMsg(m.GetType()) {
		return
	}
	reply, ok := c.generations.filter(m)
	switch last, _ := c.store.LastIndex(); {
	case !ok && reply == nil:
	// pending configuration changes would be applied on top of it; the leader resends it
	case m.GetType() == raftpb.MsgSnap && c.pending != nil:
	// a heartbeat commits only what this member has acknowledged
	case m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > last:
		c.unusable = ErrLostEntries
	case ok && c.contradicts(m):
		c.unusable = ErrDiverged
	case ok && c.lacksCommitOfVoter(m):
		c.reportRefusedVote(m)
	case ok:
		_ = c.node.Step(m) // an unknown peer or a missing leader; raft recovers by itself
	default:
		c.send(Member(m.GetFrom()), encode(reply))
	}
}

// IsResponse reports whether a message is a follower's response to its leader. Other messages, such as vote requests, also
// come from members that receive nothing.
func IsResponse(message []byte) bool {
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

// typeField is the protobuf field number of a message's type.
const typeField = 1

// paddingField is a protobuf field number that raft does not use, so receivers skip it.
const paddingField = 1000

// Pad pads a message by that many bytes without changing its meaning.
func Pad(message []byte, by int) []byte {
	return protowire.AppendBytes(protowire.AppendTag(slices.Clip(message), paddingField, protowire.BytesType), make([]byte, by))
}

// Propose proposes an entry that was decided in a term, and fails if the term has ended. done is called exactly once
// (Q4), by Work, by Tick or immediately, and must not call the Core.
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

// Change proposes new voters and learners. It does nothing on a follower or during another change; the caller retries.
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

// TransferLeader transfers leadership to another voter.
func (c *Core) TransferLeader(to Member) { c.node.TransferLeader(uint64(to)) }

// ReportExited reports that a member's process has certainly exited. If that was the leader, the first of the other voters
// campaigns at once instead of waiting for the election timeout: terms and votes make elections safe, not the wait. The
// others follow one by one, in case the first is down too.
func (c *Core) ReportExited(m Member) {
	if c.state.Leader != m || m == c.self || c.campaignIn > 0 {
		return
	}
	others := slices.DeleteFunc(slices.Clone(c.state.Voters), func(v Member) bool { return v == m })
	switch place := slices.Index(others, c.self); place {
	case -1:
	case 0:
		c.campaign()
	default:
		c.campaignIn = 2 * place
	}
}

// campaign starts an election as if the known leader had transferred leadership to this member. Without a known leader
// it starts with a pre-vote, as raft would after the timeout.
func (c *Core) campaign() {
	if c.generations.over() {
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
	_ = c.node.Step(timeoutNow(Member(status.Lead), c.self, status.GetTerm()))
}

// timeoutNow returns the message by which a leader makes another member campaign.
func timeoutNow(leader, to Member, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), To: new(uint64(to)), From: new(uint64(leader)), Term: &term}
}

// Members returns the progress of all members, or nil on a follower.
func (c *Core) Members() (all []Progress) {
	if !c.state.Leads {
		return nil
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		all = append(all, Progress{Member(id), !slices.Contains(c.state.Voters, Member(id)), p.Match,
			p.RecentActive || Member(id) == c.self})
	})
	return all
}

// Work stores, sends and applies what is pending. After a Machine's error it must be called again, and the member is
// silent until it succeeds. An error for which MustRejoin holds is final.
func (c *Core) Work() error {
	if c.unusable != nil {
		return c.unusable
	}
	for {
		if c.pending == nil {
			if !c.node.HasReady() && c.isSoleCandidate() {
				_ = c.node.Campaign() // no need to wait for the timeout
			}
			if !c.node.HasReady() {
				break
			}
			ready := c.node.Ready()
			c.pending = &ready
			c.refreshState() // a member that blocks on its disk must not keep believing that it leads
			c.onStateChange()
		}
		if err := c.persist(c.pending); err != nil {
			// a long silence ends its leadership, and proposers must not wait for the disk
			c.refreshState()
			if c.state.Leader != c.self {
				c.failProposals(ErrUnknown)
			}
			return err
		}
		ready := c.pending
		c.pending = nil
		snapshots := c.sendAll(ready.Messages)
		for _, e := range ready.CommittedEntries {
			c.apply(e)
		}
		c.node.Advance(*ready)
		for _, to := range snapshots { // raft finds out by itself whether it arrived
			c.node.ReportSnapshot(uint64(to), raft.SnapshotFinish)
		}
		c.refreshState()
	}
	c.refreshState()
	if c.machine.NeedsSnapshot() {
		c.compact()
	}
	return nil
}

// failProposals completes all pending proposals with err.
func (c *Core) failProposals(err error) {
	for seq, p := range c.waiting {
		delete(c.waiting, seq)
		p.done(0, err)
	}
}

// refreshState updates the leader and term.
func (c *Core) refreshState() {
	s := c.node.BasicStatus()
	if Member(s.Lead) != c.state.Leader {
		c.campaignIn = 0
		// the first candidate may lack entries and lose
		if place := slices.Index(c.state.Voters, c.self); s.Lead == 0 && place >= 0 {
			c.campaignIn = 2 * (place + 1)
		}
	}
	c.state.Leader, c.state.Term = Member(s.Lead), s.GetTerm()
	if c.state.Leader == c.self {
		c.generations.quiet, c.generations.met = 0, true
	}
	c.state.Generation, c.state.HadLeader = GenerationOf(c.generations.newest), c.generations.met && c.generations.quiet < leaderlessTicks
	c.state.Leads = c.generations.newest == c.state.Term && c.state.Leader == c.self
}

// persist makes a Ready's snapshot, entries and hard state durable (Q1).
func (c *Core) persist(r *raft.Ready) error {
	var records [][]byte
	if s := r.Snapshot; !raft.IsEmptySnap(s) {
		at := s.GetMetadata()
		begin := [][]byte{record(recordSnapshot, snapshotAt(at.GetIndex(), at.GetTerm(), at.GetConfState(), nil))}
		if r.HardState != nil { // its commit index may cover entries that only the next write stores
			begin = append(begin, record(recordHardState, capCommit(r.HardState, at.GetIndex())))
		} else if v, _, _ := c.store.InitialState(); v != nil {
			begin = append(begin, record(recordHardState, v))
		}
		if err := c.machine.Restore(at.GetIndex(), s.GetData(), begin); err != nil {
			return err
		}
		_ = c.store.ApplySnapshot(snapshotAt(at.GetIndex(), at.GetTerm(), at.GetConfState(), nil)) // raft ignores an older one
		c.setMembers(at.GetConfState())
		c.state.Applied, c.generations.newest = at.GetIndex(), at.GetTerm()
		r.Snapshot = nil            // not to be repeated if a later step fails
		c.failProposals(ErrUnknown) // the snapshot may include local proposals
	}
	old, _, _ := c.store.InitialState()
	vote := r.HardState
	if vote == nil {
		vote = old
	}
	size := 0
	for _, e := range r.Entries {
		p := record(recordEntry, e)
		if size += len(p); size > maxAppendBytes && len(records) > 0 {
			if err := c.machine.Append(append(records, record(recordHardState, capCommit(vote, e.GetIndex()-1)))); err != nil {
				return err
			}
			records, size = nil, len(p)
		}
		records = append(records, p)
	}
	if len(records) > 0 || old.GetTerm() != vote.GetTerm() || old.GetVote() != vote.GetVote() || c.changesMembers(r) {
		if err := c.machine.Append(append(records, record(recordHardState, vote))); err != nil {
			return err
		}
		c.storedCommit = vote.GetCommit()
	}
	_ = c.store.SetHardState(vote)
	return c.store.Append(r.Entries)
}

// capCommit returns the hard state with a commit index of at most index.
func capCommit(v *raftpb.HardState, index uint64) *raftpb.HardState {
	return &raftpb.HardState{Term: new(v.GetTerm()), Vote: new(v.GetVote()), Commit: new(min(v.GetCommit(), index))}
}

// changesMembers reports whether a configuration change is about to be applied that a restart would not know to be
// committed. The commit index is otherwise not worth a flush, but a member that reverted to fewer voters could elect
// itself with them.
func (c *Core) changesMembers(r *raft.Ready) bool {
	return slices.ContainsFunc(r.CommittedEntries, func(e *raftpb.Entry) bool {
		return e.GetType() != raftpb.EntryNormal && e.GetIndex() > c.storedCommit
	})
}

// sendAll sends messages, and returns the recipients of snapshots.
func (c *Core) sendAll(messages []*raftpb.Message) (snapshots []Member) {
	for _, m := range messages {
		if grantsVote(m) {
			m.Context = c.lastCommit()
		}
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

// apply applies a committed entry.
func (c *Core) apply(e *raftpb.Entry) {
	if e.GetTerm() > c.generations.newest { // an older term's proposal precedes this entry or is lost
		c.failProposals(ErrNotLeader)
	}
	c.state.Applied, c.generations.newest = e.GetIndex(), e.GetTerm()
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
	if len(data) < proposalHeader { // the empty entry that starts a term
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

// changeMembers applies a configuration change. raft may ask for a snapshot meanwhile, which would have the old
// configuration.
func (c *Core) changeMembers(change raftpb.ConfChangeI) {
	c.store.changing = true
	defer func() { c.store.changing = false }()
	c.setMembers(c.node.ApplyConfChange(change))
}

// compact replaces the stored log by a snapshot.
func (c *Core) compact() {
	term, err := c.store.Term(c.state.Applied)
	if err != nil {
		return
	}
	records := [][]byte{record(recordSnapshot, snapshotAt(c.state.Applied, term, c.store.members, nil))}
	if last, _ := c.store.LastIndex(); last > c.state.Applied {
		rest, err := c.store.Entries(c.state.Applied+1, last+1, math.MaxUint64)
		if err != nil {
			return
		}
		for _, e := range rest {
			records = append(records, record(recordEntry, e))
		}
	}
	if v, _, _ := c.store.InitialState(); v != nil {
		records = append(records, record(recordHardState, v))
	}
	if c.machine.SaveSnapshot(records) == nil && c.state.Applied > retainedEntries {
		_ = c.store.Compact(c.state.Applied - retainedEntries) // already compacted is fine
	}
}

// storage is raft's in-memory log. It builds a snapshot only when a lagging member needs one.
type storage struct {
	*raft.MemoryStorage
	c        *Core
	members  *raftpb.ConfState
	changing bool // a configuration change is being applied
}

// InitialState implements raft.Storage, with the current configuration.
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
