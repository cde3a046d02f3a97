package observe

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// A committed offset that stands still does not show that a consumer fails on a record. With default settings,
// librdkafka hands over all fetched records of one partition before the next one's, and the Java consumer commits only
// between polls of up to 500 records. These rules therefore judge a partition by all that its owner does.

// maxPollInterval is the clients' default max.poll.interval.ms: the longest that a healthy member processes one batch.
const maxPollInterval = 5 * time.Minute

// activity is what a member has committed in all of its partitions.
type activity struct {
	moved     time.Duration // since it last changed an offset
	committed time.Duration // since it last committed
	backlog   bool          // it is working through records that had waited
}

// activities returns the activity of each owner. Consumers that use assign() count as the one owner -1.
func (g *Group) activities() map[int]activity {
	all, assigned := map[int]activity{}, g.sinceRebalance()
	for _, p := range g.Partitions {
		if !g.Active(p) {
			continue
		}
		a, ok := all[p.Owner]
		if !ok {
			a = activity{moved: assigned, committed: forever}
		}
		if p.Offset >= 0 {
			a.moved, a.committed = min(a.moved, p.Unchanged), min(a.committed, p.Age)
			waited := max(p.Behind, p.Delay) >= stuckAfter/2 || p.Behind < 0 || p.Delay < 0
			a.backlog = a.backlog || p.Unchanged < stuckAfter && waited
		}
		all[p.Owner] = a
	}
	return all
}

// stuck finds a partition whose owner is evidently not just busy.
func stuck(g *Group) *Diagnosis {
	owners, settled := g.activities(), g.sinceRebalance() >= stuckAfter
	evidence := func(p PartitionLag) string {
		a := owners[p.Owner]
		halted := min(a.moved, g.stalled(p)) // before the record arrived, the owner was only idle
		switch {
		case !settled || !g.Active(p) || !overdue(p) || a.backlog:
		case a.moved < stuckAfter:
			return "keeps up with its other partitions, but has left this one for " + humanize.Duration(g.stalled(p))
		case halted-a.committed >= stuckAfter && p.Offset >= 0:
			return "has committed the same offset for " + humanize.Duration(g.stalled(p))
		case halted >= maxPollInterval:
			return "has not committed for " + humanize.Duration(min(a.moved, a.committed))
		}
		return ""
	}
	p, n := g.worst(func(p PartitionLag) bool { return evidence(p) != "" })
	if p == nil || !g.commits() {
		return nil
	}
	at, which := fmt.Sprint("at offset ", p.Offset), "this record or one soon after it"
	if p.Offset < 0 {
		at, which = "before its first commit", "the first record that it has fetched"
	}
	return &Diagnosis{Cause: Stuck, Problem: true, Record: p.record(),
		Text:   fmt.Sprintf("Partition %s%s is stuck %s: %s %s.", p.name(), others(n), at, g.owner(p), evidence(*p)),
		Advice: "The consumer may be failing on " + which + ", or may have paused the partition. Check its log."}
}

// noProgress finds an owner that has been silent for too short a time to tell a failure from a slow batch.
func noProgress(g *Group) *Diagnosis {
	owners := g.activities()
	p, n := g.worst(func(p PartitionLag) bool { return g.Active(p) && overdue(p) && owners[p.Owner].moved >= stuckAfter })
	if p == nil || !g.commits() {
		return nil
	}
	return &Diagnosis{Cause: NoProgress, Record: p.record(),
		Text: fmt.Sprintf("Records wait in partition %s%s, and %s has committed none for %s.",
			p.name(), others(n), g.owner(p), humanize.Duration(min(owners[p.Owner].moved, g.stalled(*p)))),
		Advice: "It may be processing a large batch, committing rarely, or failing on a record. Its log tells which."}
}

// stalled returns how long an overdue partition has had a waiting record without progress.
func (g *Group) stalled(p PartitionLag) time.Duration {
	if p.Offset < 0 {
		return p.Behind
	}
	return min(p.Unchanged, p.Behind, g.sinceRebalance())
}

// commits reports whether the group has a committed offset in what it consumes. Some applications keep theirs elsewhere.
func (g *Group) commits() bool {
	_, n := g.worst(func(p PartitionLag) bool { return g.Active(p) && p.Offset >= 0 })
	return n > 0
}
