package quorum

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A stored part is a kind byte followed by a protobuf message of raft:
//
//	1 begin  raftpb.Snapshot without data: the index and configuration of the state stored beside it
//	2 entry  raftpb.Entry: replaces the entry at its index and all later ones
//	3 vote   raftpb.HardState
const (
	partBegin = 1 + iota
	partEntry
	partVote
)

// errPart marks corrupt stored parts.
var errPart = errors.New("the quorum's stored state is corrupt")

func part(kind byte, m proto.Message) []byte {
	b, err := proto.MarshalOptions{}.MarshalAppend([]byte{kind}, m)
	if err != nil {
		panic(fmt.Sprintf("quorum: cannot encode %v: %v", m, err)) // this package and raft set all fields
	}
	return b
}

// Found returns the parts that a broker stores to bootstrap a cluster, with itself as the only voter.
func Found(self Member) [][]byte {
	return [][]byte{
		part(partBegin, snapshotAt(1, 1, &raftpb.ConfState{Voters: []uint64{uint64(self)}}, nil)),
		part(partVote, &raftpb.HardState{Term: new(uint64(1)), Vote: new(uint64(0)), Commit: new(uint64(1))}),
	}
}

func snapshotAt(index, term uint64, members *raftpb.ConfState, state []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: state, Metadata: &raftpb.SnapshotMetadata{ConfState: members, Index: &index, Term: &term}}
}

// load restores the storage from stored parts. Errors: errPart.
func (s *storage) load(kept [][]byte) error {
	for i, p := range kept {
		if err := s.loadPart(p); err != nil {
			return fmt.Errorf("%w: part %d of %d: %w", errPart, i, len(kept), err)
		}
	}
	// Older releases could store a commit index beyond the log when they crashed during a snapshot install, and raft
	// panics on that. A lower commit index is always safe.
	if v, _, _ := s.InitialState(); v != nil {
		last, _ := s.LastIndex()
		return s.SetHardState(capCommit(v, last))
	}
	return nil
}

func (s *storage) loadPart(p []byte) error {
	if len(p) == 0 {
		return errors.New("empty part")
	}
	switch p[0] {
	case partBegin:
		var at raftpb.Snapshot
		if err := proto.Unmarshal(p[1:], &at); err != nil {
			return err
		}
		return s.ApplySnapshot(&at)
	case partEntry:
		var e raftpb.Entry
		if err := proto.Unmarshal(p[1:], &e); err != nil {
			return err
		}
		if last, _ := s.LastIndex(); e.GetIndex() > last+1 {
			return fmt.Errorf("entry %d follows %d", e.GetIndex(), last)
		}
		return s.Append([]*raftpb.Entry{&e})
	case partVote:
		v := new(raftpb.HardState)
		if err := proto.Unmarshal(p[1:], v); err != nil {
			return err
		}
		return s.SetHardState(v)
	}
	return fmt.Errorf("unknown kind %d", p[0])
}
