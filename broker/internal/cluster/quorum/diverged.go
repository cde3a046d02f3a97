package quorum

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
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

// committed reports whether an index is committed and stored.
func (c *Core) committed(index uint64) bool { return index > 0 && index <= c.commitIndex() }

// commitIndex returns the last index that is committed and stored. raft's own commit index may be ahead of the storage.
func (c *Core) commitIndex() uint64 {
	last, _ := c.store.LastIndex()
	return min(max(c.state.Applied, c.storedCommit, c.provenCommit), last)
}

// Raft elects the candidate whose last entry has the later term, also if that is from a history that the majority has lost.
// All other voters would then have diverged. So a vote names the voter's last committed entry in its context, and a candidate
// counts the vote only if it has that entry. Within one history, a candidate that lacks it cannot win anyway. Older releases
// neither set nor read the context of a vote.

func grantsVote(m *raftpb.Message) bool {
	return (m.GetType() == raftpb.MsgPreVoteResp || m.GetType() == raftpb.MsgVoteResp) && !m.GetReject()
}

// positionSize is the size of an index and a term in the context of a vote. A checksum follows unless the entry is compacted.
const positionSize = 16

// lastCommit returns the context of a vote.
func (c *Core) lastCommit() []byte {
	index := c.commitIndex()
	term, err := c.store.Term(index)
	if err != nil {
		return nil
	}
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, index), term), c.checksum(index)...)
}

// checksum returns that of a stored entry's contents, or nil if the entry is compacted.
func (c *Core) checksum(index uint64) []byte {
	own, err := c.store.Entries(index, index+1, math.MaxUint64)
	if err != nil || len(own) != 1 {
		return nil
	}
	return binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(own[0].GetData()))
}

// lacksCommitOfVoter reports whether a message is a vote that this member must not count.
func (c *Core) lacksCommitOfVoter(m *raftpb.Message) bool {
	context := m.GetContext()
	if !grantsVote(m) || len(context) < positionSize {
		return false
	}
	index, term, sum := binary.BigEndian.Uint64(context), binary.BigEndian.Uint64(context[8:]), context[positionSize:]
	if last, _ := c.store.LastIndex(); index > last {
		return true
	}
	ownTerm, err := c.store.Term(index)
	if err != nil {
		return c.committedOther(index, term)
	}
	ownSum := c.checksum(index)
	return ownTerm != term || len(sum) > 0 && len(ownSum) > 0 && !bytes.Equal(sum, ownSum)
}

// reportRefusedVote logs, once per term, why this member does not get elected.
func (c *Core) reportRefusedVote(m *raftpb.Message) {
	if c.refusedIn != m.GetTerm() {
		c.refusedIn = m.GetTerm()
		c.log.Warn("another voter has committed metadata that this broker lacks, as after a restore from snapshots of different ages; "+
			"this broker waits until the other voters elect a controller. If they cannot, run `streambus log repair --new-quorum` on one of them",
			"member", Member(m.GetFrom()))
	}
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
