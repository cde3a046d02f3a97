package verify

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
)

// Core decides when a broker compares the replicas of the partitions that it leads, and what follows from the results. It
// has no I/O, clock or goroutine, and is not safe for concurrent use. Its shell calls Follow with each new image, and steps
// the Runs of Claim until their comparisons are ready for Finish.
type Core struct {
	node     int32
	interval time.Duration
	began    time.Time

	image     *meta.Image // the image that the tasks reflect
	tasks     byPartition[*task]
	findings  byPartition[*finding]
	inquiries map[string]*inquiry               // by the directories of the local pending copies
	replaced  map[decisions.Partition]time.Time // when local replicas were outvoted and left the ISR
	results   map[string]int64                  // counts by the results of package status
}

// NewCore returns the Core of a broker. interval is the time between a partition's comparisons in the background; 0: none.
func NewCore(node int32, interval time.Duration, now time.Time) *Core {
	return &Core{node: node, interval: interval, began: now, tasks: byPartition[*task]{}, findings: byPartition[*finding]{},
		replaced: map[decisions.Partition]time.Time{}, results: map[string]int64{}}
}

// byPartition is a map from which a topic can be removed without knowing its partitions.
type byPartition[T any] map[meta.UUID]map[int32]T

func (m byPartition[T]) get(p decisions.Partition) T { return m[p.Topic][p.Index] }

func (m byPartition[T]) put(p decisions.Partition, v T) {
	if m[p.Topic] == nil {
		m[p.Topic] = map[int32]T{}
	}
	m[p.Topic][p.Index] = v
}

func (m byPartition[T]) all(yield func(decisions.Partition, T) bool) {
	for topic, some := range m {
		for index, v := range some {
			if !yield(decisions.Partition{Topic: topic, Index: index}, v) {
				return
			}
		}
	}
}

// Follow brings the tasks in line with an image. It reports whether a reassignment waits for one of those that changed.
func (c *Core) Follow(now time.Time, i *meta.Image) (awaited bool) {
	before := c.image
	c.image = i
	for id := range reconcile.ChangedOr(i.ByID.Keys(), before, i) {
		awaited = c.followTopic(now, id, before) || awaited
	}

	// A broker that has registered again changes the members of a task without changing its partition.
	if before != nil && !maps.Equal(before.Registered, i.Registered) {
		for id := range c.tasks {
			awaited = c.followTopic(now, id, nil) || awaited
		}
	}
	return awaited
}

// followTopic is Follow for one topic, which may be deleted. Without an earlier image, it visits every partition.
func (c *Core) followTopic(now time.Time, id meta.UUID, before *meta.Image) (awaited bool) {
	topic := c.image.ByID.Get(id)
	if topic == nil {
		for _, t := range c.tasks[id] {
			t.abandon()
		}
		delete(c.tasks, id)
		delete(c.findings, id)
		return false
	}

	for n := range topic.ChangedPartitions(before) {
		p, at := decisions.Partition{Topic: id, Index: int32(n)}, topic.Replicas.At(n)
		if !slices.Contains(at.Brokers, c.node) {
			delete(c.findings[id], p.Index)
		}

		// Only the leader has a task. A partition with a single replica gets one only when Confirm needs it.
		t := c.tasks.get(p)
		if at.Leader != c.node || (t == nil && len(at.Brokers) < 2) {
			if t != nil {
				t.abandon()
				delete(c.tasks[id], p.Index)
			}
			continue
		}

		if t == nil {
			t = &task{partition: p, interval: c.interval}
			c.tasks.put(p, t)
		}
		f := c.findings.get(p)
		t.update(now, at, membersOf(c.image, at), f != nil && !f.resolved)
		awaited = awaited || !t.reassigning.IsZero()
	}
	return awaited
}

// Claim returns the runs whose steps are due, and how long to wait after those steps. awaited selects the runs that a
// reassignment, an inquiry or the admin client waits for, instead of those in the background.
func (c *Core) Claim(now time.Time, awaited bool) (due []*Run, wait time.Duration) {
	wait = tickInterval
	for _, t := range c.tasks.all {
		if r := t.claim(now, awaited); r != nil {
			due, wait = append(due, r), 0
		} else if t.run != nil && t.run.awaited == awaited {
			wait = min(wait, max(t.run.notBefore.Sub(now), stepBackoff))
		}
	}
	return due, wait
}

// Wants reports whether the result of a run is still of use.
func (c *Core) Wants(r *Run) bool {
	t := c.tasks.get(r.Leadership.Partition)
	return t != nil && t.run == r
}

// stepBackoff doubles with each failure of a step.
const stepBackoff = 25 * time.Millisecond

// BackOff delays the next step of a run that has failed some times.
func (c *Core) BackOff(now time.Time, r *Run, failures int) {
	r.notBefore = now.Add(stepBackoff << failures)
}

// Finished is what follows from the result of a run.
type Finished struct {
	Result, Detail string // see Result.Describe

	Difference *rpc.Difference // if not nil, the shell announces it to the Compared replicas
	Compared   []int32
	News       bool // the difference is new
	Resolved   bool // an earlier one has ended

	Reassigning bool // a reassignment has waited for the result
	Verified    bool // that reassignment may complete
}

// Finish records the result of a run that the Core Wants. compact is the topic's policy.
func (c *Core) Finish(now time.Time, r *Run, compact bool) (f Finished) {
	t := c.tasks.get(r.Leadership.Partition)
	differed := t.differs
	o, news := t.finish(now, r.Result(), compact)
	f = Finished{News: news, Resolved: differed && !t.differs, Reassigning: !t.reassigning.IsZero(), Verified: t.verified()}
	// Only an awaited run is a proof. A run in the background may skip the records that have agreed before.
	if f.Verified && r.awaited {
		t.proof, t.proved = o, now
	}

	f.Result, f.Detail = o.Describe(o.at)
	c.results[f.Result]++
	if old := c.findings.get(t.partition); o.Differs() {
		f.Difference, f.Compared = new(differenceOf(r.Leadership, o)), slices.Concat(o.Groups...)
		c.findings.put(t.partition, &finding{Difference: *f.Difference, outcome: o})
	} else if old != nil && f.Result == status.Agree {
		old.resolved = true
	}
	return f
}

// Verified returns the reassignments that may complete.
func (c *Core) Verified() (all rpc.Verifications) {
	for p, t := range c.tasks.all {
		if t.verified() {
			all = append(all, rpc.Verification{Topic: p.Topic, Index: p.Index, Epoch: t.at.Epoch, Brokers: placement.Without(t.at.Brokers, t.at.Removing...)})
		}
	}
	return all
}

// resolveTicket returns the time at which a ticket was issued. If the ticket is empty or from before a restart, it issues a
// new one. A ticket is the wall-clock time at which the Core began plus the monotonic time since, so that setting the
// clock does not affect it.
func (c *Core) resolveTicket(ticket string, now time.Time) (next string, since time.Time) {
	n, err := strconv.ParseInt(ticket, 10, 64)
	if age := time.Duration(n - c.began.UnixNano()); err == nil && age >= 0 && age <= now.Sub(c.began) {
		return ticket, c.began.Add(age)
	}
	return strconv.FormatInt(c.began.UnixNano()+int64(now.Sub(c.began)), 10), now
}
