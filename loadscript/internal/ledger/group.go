package ledger

import (
	"fmt"
	"sync"
)

// commits checks a group's committed offsets in one partition. The next owner must resume from the last commit (L10).
//
//	delivered  0 1 2 3 4 5 6 7          the next owner must start at 6 or later (7 if 6 is a marker);
//	committed              ^ 6          starting at 5 or earlier goes back before the commit
//	a commit of 9 would be beyond what was delivered, and would skip record 8
//
// Redelivery from the committed offset onward is normal. A commit without a response guarantees nothing but may have
// taken effect.
type commits struct {
	mu      sync.Mutex
	known   bool          // a commit was acknowledged
	last    int64         // the last acknowledged commit: the next offset to read
	resumes map[int]int64 // the commit at assignment, for each new owner that has not received a record yet
	highest int64         // the highest commit attempted
	bad     int64
	found   examples
}

// Assigned records that the partition was assigned to a member. Call it before the member fetches its offsets.
func (r *Reader) Assigned(member int, partition int32) {
	c := &r.parts[partition].commits
	c.mu.Lock()
	delete(c.resumes, member)
	if c.known {
		if c.resumes == nil {
			c.resumes = map[int]int64{}
		}
		c.resumes[member] = c.last
	}
	c.mu.Unlock()
}

// Resumed records the first offset that a poll returned to a member for a partition. Only the first call after Assigned
// is checked.
func (r *Reader) Resumed(member int, partition int32, offset int64) {
	c := &r.parts[partition].commits
	c.mu.Lock()
	defer c.mu.Unlock()
	from, pending := c.resumes[member]
	if !pending {
		return
	}
	delete(c.resumes, member)
	if offset < from {
		r.violate(c, partition, offset, from, "delivered again although the group had committed beyond it")
	}
}

// Committing records that a member is about to commit the offset.
func (r *Reader) Committing(partition int32, offset int64) {
	c := &r.parts[partition].commits
	c.mu.Lock()
	c.highest = max(c.highest, offset)
	c.mu.Unlock()
}

// Committed records an acknowledged commit. Report the commits of a partition in the order of their acknowledgement.
func (r *Reader) Committed(partition int32, offset int64) {
	position := r.Position(partition)
	c := &r.parts[partition].commits
	c.mu.Lock()
	defer c.mu.Unlock()
	if offset > position {
		r.violate(c, partition, offset, position, "committed beyond the delivered records, which end at the second offset")
	}
	if c.known && offset < c.last {
		r.violate(c, partition, offset, c.last, "committed below an earlier commit at the second offset")
	}
	c.known, c.last, c.highest = true, offset, max(c.highest, offset)
}

// Stored checks the committed offset that the broker returns after the group has stopped; -1 means none.
func (r *Reader) Stored(partition int32, offset int64) {
	c := &r.parts[partition].commits
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.known && offset < c.last:
		r.violate(c, partition, offset, c.last,
			fmt.Sprintf("the broker returns %d as committed, but had acknowledged the second offset", offset))
	case c.known && offset > c.highest:
		r.violate(c, partition, offset, c.highest, "the broker returns this offset as committed, but no commit exceeded the second offset")
	}
}

// violate records a violation of L10. The caller holds c.mu.
func (r *Reader) violate(c *commits, partition int32, offset, other int64, text string) {
	c.bad++
	c.found.limit = r.topic.opts.Examples
	c.found.add(Example{
		Kind: Offsets, Topic: r.topic.name, Partition: partition, Sequence: -1, Offset: offset, Other: other, Reader: r.name, Text: text,
	})
}

// commitViolations returns the number of L10 violations and adds their examples to found.
func (r *Reader) commitViolations(found *examples) (n int64) {
	for _, p := range r.parts {
		p.commits.mu.Lock()
		n += p.commits.bad
		for _, e := range p.commits.found.list {
			found.add(e)
		}
		p.commits.mu.Unlock()
	}
	return n
}
