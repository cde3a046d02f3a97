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

// generationTerms is the number of terms and entries in a generation. A forced quorum skips the rest of its generation in
// both. Other members may have entries that the survivor lacks; being so far ahead, it sends them a snapshot, which
// replaces those.
const generationTerms = 1_000_000_000

// generationLeap bounds the random number of generations skipped, so that two quorums forced by mistake do not share one.
const generationLeap = 1 << 16

// ForceNewQuorum returns the stored state of a forced quorum, after the other voters are lost for good: this member is the only
// voter, and all its entries count as committed. It passes the unapplied entries to apply; the result belongs to the
// Machine's state after that.
func ForceNewQuorum(self Member, stored [][]byte, apply func(index uint64, data []byte)) (index uint64, records [][]byte, err error) {
	if len(stored) == 0 {
		return 0, nil, ErrNoMember
	}
	s := &storage{MemoryStorage: raft.NewMemoryStorage()}
	if err := s.load(stored); err != nil {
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
	ahead := generationTerms * (1 + rand.Uint64N(generationLeap))
	index, term := last+ahead, max(vote.GetTerm(), newest)+ahead
	return index, [][]byte{
		record(recordSnapshot, snapshotAt(index, term, &raftpb.ConfState{Voters: []uint64{uint64(self)}}, nil)),
		record(recordHardState, &raftpb.HardState{Term: &term, Vote: new(uint64(0)), Commit: &index}),
	}, nil
}
