package mirror

import "slices"

// commit is a committed offset. Its leader epoch is not mirrored: the clusters count epochs independently.
type commit struct {
	offset   int64 // -1 if there is none
	metadata string
}

var noCommit = commit{offset: -1}

// position is all that decides about one group's offset in one partition.
type position struct {
	partitionID
	source, target commit
	claimed        []int64 // offsets that a mirror has committed on the target, or was about to
	inherited      bool    // the topic may have mirrored offsets that nothing claims
	sourceStart    int64
	targetStart    int64
	targetEnd      int64
}

// group is a consumer group or share group with offsets in mirrored partitions.
type group struct {
	name          string
	share         bool
	settings      []settingDifference // of a share group that has not moved
	finished      int64               // records above a share group's start offsets that are finished on the source
	positions     []position
	unavailable   []position // in partitions with errors; only their claims are known
	onSource      bool       // the source lists it
	sourceMembers bool
	targetMembers bool
	moved         bool // according to the state
	deleted       bool // on the target since it moved, so it follows the source again
	err           error
}

// want is the commit that continues on the target where the group is on the source.
func (p position) want() commit {
	c := p.source
	if c.offset >= p.sourceStart && c.offset < p.targetStart {
		c.offset = p.targetStart // in range on the source, so it must not trigger auto.offset.reset on the target
	}
	return c
}

// next is the commit that the target can take now. Unless final says that the source has no further records, it is at
// most the target's end, because a consumer would find a later offset out of range.
func (p position) next(final bool) commit {
	if want := p.want(); final || want.offset <= p.targetEnd {
		return want
	}
	return commit{offset: p.targetEnd}
}

// foreign reports whether a consumer or an operator, not a mirror, has committed the target's offset.
func (p position) foreign() bool {
	switch {
	case p.target == noCommit || p.target.offset == p.want().offset || p.claims(p.target.offset):
		return false
	case p.inherited && len(p.claimed) == 0:
		return p.target.offset > p.want().offset // a lower offset is one that has not been updated yet
	}
	return true
}

func (p position) claims(offset int64) bool { return slices.Contains(p.claimed, offset) }

// hasMoved reports whether the group consumes, or has consumed, from the target.
func (g *group) hasMoved() bool {
	moved := (g.moved && !g.deleted) || g.targetMembers
	for _, p := range g.positions {
		moved = moved || p.foreign()
	}
	return moved
}

type offsetAction int

const (
	offsetEqual   offsetAction = iota
	offsetClaim                // equal, but the state does not say that the offset is the mirror's
	offsetCommit               // commit next on the target
	offsetDelete               // the source has no offset any more
	offsetWait                 // the group is at the end of the records that the target has so far
	offsetKeep                 // the group has moved, and the target's offset stands
	offsetBlocked              // the source is ahead, but the target refuses commits while the group has members
	offsetBehind               // the group has consumed on both clusters, and got further on the source
)

// planOffset decides about one position of a group.
func planOffset(p position, moved, targetMembers, final bool) offsetAction {
	want := p.want()
	switch {
	case want == p.target:
		if want != noCommit && !moved && !p.claims(want.offset) {
			return offsetClaim
		}
		return offsetEqual
	case moved && want.offset <= p.target.offset:
		return offsetKeep
	case p.foreign() && p.claims(want.offset):
		return offsetKeep // the source has not changed since it was mirrored, so the target was rewound on purpose
	case p.foreign():
		return offsetBehind
	case targetMembers:
		return offsetBlocked
	case want == noCommit:
		return offsetDelete
	case p.next(final) != want && p.target.offset >= p.targetEnd:
		return offsetWait
	}
	return offsetCommit
}

// frozen reports whether a group goes on consuming from the source while its offset on the target no longer follows.
func (g *group) frozen(p position) bool {
	switch planOffset(p, g.hasMoved(), g.targetMembers, true) {
	case offsetBlocked, offsetBehind:
		return true
	case offsetKeep:
		return p.source != noCommit && (g.sourceMembers || !p.claims(p.want().offset))
	}
	return false
}
