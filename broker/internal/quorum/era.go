package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// eras tells histories apart. A generation (era) begins when an operator forces a new quorum (Alone). The abandoned
// voters may come back and elect a leader of their own. There would be two histories, and one would overwrite the other
// when their members meet. So a member that learns of a newer generation
//
//   - ignores it while its own has a leader, because only an operator can choose between the two;
//   - otherwise leaves its own, and accepts only a snapshot from the newer one, by which it switches.
//
// A term's billions are its generation; none has that many terms. Releases without generations count terms the same
// way.
type eras struct {
	newest uint64 // the term of the last applied entry
	heard  uint64 // the newest generation of other members
	quiet  int    // ticks without a leader
	met    bool   // this process has seen a leader itself; passing on hearsay would keep a generation alive for ever
}

// ledTicks is how long a member stays in its generation after the last contact with a leader. It exceeds an election
// plus a broker restart.
const ledTicks = 10 * electionTicks

// EraOf returns the generation of a term.
func EraOf(term uint64) uint64 { return term / eraTerms }

// KeptEra returns the generation of a member's stored parts. It is 0 if they are corrupt, which NewCore reports.
func KeptEra(kept [][]byte) uint64 {
	s := &storage{MemoryStorage: raft.NewMemoryStorage()}
	if s.load(kept) != nil {
		return 0
	}
	last, _ := s.LastIndex()
	term, _ := s.Term(last)
	return EraOf(term)
}

// over reports whether this member has left its generation.
func (e *eras) over() bool { return e.heard > EraOf(e.newest) }

// observe records the generation of other members.
func (e *eras) observe(era uint64) {
	if e.quiet >= ledTicks {
		e.heard = max(e.heard, era)
	}
}

// filter reports whether a message goes to raft. If not, reply is the response to its sender, or nil.
func (e *eras) filter(m *raftpb.Message) (reply *raftpb.Message, ok bool) {
	era, kind := EraOf(m.GetTerm()), m.GetType()
	if era == EraOf(e.newest) && !e.over() {
		if kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat || kind == raftpb.MsgSnap {
			e.quiet, e.met = 0, true
		}
		return nil, true
	}
	if e.observe(era); !e.over() || era < e.heard {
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
