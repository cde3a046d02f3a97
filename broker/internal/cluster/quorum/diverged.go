package quorum

import (
	"bytes"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// contradicts reports whether a message proves that its sender lacks entries that this member has committed. The leader of
// this or a later term has all of those (Raft's leader completeness), so raft does not compare them: it would acknowledge
// the other history, and apply it on top of its own.
func (c *Core) contradicts(m *raftpb.Message) bool {
	kind := m.GetType()
	if kind != raftpb.MsgApp && kind != raftpb.MsgSnap || m.GetTerm() < c.node.BasicStatus().GetTerm() ||
		GenerationOf(m.GetTerm()) != GenerationOf(c.generations.newest) {
		return false
	}
	if kind == raftpb.MsgSnap {
		at := m.GetSnapshot().GetMetadata()
		return c.committedOther(at.GetIndex(), at.GetTerm())
	}
	for _, e := range m.GetEntries() {
		if c.committedOther(e.GetIndex(), e.GetTerm()) || c.committedOtherData(e) {
			return true
		}
	}
	return m.GetLogTerm() > 0 && c.committedOther(m.GetIndex(), m.GetLogTerm())
}

// committedOther reports whether this member is known to have committed an entry of another term at an index.
func (c *Core) committedOther(index, term uint64) bool {
	if !c.committed(index) {
		return false
	}
	if own, err := c.store.Term(index); err == nil {
		return own != term
	}
	first, _ := c.store.FirstIndex() // the entry is compacted, but terms never decrease
	later, err := c.store.Term(first - 1)
	return err == nil && index < first && later < term
}

// committedOtherData is committedOther for an entry's contents: voters that have forgotten a term use it again.
func (c *Core) committedOtherData(e *raftpb.Entry) bool {
	if !c.committed(e.GetIndex()) {
		return false
	}
	own, err := c.store.Entries(e.GetIndex(), e.GetIndex()+1, math.MaxUint64)
	return err == nil && len(own) == 1 && !bytes.Equal(own[0].GetData(), e.GetData())
}

// committed reports whether an index is committed and stored. raft's own commit index may be ahead of the storage.
func (c *Core) committed(index uint64) bool {
	last, _ := c.store.LastIndex()
	return index > 0 && index <= min(max(c.state.Applied, c.storedCommit, c.provenCommit), last)
}

// lastProven returns the last stored entry beyond the stored commit index for which wasApplied holds, or 0.
func (c *Core) lastProven(wasApplied func(data []byte) bool) uint64 {
	last, _ := c.store.LastIndex()
	from := max(c.state.Applied, c.storedCommit) + 1
	if wasApplied == nil || from > last {
		return 0
	}
	entries, _ := c.store.Entries(from, last+1, math.MaxUint64) // the range is stored
	for _, e := range slices.Backward(entries) {
		if data := e.GetData(); e.GetType() == raftpb.EntryNormal && len(data) >= proposalHeader && wasApplied(data[proposalHeader:]) {
			return e.GetIndex()
		}
	}
	return 0
}
