package reply

import "slices"

// maxExamples is how many examples each kind of failure gets.
const maxExamples = 5

// Counts holds the outcomes of the requests of one slot.
type Counts struct {
	Answered, Missing int64 // requests with and without all their replies within the timeout
	Late              int64 // missing requests that got all their replies after the timeout
	Received          int64 // replies to the load
	Diverted          int64 // replies in an alternative topic
	Repeated          int64 // replies beyond the expected ones
	Wrong             int64 // replies that failed a check, or whose request must get none
}

func (c *Counts) add(other Counts) {
	c.Answered += other.Answered
	c.Missing += other.Missing
	c.Late += other.Late
	c.Received += other.Received
	c.Diverted += other.Diverted
	c.Repeated += other.Repeated
	c.Wrong += other.Wrong
}

// Sum adds up the counts of several slots.
func Sum(slots []Counts) (sum Counts) {
	for _, c := range slots {
		sum.add(c)
	}
	return sum
}

// Result is what a Matcher has counted. Slot 0 holds what is outside the measurement: the probes and the warm-up.
type Result struct {
	Slots     []Counts
	ByTopic   map[string]int64 // replies to the load
	Pending   int64            // requests whose replies may still arrive in time
	Unmatched int64            // replies that came after the timeout or answer another client's request
	Anonymous int64            // replies without an ID
	Unchecked int64            // replies whose request the matcher may have evicted
	Skipped   int64            // requests with the ID of an unanswered probe: a reply could belong to either
	Filtered  int64            // requests that must not get a reply

	// Undecodable counts the records whose fields could not be read, and DecodeError says why for the first.
	Undecodable int64
	DecodeError string

	Examples Examples

	// Requests that could not be tracked. Any of them makes the other figures unreliable.
	NoID, NoCount, ReusedID, Overflow int64
}

// Examples describes the first failures of each kind.
type Examples struct{ Missing, Repeated, Wrong []string }

func (e *Examples) add(other Examples) {
	first := func(a, b []string) []string {
		return slices.Concat(a, b)[:min(len(a)+len(b), max(len(a), maxExamples))]
	}
	*e = Examples{first(e.Missing, other.Missing), first(e.Repeated, other.Repeated), first(e.Wrong, other.Wrong)}
}

// addExample calls describe only if the list has room.
func addExample(list *[]string, describe func() string) {
	if len(*list) < maxExamples {
		*list = append(*list, describe())
	}
}

// Totals holds the results of a scenario's matchers in script order, and the sums of the fields that it shares with
// Result. A request counts once for each matcher.
type Totals struct {
	Flows []Result

	Slots                                             []Counts
	Pending, Unmatched, Anonymous, Filtered, ReusedID int64
	Examples                                          Examples
}

// Add adds the result of the next matcher.
func (t *Totals) Add(r Result) {
	if t.Slots == nil {
		t.Slots = make([]Counts, len(r.Slots))
	}
	for i, c := range r.Slots {
		t.Slots[i].add(c)
	}
	t.Flows = append(t.Flows, r)
	t.Pending += r.Pending
	t.Unmatched += r.Unmatched
	t.Anonymous += r.Anonymous
	t.Filtered += r.Filtered
	t.ReusedID += r.ReusedID
	// Each matcher keeps its examples, so that the failures in one topic do not hide those in another.
	t.Examples.Missing = append(t.Examples.Missing, r.Examples.Missing...)
	t.Examples.Repeated = append(t.Examples.Repeated, r.Examples.Repeated...)
	t.Examples.Wrong = append(t.Examples.Wrong, r.Examples.Wrong...)
}

// CameLate reports whether a missing request got its replies after the timeout, or may have. Replies to other clients
// and those without an ID are also unmatched, but are no sign of a delay.
func (t *Totals) CameLate() bool {
	return slices.ContainsFunc(t.Flows, func(r Result) bool { return Sum(r.Slots).Late+r.Unchecked > 0 })
}

// AddUnmeasured adds the wrong and repeated replies of a period outside the measurement to slot 0.
func (t *Totals) AddUnmeasured(other Totals) {
	if c := Sum(other.Slots); c.Wrong+c.Repeated > 0 {
		t.Slots[0].add(Counts{Received: c.Received, Repeated: c.Repeated, Wrong: c.Wrong})
		t.Examples.add(Examples{Repeated: other.Examples.Repeated, Wrong: other.Examples.Wrong})
	}
}
