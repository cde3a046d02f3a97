package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrCompacted reports an attempt to trim a topic that is only compacted. It wraps Kafka's POLICY_VIOLATION.
var ErrCompacted error = advised{kerr.PolicyViolation,
	"records cannot be deleted by offset while cleanup.policy is compact; produce tombstones, or set cleanup.policy=compact,delete"}

// Trimmed is a partition's log start offset after a trim.
type Trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
}

// Cut is a planned trim of one partition: Start <= Before <= End.
type Cut struct {
	Partition          int32
	Start, Before, End int64
}

// Trim permanently deletes the records before a position. No partitions means all. It deletes nothing if a partition
// is unavailable or ends before the position.
func (c *Client) Trim(ctx context.Context, topic string, partitions []int32, to Position) ([]Trimmed, error) {
	cuts, err := c.PlanTrim(ctx, topic, partitions, to)
	if err != nil {
		return nil, err
	}
	before := map[int32]int64{}
	for _, cut := range cuts {
		before[cut.Partition] = cut.Before
	}
	return c.ApplyTrim(ctx, topic, before)
}

// PlanTrim returns what Trim would delete.
func (c *Client) PlanTrim(ctx context.Context, topic string, partitions []int32, to Position) ([]Cut, error) {
	if to.Shift || to.Kind == AtStart {
		return nil, fmt.Errorf("trim %s: specify an offset, a time or end; start and relative positions are not allowed", topic)
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	before, err := c.resolve(ctx, topic, partitions, to)
	if err != nil {
		return nil, err
	}
	return c.CheckTrim(ctx, topic, before)
}

// CheckTrim is PlanTrim for an offset in each partition.
func (c *Client) CheckTrim(ctx context.Context, topic string, before map[int32]int64) ([]Cut, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	partitions := slices.Sorted(maps.Keys(before))
	starts, err := c.resolve(ctx, topic, partitions, Position{Kind: AtStart})
	if err != nil {
		return nil, err
	}
	ends, err := c.resolve(ctx, topic, partitions, Position{Kind: AtEnd})
	if err != nil {
		return nil, err
	}

	var cuts []Cut
	var short nameList
	for _, p := range partitions {
		if before[p] < 0 || before[p] > ends[p] {
			short = append(short, fmt.Sprintf("%s-%d (end offset %d)", topic, p, ends[p]))
		}
		cuts = append(cuts, Cut{p, starts[p], max(before[p], starts[p]), ends[p]})
	}
	if len(short) > 0 {
		which, _ := short.list("partition")
		return nil, advised{kerr.OffsetOutOfRange, fmt.Sprintf("trim %s: nothing was deleted: %s: the offset is beyond the end of %s; "+
			"name only the partitions that reach it, or use end", topic, kerr.OffsetOutOfRange.Message, which)}
	}
	return cuts, nil
}

// ApplyTrim permanently deletes the records before an offset in each partition, without the checks of CheckTrim.
func (c *Client) ApplyTrim(ctx context.Context, topic string, before map[int32]int64) ([]Trimmed, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	var offsets kadm.Offsets
	for p, o := range before {
		offsets.AddOffset(topic, p, o, -1)
	}

	// If one broker fails, the others have still deleted their records.
	all, err := c.kadm.DeleteRecords(ctx, offsets)
	rows, errs := []Trimmed{}, []error{c.explain("trim "+topic, err)}
	for _, r := range all.Sorted() {
		switch what := fmt.Sprintf("trim %s-%d", r.Topic, r.Partition); {
		case errors.Is(r.Err, kerr.PolicyViolation): // the response has no message
			errs = append(errs, fmt.Errorf("%s: %w", what, advised{r.Err, kerr.PolicyViolation.Message +
				": the topic is compacted, or belongs to the schema registry"}))
		case r.Err != nil:
			errs = append(errs, c.explain(what, r.Err))
		default:
			rows = append(rows, Trimmed{r.Topic, r.Partition, r.LowWatermark})
		}
	}
	return rows, errors.Join(errs...)
}
