package quorum

import (
	"errors"
	"math"
	"math/rand/v2"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// ErrNoMember means that a data directory belongs to no quorum.
var ErrNoMember = errors.New("this broker is not a member of a cluster")

// eraTerms is the number of terms and entries in a generation. A forced quorum skips the rest of its generation in
// both. Other members may have entries that the survivor lacks; being so far ahead, it sends them a snapshot, which
// replaces those.
const eraTerms = 1_000_000_000

// eraLeap bounds the random number of generations skipped, so that two quorums forced by mistake do not share one.
const eraLeap = 1 << 16

// Alone returns the stored state of a forced quorum, after the other voters are lost for good: this member is the only
// voter, and all its entries count as committed. It passes the unapplied entries to apply; the result belongs to the
// Machine's state after that.
func Alone(self Member, kept [][]byte, apply func(index uint64, data []byte)) (index uint64, parts [][]byte, err error) {
	if len(kept) == 0 {
		return 0, nil, ErrNoMember
	}
	s := &storage{MemoryStorage: raft.NewMemoryStorage()}
	if err := s.load(kept); err != nil {
		return 0, nil, err
	}
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	if last >= first {
		entries, err := s.Entries(first, last+1, math.MaxUint64)
		if err != nil {
			return 0, nil, err
		}
		for _, e := range entries {
			if e.GetType() == raftpb.EntryNormal && len(e.GetData()) >= proposalHeader {
				apply(e.GetIndex(), e.GetData()[proposalHeader:])
			}
		}
	}
	newest, err := s.Term(last)
	if err != nil {
		return 0, nil, err
	}
	vote, _, _ := s.InitialState()
	ahead := eraTerms * (1 + rand.Uint64N(eraLeap))
	index, term := last+ahead, max(vote.GetTerm(), newest)+ahead
	return index, [][]byte{
		part(partBegin, snapshotAt(index, term, &raftpb.ConfState{Voters: []uint64{uint64(self)}}, nil)),
		part(partVote, &raftpb.HardState{Term: &term, Vote: new(uint64(0)), Commit: &index}),
	}, nil
}
