package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// generations tells histories apart. A generation begins when an operator forces a new quorum (ForceNewQuorum). The abandoned
// voters may come back and elect a leader of their own. There would be two histories, and one would overwrite the other
// when their members meet. So a member that learns of a newer generation
//
//   - ignores it while its own has a leader, because only an operator can choose between the two;
//   - otherwise leaves its own, and accepts only a snapshot from the newer one, by which it switches.
//
// A term's billions are its generation; none has that many terms. Releases without generations count terms the same
// way.
type generations struct {
	newest uint64 // the term of the last applied entry
	heard  uint64 // the newest generation of other members
	quiet  int    // ticks without a leader
	met    bool   // this process has seen a leader itself; passing on hearsay would keep a generation alive for ever
}

// leaderlessTicks is how long a member stays in its generation after the last contact with a leader. It exceeds an election
// plus a broker restart.
const leaderlessTicks = 10 * electionTicks

// GenerationOf returns the generation of a term.
func GenerationOf(term uint64) uint64 { return term / generationTerms }

// StoredGeneration returns the generation of a member's stored records. It is 0 if they are corrupt, which NewCore reports.
func StoredGeneration(stored [][]byte) uint64 {
	s := &storage{MemoryStorage: raft.NewMemoryStorage()}
	if s.load(stored) != nil {
		return 0
	}
	last, _ := s.LastIndex()
	term, _ := s.Term(last)
	return GenerationOf(term)
}

// over reports whether this member has left its generation.
func (e *generations) over() bool { return e.heard > GenerationOf(e.newest) }

// observe records the generation of other members.
func (e *generations) observe(generation uint64) {
	if e.quiet >= leaderlessTicks {
		e.heard = max(e.heard, generation)
	}
}

// filter reports whether a message goes to raft. If not, reply is the response to its sender, or nil.
func (e *generations) filter(m *raftpb.Message) (reply *raftpb.Message, ok bool) {
	generation, kind := GenerationOf(m.GetTerm()), m.GetType()
	if generation == GenerationOf(e.newest) && !e.over() {
		if kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat || kind == raftpb.MsgSnap {
			e.quiet, e.met = 0, true
		}
		return nil, true
	}
	e.observe(generation)
	if !e.over() || generation < e.heard {
		return nil, false
	}
	reply = &raftpb.Message{To: new(m.GetFrom()), From: new(m.GetTo()), Term: new(m.GetTerm())}
	switch kind {
	case raftpb.MsgSnap:
		return nil, true
	case raftpb.MsgApp: // rejects all earlier entries, so the leader sends a snapshot
		reply.Type, reply.Index, reply.Reject, reply.RejectHint = raftpb.MsgAppResp.Enum(), new(m.GetIndex()), new(true), new(uint64(0))
	case raftpb.MsgHeartbeat:
		reply.Type, reply.Context = raftpb.MsgHeartbeatResp.Enum(), m.GetContext()
	default:
		return nil, false
	}
	return reply, false
}
