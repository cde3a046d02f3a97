package verify

import (
	"maps"
	"math"
	"slices"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Bounds describe the leader's log before a step of a Comparison.
type Bounds struct {
	Start, Stable, High batch.Offset // High is read after Stable
	Settled             bool         // High covers every record that was ever committed
	Compact             bool         // the topic's cleanup.policy includes compact
	// StepEnd returns where a step of a plain log that starts at an offset should end. It is above that offset.
	StepEnd func(from batch.Offset) batch.Offset
}

// Request asks the replicas for a digest.
type Request struct {
	engine.DigestRange
	High     batch.Offset // a replica waits until its high watermark has reached it
	Replicas []int32
	Final    bool // a replica that fails is left out; otherwise one failure makes the other answers useless

	settled bool
}

// Answer is a replica's response to a Request.
type Answer struct {
	engine.Digest
	Start   batch.Offset // its log start offset
	Corrupt bool
	Failure string // why it has no digest; a later attempt may succeed
}

const (
	// maxAttempts is how often a step is tried before the replicas that fail are left out.
	maxAttempts = 8
	// maxReadings is how often a range in which the replicas differ is read.
	maxReadings = 4
	// maxWidening is how often the range that counts as compacted may grow before the whole log counts as compacted.
	maxWidening = 3
)

// The reasons for which different digests prove nothing.
const (
	unsettled = "the leader does not know the high watermark yet"
	overtaken = "the log is compacted above the last stable offset"
	changing  = "the digests differ in another way at each reading"
)

// Comparison compares the replicas of a partition in steps. Its shell alternates between Next and Observe.
//
// A plain log takes a step for each part, so that retention and other partitions do not wait for it. A compacted log
// takes one, up to the current last stable offset, because the cleaner may have passed any earlier one. A log whose policy
// is plain is treated as compacted as far as a replica shows traces of compaction. Nothing is compacted above the last stable
// offset, so from there to the high watermark every log is compared like a plain one.
type Comparison struct {
	replicas  []int32      // the replicas that still take part
	next, end batch.Offset // what is left of this reading; end is NoOffset before the first step
	compacted batch.Offset // a plain log is treated as compacted below this offset
	widened   int          // how often compacted has grown
	attempts  int          // the failed attempts of this step

	sums      map[int32]uint64
	from, to  batch.Offset // the steps of this reading in which the digests differ
	readings  int
	suspected [][]int32 // the groups of the previous reading
	result    Result
}

// NewComparison returns the Comparison of some replicas from an offset on.
func NewComparison(replicas []int32, from batch.Offset) *Comparison {
	return &Comparison{replicas: slices.Clone(replicas), next: from, end: batch.NoOffset, sums: map[int32]uint64{},
		result: Result{Failed: map[int32]string{}}}
}

// Next returns the next request, or false when the Result is complete. salt must be random.
func (c *Comparison) Next(b Bounds, salt uint64) (Request, bool) {
	if c.end == batch.NoOffset {
		c.end, c.result.End = b.High, b.Stable
	}

	// Skip what the leader has deleted meanwhile. At the end of a reading, either finish or begin the next one.
	for c.next = max(c.next, b.Start); c.next >= c.end || len(c.replicas) == 0; c.next = max(c.next, b.Start) {
		if !c.endReading() {
			return Request{}, false
		}
	}

	r := Request{High: b.High, Replicas: slices.Clone(c.replicas), Final: c.attempts == maxAttempts-1, settled: b.Settled}
	r.DigestRange = engine.DigestRange{From: c.next, To: b.Stable, Salt: salt}
	switch {
	case r.From >= b.Stable:
		r.To, r.Unstable = min(c.end, b.StepEnd(r.From)), true
	case b.Compact:
		r.Compacted = r.To
	case c.compacted > r.From:
		r.Compacted = min(c.compacted, r.To)
	default:
		r.To = min(r.To, c.end, b.StepEnd(r.From))
	}
	return r, true
}

// Observe takes the answers of all replicas to the last request. It returns how often the step has failed, so that the
// shell can back off.
func (c *Comparison) Observe(r Request, answers map[int32]Answer) (failures int) {
	failed := map[int32]string{}
	for _, id := range r.Replicas {
		switch a := answers[id]; {
		case a.Corrupt:
			c.result.Corrupt = append(c.result.Corrupt, id)
			c.drop(id)
		case a.Failure != "":
			failed[id] = a.Failure
			// Replicas delete and tier records at different times, so the next attempt starts where all have them.
			if !r.Final {
				c.next = max(c.next, a.Start)
			}
		}
	}
	if len(failed) > 0 && !c.giveUp(r, failed) {
		return c.attempts
	}

	differ := false
	compacted := batch.Offset(0)
	for _, id := range c.replicas {
		differ = differ || answers[id].Sum != answers[c.replicas[0]].Sum
		compacted = max(compacted, answers[id].Compacted)
	}

	// Different digests count only if compaction cannot explain them.
	switch {
	case !differ:
	case r.Unstable && compacted > r.From:
		// The transaction has ended since the request, so the next attempt is below Bounds.Stable.
		if !c.giveUp(r, c.all(overtaken)) {
			return c.attempts
		}
	case compacted > max(r.From, r.Compacted) && r.Compacted < r.To:
		// A replica has compacted more than the request allowed for. Repeat the step with the wider range.
		c.compacted = compacted
		c.widened++
		if c.widened > maxWidening {
			c.compacted = math.MaxInt64
		}
		return 0
	case r.HasTable() && !r.settled:
		// A replica may have copied a log that was compacted beyond the new leader's high watermark.
		if !c.giveUp(r, c.all(unsettled)) {
			return c.attempts
		}
	default:
		if c.from == c.to {
			c.from = r.From
		}
		c.to = r.To
	}

	for _, id := range c.replicas {
		c.sums[id] += answers[id].Sum
	}
	c.next = r.To
	c.attempts = 0
	return 0
}

// giveUp counts a failed attempt. After the final one it leaves out the replicas that failed, and returns true.
func (c *Comparison) giveUp(r Request, failed map[int32]string) bool {
	c.attempts++
	if r.Final {
		c.leaveOut(failed)
	}
	return r.Final
}

func (c *Comparison) leaveOut(failed map[int32]string) {
	maps.Copy(c.result.Failed, failed)
	for id := range failed {
		c.drop(id)
	}
}

func (c *Comparison) drop(id int32) {
	c.replicas = slices.DeleteFunc(c.replicas, func(b int32) bool { return b == id })
}

// all gives every remaining replica the same failure.
func (c *Comparison) all(failure string) map[int32]string {
	failed := map[int32]string{}
	for _, id := range c.replicas {
		failed[id] = failure
	}
	return failed
}

// endReading completes the Result, or returns true and begins to read a difference again (V2).
func (c *Comparison) endReading() (again bool) {
	groups := c.groups()
	c.readings++
	if len(groups) <= 1 || slices.EqualFunc(groups, c.suspected, slices.Equal) {
		c.result.Groups = groups
		c.result.From = c.from
		c.result.To = c.to
		return false
	}
	if c.readings == maxReadings {
		c.leaveOut(c.all(changing))
		return false
	}

	// The next reading covers only the range that differed.
	c.suspected = groups
	c.next, c.end = c.from, c.to
	c.from, c.to = 0, 0
	clear(c.sums)
	return true
}

// groups divides the replicas by their sums, in the order of the replicas.
func (c *Comparison) groups() (groups [][]int32) {
	for _, id := range c.replicas {
		i := slices.IndexFunc(groups, func(g []int32) bool { return c.sums[g[0]] == c.sums[id] })
		if i < 0 {
			i = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], id)
	}
	return groups
}

// Result returns the outcome, once Next has returned false.
func (c *Comparison) Result() Result { return c.result }
