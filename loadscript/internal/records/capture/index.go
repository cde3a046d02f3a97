package capture

import (
	"cmp"
	"errors"
	"fmt"
)

// These limits bound the size of an index.
const (
	maxTopics     = 1000
	maxPartitions = 100_000
	maxBuckets    = 4096
	maxRuns       = 200_000
	// Beyond exactRuns, a run also takes records that are slightly older than its last one. That tolerance starts at 1 ms,
	// and doubles with every runsPerDoubling further runs.
	exactRuns       = 50_000
	runsPerDoubling = 5000
	// maxGap is the most bytes of other topics that a run skips.
	maxGap = 256 << 10
	// maxTimestamp is in the year 2255. Go cannot express much later times in nanoseconds.
	maxTimestamp = 9e12
)

// Index describes a verified file. Its times are Unix milliseconds.
type Index struct {
	Kcat bool
	// Source is empty for kcat's output.
	Source  Source
	Records int64
	// First is the earliest time at which a record is due, and Last the latest. They are 0 if no record has a timestamp.
	First, Last int64
	// Slack is the longest time by which a record was postponed to keep the index small.
	Slack int64
	// Topics holds the topics that have records.
	Topics   map[string]*Topic
	Metadata map[string]Metadata

	runs, partitions int
}

// Topic describes the records of one topic.
type Topic struct {
	// Partitions is the topic's partition count. For kcat's output, it is only a lower bound.
	Partitions          int32
	Records, ValueBytes int64
	// Largest is the greatest Record.Size.
	Largest int
	// Oldest is the earliest timestamp, or 0 if no record has one. It can precede Index.First, because a record is due only
	// after its predecessor in the partition.
	Oldest int64
	Runs   []Run
	IDs    [Parts]IDs
	// Counts is a histogram of Record.Due, by the start of each bucket.
	Counts map[int64]int64

	bucketWidth int64
	// runDue and partitionDue hold the due time of the latest record in the last run, and in each partition.
	runDue       int64
	partitionDue map[int32]int64
}

// Run is a range of the file in which a topic's records are in time order. Each is due at the greatest of Due and the
// timestamps up to its own.
type Run struct{ Start, End, Due int64 }

// add indexes the record that lies between two positions.
func (x *Index) add(r *Record, start, end int64) error {
	t := x.Topics[string(r.Topic)]
	if t == nil {
		t = &Topic{Partitions: x.Source.Partitions[string(r.Topic)], Counts: map[int64]int64{}, bucketWidth: 1,
			partitionDue: map[int32]int64{}}
		x.Topics[string(r.Topic)] = t
	}
	previous, known := t.partitionDue[r.Partition]
	if !known {
		x.partitions++
	}
	switch {
	case len(x.Topics) > maxTopics || x.partitions > maxPartitions:
		return fmt.Errorf("a capture can have at most %d topics and %d partitions", maxTopics, maxPartitions)
	case r.Partition < 0 || r.Partition >= maxPartitions || (!x.Kcat && r.Partition >= t.Partitions):
		return fmt.Errorf("topic %.250q has no partition %d", r.Topic, r.Partition)
	case r.Timestamp > maxTimestamp || r.Timestamp < -maxTimestamp:
		return fmt.Errorf("the timestamp %d is not in Unix milliseconds", r.Timestamp)
	case x.runs == maxRuns:
		return errors.New("the records are too far out of time order: capture fewer topics or a shorter time")
	}
	wanted, due := max(r.Timestamp, previous), max(r.Timestamp, t.runDue)
	if len(t.Runs) == 0 || due < wanted || due-wanted > x.tolerance() || start-t.Runs[len(t.Runs)-1].End > maxGap {
		due = wanted
		t.Runs = append(t.Runs, Run{Start: start, Due: due})
		x.runs++
	}
	t.Runs[len(t.Runs)-1].End, t.runDue, t.partitionDue[r.Partition] = end, due, due
	t.count(r, due)
	for p := range Parts {
		t.IDs[p].add(*r.Data(p), r.SchemaHeader(p))
	}
	x.Records++
	x.Slack, x.Last = max(x.Slack, due-wanted), max(x.Last, due)
	if due > 0 {
		x.First = min(cmp.Or(x.First, due), due)
	}
	return nil
}

func (x *Index) tolerance() int64 {
	if x.runs < exactRuns {
		return 0
	}
	return 1 << ((x.runs - exactRuns) / runsPerDoubling)
}

func (t *Topic) count(r *Record, due int64) {
	t.Records++
	t.ValueBytes += int64(len(r.Value))
	t.Largest, t.Partitions = max(t.Largest, r.Size()), max(t.Partitions, r.Partition+1)
	if r.Timestamp >= 0 {
		at := max(r.Timestamp, 1)
		t.Oldest = min(cmp.Or(t.Oldest, at), at)
	}
	t.Counts[due-due%t.bucketWidth]++
	for len(t.Counts) > maxBuckets {
		fine := t.Counts
		t.Counts, t.bucketWidth = map[int64]int64{}, 2*t.bucketWidth
		for at, n := range fine {
			t.Counts[at-at%t.bucketWidth] += n
		}
	}
}
