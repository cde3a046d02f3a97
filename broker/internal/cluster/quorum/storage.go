package quorum

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A stored record is a kind byte followed by a protobuf message of raft:
//
//	1 snapshot    raftpb.Snapshot without data: the index and configuration of the state stored beside it
//	2 entry       raftpb.Entry: replaces the entry at its index and all later ones
//	3 hard state  raftpb.HardState
const (
	recordSnapshot = 1 + iota
	recordEntry
	recordHardState
)

// errRecord marks corrupt stored records.
var errRecord = errors.New("the quorum's stored state is corrupt")

func record(kind byte, m proto.Message) []byte {
	b, err := proto.MarshalOptions{}.MarshalAppend([]byte{kind}, m)
	if err != nil {
		panic(fmt.Sprintf("quorum: cannot encode %v: %v", m, err)) // this package and raft set all fields
	}
	return b
}

// Bootstrap returns the records that a broker stores to bootstrap a cluster, with itself as the only voter.
func Bootstrap(self Member) [][]byte {
	return [][]byte{
		record(recordSnapshot, snapshotAt(1, 1, &raftpb.ConfState{Voters: []uint64{uint64(self)}}, nil)),
		record(recordHardState, &raftpb.HardState{Term: new(uint64(1)), Vote: new(uint64(0)), Commit: new(uint64(1))}),
	}
}

func snapshotAt(index, term uint64, members *raftpb.ConfState, state []byte) *raftpb.Snapshot {
	return &raftpb.Snapshot{Data: state, Metadata: &raftpb.SnapshotMetadata{ConfState: members, Index: &index, Term: &term}}
}

// load restores the storage from stored records. Errors: errRecord.
func (s *storage) load(stored [][]byte) error {
	for i, p := range stored {
		if err := s.loadRecord(p); err != nil {
			return fmt.Errorf("%w: record %d of %d: %w", errRecord, i, len(stored), err)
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

func (s *storage) loadRecord(p []byte) error {
	if len(p) == 0 {
		return errors.New("empty record")
	}
	switch p[0] {
	case recordSnapshot:
		var at raftpb.Snapshot
		if err := proto.Unmarshal(p[1:], &at); err != nil {
			return err
		}
		return s.ApplySnapshot(&at)
	case recordEntry:
		var e raftpb.Entry
		if err := proto.Unmarshal(p[1:], &e); err != nil {
			return err
		}
		if last, _ := s.LastIndex(); e.GetIndex() > last+1 {
			return fmt.Errorf("entry %d follows %d", e.GetIndex(), last)
		}
		return s.Append([]*raftpb.Entry{&e})
	case recordHardState:
		v := new(raftpb.HardState)
		if err := proto.Unmarshal(p[1:], v); err != nil {
			return err
		}
		return s.SetHardState(v)
	}
	return fmt.Errorf("unknown kind %d", p[0])
}
