package ledger

import (
	"fmt"
	"maps"
)

// newestOfKey is the highest offset of a key that a member has received.
type newestOfKey struct{ offset, at int64 }

// VerifyKeyOrder makes the group verify L13. Call it before the first delivery.
//
// Responses may be slow, so the order in which records arrive proves nothing. Two things do. A fetch that was sent after
// a record arrived acquires an earlier one with its key. Or a record arrives before any member has tried to finish an
// earlier one with its key, which the broker then still lets a member finish.
func (g *ShareGroup) VerifyKeyOrder() {
	for i := range g.parts {
		g.parts[i].newest = map[string]newestOfKey{}
	}
}

// keyDelivered notes a delivery of a key. The caller holds mu.
func (g *ShareGroup) keyDelivered(d Delivery) {
	p := &g.parts[d.Partition]
	if p.newest == nil || d.Key == nil {
		return
	}
	switch newest, known := p.newest[string(d.Key)]; {
	case !known || d.Offset > newest.offset:
		p.newest[string(d.Key)] = newestOfKey{d.Offset, d.Received}
	case d.Offset < newest.offset && d.Requested > newest.at:
		g.outOfOrder(d.Partition, d.Offset, fmt.Sprintf("delivered after offset %d, which has the same key", newest.offset))
	}
}

// overtakenBy returns a later offset with the key of an unfinished record that has been delivered, or 0.
func (p *sharePart) overtakenBy(offset int64, a *attempts) int64 {
	if newest := p.newest[a.key]; a.keyed && newest.offset > offset {
		return newest.offset
	}
	return 0
}

// forgetKeys bounds the memory for keys: it drops those whose records are all below the start offset.
func (p *sharePart) forgetKeys() {
	maps.DeleteFunc(p.newest, func(_ string, n newestOfKey) bool { return n.offset < p.start })
}

func (g *ShareGroup) outOfOrder(partition int32, offset int64, text string) {
	if added, _ := g.parts[partition].disordered.insert(offset, offset); added {
		g.counts.OutOfKeyOrder++
		g.examples.add(g.newExample(KeyOrder, partition, offset, text))
	}
}
